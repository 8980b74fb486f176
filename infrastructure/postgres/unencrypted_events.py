"""Replaces old events that contain unencrypted personal data with encrypted copies.

Earlier releases of Orderwright stored personal data in plain text.

Only the PostgreSQL role that owns the `events` table can replace events.
"""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, Self

from orderwright.domain.errors import CommandRefused, Misconfigured
from orderwright.domain.redaction import redact_repr
from orderwright.infrastructure.postgres.database import column_arrays, transaction, translate_errors
from orderwright.infrastructure.postgres.projections import versions
from orderwright.infrastructure.postgres.projections.session import connect_dedicated
from orderwright.infrastructure.postgres.queries import load

_SQL, _PROJECTIONS = load("unencrypted_events"), load("projections")
_MODEL = "order_summary"


@redact_repr("data")
class StoredEvent(NamedTuple):
    """A raw row of the `events` table. `data` is JSON."""

    position: int
    stream: str
    type: str
    schema: int
    data: str


class UnencryptedEvents:
    """A single-threaded context manager with a dedicated session.

    Entering it raises `Misconfigured` unless the role owns the tables, and `CommandRefused` during a rebuild.

    The table's triggers allow the update because of a setting that this class enables. The customer IDs in the
    `order_summary` read model must change together with the events. This class therefore blocks rebuilds of that read
    model while it is open, and blocks updates to the read model during each batch.
    """

    def __init__(self, dsn: str) -> None:
        self._dsn = dsn

    def __enter__(self) -> Self:
        self._connection = connect_dedicated(self._dsn, application="orderwright seal")
        try:
            self._reserve()
        except BaseException:
            self._connection.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._connection.close()

    def _reserve(self) -> None:
        if not self._rows(_SQL["is_owner"], {})[0][0]:
            raise Misconfigured(
                "only the owner of the tables may encrypt old events: use the database role that runs `migrate up`"
            )
        if not self._rows(_PROJECTIONS["reserve_rebuild"], {"name": _MODEL})[0][0]:
            raise CommandRefused(f"the projection {_MODEL} is being rebuilt; retry after the replay has finished")

    def events(
        self, note_types: Sequence[str], system_actors: Sequence[str], *, after: int, limit: int
    ) -> list[StoredEvent]:
        """Return the next events with unencrypted personal data or notes.

        `note_types` are the event types that have notes. Notes written by `system_actors` are skipped.
        """
        arguments = {"noted": list(note_types), "programs": list(system_actors), "after": after, "limit": limit}
        return [StoredEvent(*row) for row in self._rows(_SQL["events"], arguments)]

    def customers(self, order_ids: Sequence[str]) -> Mapping[str, str]:
        """Map order IDs to customer pseudonyms, omitting orders without one."""
        return dict(self._rows(_SQL["customers"], {"orders": list(order_ids)}))

    def dead_letter_owners(self, ids: Sequence[int]) -> Mapping[int, str]:
        """Map dead-letter IDs to key owners, omitting unencrypted dead letters."""
        return dict(self._rows(_SQL["dead_letter_owners"], {"ids": list(ids)}))

    def replace(self, events: Sequence[StoredEvent], customers: Mapping[str, str]) -> None:
        """Replace events by position. `customers` maps order IDs to the pseudonyms to store in the read model."""
        rows = [(event.position, event.schema, event.data) for event in events]
        record = {"first": events[0].position, "last": events[-1].position, "events": len(events)}
        with translate_errors(), transaction(self._connection):
            self._connection.execute(_SQL["begin"])
            self._connection.execute(_SQL["replace"], column_arrays(rows, "positions", "schemas", "data"))
            self._connection.execute(_SQL["rename"], {"orders": list(customers), "owners": list(customers.values())})
            for slot in versions.SCHEMAS:  # these copies still have the plain customer IDs
                versions.discard(self._connection, _MODEL, slot)
            self._connection.execute(_SQL["record"], record)

    def _rows(self, statement: bytes, arguments: Mapping[str, Any]) -> list[tuple[Any, ...]]:
        with translate_errors():
            return self._connection.execute(statement, arguments).fetchall()
