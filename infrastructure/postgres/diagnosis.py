"""Questions about the health of a database and of the work list, for `orderwright doctor` and the auditor. Reads only."""

from collections.abc import Iterable
from typing import Any

from orderwright.application.ports.diagnosis import HeldMoney, Server, Strain, Unplanned, Work
from orderwright.application.projections.order_stages import STAGES
from orderwright.domain.process.runs import RunKey, Step
from orderwright.infrastructure.postgres.database import Connection, connect, is_pooled, translated, watched
from orderwright.infrastructure.postgres.migration_files import newest_migration
from orderwright.infrastructure.postgres.queries import load

_SQL = load("diagnosis")
OPEN = [stage for stage in STAGES if stage not in {"closed", "cancelled"}]
DEADLINE_S = 60.0


def server_of(connection: Connection) -> Server:
    """The same over a session that is there anyway; a database or a login may have settings of its own."""
    [row] = connection.execute(_SQL["server"]).fetchall()
    return Server(*row)


class Diagnosis:
    """Every question takes a connection of its own: there are few, and the last one may be that it does not answer."""

    def __init__(self, dsn: str) -> None:
        self._dsn = dsn

    def server(self) -> Server:
        """Version and durability."""
        return Server(*self._one("server"))

    def is_pooled(self) -> bool:
        """A connection pooler stands before it, so nothing may be left in a session."""
        with translated(), connect(self._dsn, application="orderwright doctor") as connection:
            return is_pooled(connection)

    def work(self, *, resting: Iterable[Step] = ()) -> Work:
        """The work list in numbers. Runs of `resting` steps are counted, and never the oldest: they wait with a reason."""
        return Work(*self._one("work", {"resting": list(resting)}))

    def unplanned(self) -> Unplanned:
        """What waits to be planned, and whether planning gets on."""
        return Unplanned(*self._one("unplanned"))

    def blocker(self) -> tuple[int, str] | None:
        """The session (process id and application) whose lock others wait for."""
        return next(iter(self._rows("blocker", {})), None)

    def holder(self, holder: int) -> str:
        """The name of a process that has runs; empty if it is gone."""
        return next((str(name) for (name,) in self._rows("holder", {"holder": holder})), "")

    def processes(self) -> list[str]:
        """The names of those that are at work."""
        return [name for (name,) in self._rows("processes", {})]

    def dead_letters(self) -> int:
        """How many wait for a person."""
        return int(self._one("dead_letters")[0])

    def events(self) -> tuple[int, int]:
        """How many there are, and the position of the last."""
        count, last = self._one("events")
        return count, last

    def is_append_only(self) -> bool:
        """The trigger that refuses every change of an event is there and switched on."""
        return bool(self._one("is_append_only")[0])

    def broken_streams(self) -> list[str]:
        """Streams whose versions are not 1 to n, at most five. Reads every event."""
        return [stream for (stream,) in self._rows("broken_streams", {})]

    def shared_tracking(self) -> dict[str, list[str]]:
        """Tracking numbers of more than one parcel with the ids of these, at most five. Reads every event."""
        return dict(self._rows("shared_tracking", {}))

    def has_plain_text(self) -> bool:
        """Orders or dead letters of an earlier release hold people in plain text."""
        return bool(self._one("has_plain_text")[0])

    def strain(self) -> Strain:
        """How worn out the server is."""
        return Strain(*self._one("strain"))

    def pgmq(self) -> str:
        """What the migrations noted about PGMQ."""
        row = self._rows("pgmq", {})
        return str(row[0][0]) if row else "missing"

    def older_processes(self) -> list[str]:
        """Who works here and knows fewer migrations than this program."""
        return [name for (name,) in self._rows("older_processes", {"newest": newest_migration()})]

    def missing(self, keys: Iterable[RunKey]) -> list[RunKey]:
        """Those of the runs that the work list does not have."""
        rows = [(key.order_id, key.step, key.part, key.ordinal) for key in keys]
        names = ("orders", "steps", "parts", "ordinals")
        arguments = {name: [row[index] for row in rows] for index, name in enumerate(names)}
        found = self._rows("missing", arguments)
        return [RunKey(order_id, Step(step), part, ordinal) for order_id, step, part, ordinal in found]

    def unaccounted(self, limit: int) -> list[str]:
        """Open orders without a run, a hold or an open dead letter. To be looked at again: orders move meanwhile."""
        return [order_id for (order_id,) in self._rows("unaccounted", {"stages": OPEN, "limit": limit})]

    def unpaid(self, limit: int) -> list[str]:
        """Orders with a parcel that was sent and that the gateway does not collect the money for, the oldest first."""
        return [order_id for (order_id,) in self._rows("unpaid", {"stages": OPEN, "limit": limit})]

    def silent_parcels(self, limit: int, silence_s: float) -> list[tuple[str, int, str]]:
        """Order, number and tracking of parcels under way of which nothing was heard for so long."""
        found = self._rows("silent_parcels", {"stages": OPEN, "limit": limit, "silence_s": silence_s})
        return [(order_id, number, tracking or "") for order_id, number, tracking in found]

    def late_picks(self, limit: int) -> list[tuple[str, int, str]]:
        """Order, number and due time of parcels that a warehouse should have sent."""
        return self._rows("late_picks", {"stages": OPEN, "limit": limit})

    def sent_anyway(self, limit: int, *, newest: int) -> list[tuple[str, int, str]]:
        """Order, number and tracking of parcels that left although they were taken out of work, of which nobody has said what became of them."""
        found = self._rows("sent_anyway", {"stages": list(STAGES), "newest": newest, "limit": limit})
        return [(order_id, number, tracking or "") for order_id, number, tracking in found]

    def held_money(self, limit: int, *, newest: int | None = None) -> list[HeldMoney]:
        """Closed orders whose authorization is alive and neither captured nor voided, among the newest or all."""
        return [HeldMoney(*row) for row in self._rows("held_money", {"limit": limit, "newest": newest})]

    def unbound(self) -> dict[str, list[str]]:
        """Our logins that are connected now and that no grant keeps from changing events, with what they are connected for."""
        return dict(self._rows("unbound", {}))

    def _one(self, name: str, arguments: dict[str, Any] | None = None) -> tuple[Any, ...]:
        return self._rows(name, arguments or {})[0]

    def _rows(self, name: str, arguments: dict[str, Any]) -> list[tuple[Any, ...]]:
        with (
            translated(),
            connect(self._dsn, application="orderwright doctor", statement_timeout="50s") as connection,
            watched(connection, DEADLINE_S),
        ):
            return connection.execute(_SQL[name], arguments).fetchall()
