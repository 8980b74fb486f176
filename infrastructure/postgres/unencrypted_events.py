"""Events that earlier releases stored with people in plain text, to be replaced by the same with people sealed.

Only the owner of the tables may do that, under a setting that the triggers of the table look for. Nobody rebuilds the read model meanwhile, and no
projector works on it while a batch is written, so its customers are renamed with their events.
"""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, Self

from orderwright.domain.errors import CommandRefused, Misconfigured
from orderwright.infrastructure.postgres.database import transaction, translated
from orderwright.infrastructure.postgres.projections.session import connect_alone
from orderwright.infrastructure.postgres.queries import load

_SQL, _PROJECTIONS = load("plain_text"), load("projections")
_MODEL = "order_summary"


class StoredEvent(NamedTuple):
    """As the table has it. `data` is JSON."""

    position: int
    stream: str
    type: str
    schema: int
    data: str


class PlainText:
    """A context, for one thread, on a session of its own. Raises `Misconfigured` for whoever is not the owner, `CommandRefused` beside a replay."""

    def __init__(self, dsn: str) -> None:
        self._dsn = dsn

    def __enter__(self) -> Self:
        self._connection = connect_alone(self._dsn, application="orderwright seal")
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
            raise Misconfigured("only the owner of the tables may do this: log in as whoever runs `migrate up`")
        if not self._rows(_PROJECTIONS["reserve_rebuild"], {"name": _MODEL})[0][0]:
            raise CommandRefused(f"{_MODEL} is being rebuilt; do it after the replay")

    def events(self, noted: Sequence[str], programs: Sequence[str], *, after: int, limit: int) -> list[StoredEvent]:
        """The next with a person, or a note of one, in plain text. `noted` are the types with notes, `programs` who writes some without being one."""
        arguments = {"noted": list(noted), "programs": list(programs), "after": after, "limit": limit}
        return [StoredEvent(*row) for row in self._rows(_SQL["events"], arguments)]

    def customers(self, order_ids: Sequence[str]) -> Mapping[str, str]:
        """The pseudonyms of the customers of these orders, as far as they have one."""
        return dict(self._rows(_SQL["customers"], {"orders": list(order_ids)}))

    def letters(self, ids: Sequence[int]) -> Mapping[int, str]:
        """Whose key seals these letters, as far as they have one."""
        return dict(self._rows(_SQL["letters"], {"ids": list(ids)}))

    def seal(self, events: Sequence[StoredEvent], customers: Mapping[str, str]) -> None:
        """Replace the events of these positions. `customers`: the new names in the read model, by order."""
        arguments = {
            "positions": [event.position for event in events],
            "schemas": [event.schema for event in events],
            "data": [event.data for event in events],
        }
        record = {"first": events[0].position, "last": events[-1].position, "events": len(events)}
        with translated(), transaction(self._connection):
            self._connection.execute(_SQL["begin"])
            self._connection.execute(_SQL["seal"], arguments)
            self._connection.execute(_SQL["rename"], {"orders": list(customers), "owners": list(customers.values())})
            self._connection.execute(_SQL["record"], record)

    def _rows(self, statement: bytes, arguments: Mapping[str, Any]) -> list[tuple[Any, ...]]:
        with translated():
            return self._connection.execute(statement, arguments).fetchall()
