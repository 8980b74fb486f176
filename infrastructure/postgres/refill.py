"""Reports which read models are incomplete because a migration has reset them.

The migration records the newest event position in `checkpoints.refill_to`. The read model is complete again when all
its partitions have reached that position. Only a replay brings them there: until its switch, the tables keep their rows.
"""

from orderwright.application.pipeline.ports.projector import RefillPending
from orderwright.infrastructure.postgres.database import ConnectionSource, borrow_or_open
from orderwright.infrastructure.postgres.queries import load

_SQL = load("refill")


def incomplete_models(source: ConnectionSource) -> list[str]:
    with borrow_or_open(source, application="orderwright status") as connection:
        return [name for (name,) in connection.execute(_SQL["incomplete"])]


class RefillGuard:
    """Refuses incomplete read models. It stops querying once all are complete, because a migration needs a restart."""

    def __init__(self, source: ConnectionSource) -> None:
        self._source = source
        self._all_complete = False

    def require(self, *names: str) -> None:
        """Raise `RefillPending` unless these read models are complete."""
        if self._all_complete:
            return
        incomplete = incomplete_models(self._source)
        self._all_complete = not incomplete
        for name in names:
            if name in incomplete:
                raise RefillPending(
                    f"the read model {name} is being refilled after an upgrade; try again later. "
                    "`orderwright migrate up` completes the refill and shows its progress"
                )
