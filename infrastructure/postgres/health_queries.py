"""Read-only queries that check the health of the database and the job queue, for example for `orderwright doctor`."""

import time
from collections.abc import Iterable, Sequence
from typing import Any

import psycopg

from orderwright.application.pipeline.ports import health_queries as port
from orderwright.application.pipeline.projections.order_stages import OPEN_STAGES
from orderwright.domain.errors import OrderwrightError
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.infrastructure.postgres.database import (
    ConnectionSource,
    borrow_or_open,
    column_arrays,
    is_pooled,
    with_timeout,
)
from orderwright.infrastructure.postgres.grants import TABLES
from orderwright.infrastructure.postgres.job_queue import filter_arguments
from orderwright.infrastructure.postgres.migration_files import newest_migration
from orderwright.infrastructure.postgres.queries import load

_SQL = dict(load("health_queries"))
# The alerts run both queries every minute, so they share a round trip.
_SQL["server_state"] = b"SELECT * FROM (%b\n) AS s, (%b\n) AS o" % (_SQL["server"], _SQL["write_obstacles"])
_SQL["is_copy"] = load("restores")["is_copy"]
STATEMENT_TIMEOUT = "50s"
DEADLINE_S = 60.0
LASTING_WAIT_S = 3.0
_RECHECK_S = 0.5
_ORDER_TABLES = ["events", "commands", "step_runs", "holders", "leases", "dead_letters", "breakers"]


class HealthQueries:
    """Runs each health query on a borrowed connection or, given a DSN, on a new one with a longer timeout."""

    def __init__(self, source: ConnectionSource) -> None:
        self._source = source

    def server(self) -> port.ServerInfo:
        """Return the server version, the durability settings and whatever blocks writes.

        Brief waits are normal, so a lock or an unconfirmed commit counts only if it stays for `LASTING_WAIT_S`.
        """
        privileges = [TABLES[table][0] for table in _ORDER_TABLES]
        arguments = {"tables": list(TABLES), "needed": _ORDER_TABLES, "privileges": privileges}
        *settings, commits, locks = self._fetch_one("server_state", arguments)
        deadline = time.monotonic() + LASTING_WAIT_S
        while (commits or locks) and time.monotonic() < deadline:
            time.sleep(_RECHECK_S)
            *_, current_commits, current_locks = self._fetch_one("write_obstacles", arguments)
            commits = [key for key in commits if key in current_commits]
            locks = {key: holder for key, holder in locks.items() if key in current_locks}
        lock_holder = next((port.LockHolder(*holder) for holder in locks.values()), None)
        return port.ServerInfo(*settings)._replace(awaits_standby=bool(commits), lock_holder=lock_holder)

    def is_pooled(self) -> bool:
        """Return whether the database is behind a connection pooler."""
        with borrow_or_open(self._source, application="orderwright doctor") as connection:
            return is_pooled(connection)

    def job_counts(self, unblocked: Sequence[Step] = tuple(Step)) -> port.JobCounts:
        """Return job queue counts. Only the jobs that `unblocked` selects affect `oldest_due_s`."""
        return port.JobCounts(*self._fetch_one("job_counts", filter_arguments(unblocked)))

    def unplanned(self) -> port.AllocationBacklog:
        """Return the backlog and progress of fulfillment planning."""
        return port.AllocationBacklog(*self._fetch_one("unplanned"))

    def blocker(self) -> tuple[int, str] | None:
        """Return the PID and application name of a session that blocks others."""
        return next(iter(self._rows("blocker")), None)

    def job_locker(self) -> tuple[int, str] | None:
        """Return the PID and application name of another program's session that has locked a due job."""
        return next(iter(self._rows("job_locker")), None)

    def holder(self, holder: int) -> str:
        """Return a lease owner's process name, or an empty string if it is gone."""
        return next((str(name) for (name,) in self._rows("holder", {"holder": holder})), "")

    def processes(self) -> list[str]:
        """Return the names of the running processes."""
        return [name for (name,) in self._rows("processes")]

    def has_worker(self) -> bool:
        """Return whether a step worker is running."""
        return bool(self._fetch_one("has_worker")[0])

    def is_known_copy(self) -> bool:
        """Return whether an operator has confirmed the database as a copy. This works before a pending migration."""
        try:
            return bool(self._fetch_one("is_copy")[0])
        except (OrderwrightError, psycopg.Error):  # other checks report the cause, such as an older schema
            return False

    def is_stopped(self) -> bool:
        """Return whether the pipeline has run before, and no process is running now."""
        return bool(self._fetch_one("is_stopped")[0])

    def shop_code(self) -> list[tuple[str, dict[str, str]]]:
        """Return the name of each running worker, and the description of its custom steps, rules and settings."""
        return [(name, described) for name, described in self._rows("shop_code")]

    def saturated_services(self) -> list[port.SaturatedService]:
        """Return the external services that running workers report as being at their concurrency limit."""
        return [port.SaturatedService(*row) for row in self._rows("saturated_services")]

    def events(self) -> tuple[int, int]:
        """Return the event count and the last position."""
        count, last = self._fetch_one("events")
        return count, last

    def is_append_only(self) -> bool:
        """Return whether the trigger that makes events immutable exists and is enabled."""
        return bool(self._fetch_one("is_append_only")[0])

    def broken_streams(self) -> list[str]:
        """Return up to five streams with gaps in their versions. Scans all events."""
        return [stream for (stream,) in self._rows("broken_streams")]

    def shared_tracking(self) -> dict[str, list[str]]:
        """Return up to five tracking numbers shared by several parcels, with the parcel IDs. Scans all events."""
        return dict(self._rows("shared_tracking"))

    def has_plain_text(self) -> bool:
        """Return whether orders or dead letters from an earlier release contain unencrypted personal data."""
        return bool(self._fetch_one("has_plain_text")[0])

    def server_load(self) -> port.ServerLoad:
        """Return server load figures."""
        *figures, slots, limited_by = self._fetch_one("server_load")
        return port.ServerLoad._make([*figures, [port.ReplicationSlot(*slot) for slot in slots], limited_by])

    def pgmq(self) -> str:
        """Return the PGMQ version recorded by the migrations."""
        row = self._rows("pgmq")
        return str(row[0][0]) if row else "missing"

    def older_processes(self) -> list[str]:
        """Return the running processes whose schema version is older than this program's."""
        return [name for (name,) in self._rows("older_processes", {"newest": newest_migration()})]

    def missing(self, keys: Iterable[JobKey]) -> list[JobKey]:
        """Return the jobs that are not in the job queue."""
        results = self._rows("missing", column_arrays(list(keys), "orders", "steps", "parts", "ordinals"))
        return [JobKey(order_id, Step(step), part, ordinal) for order_id, step, part, ordinal in results]

    def orders_without_jobs(self, limit: int) -> list[str]:
        """Return open orders with no job, hold or open dead letter. Recheck them, since orders advance concurrently."""
        rows = self._rows("orders_without_jobs", {"stages": list(OPEN_STAGES), "limit": limit})
        return [order_id for (order_id,) in rows]

    def open_orders(self, after: str, limit: int) -> list[str]:
        """Return the IDs above `after` of the orders that may be open, including those that the projector has not read."""
        rows = self._rows("open_orders", {"stages": list(OPEN_STAGES), "after": after, "limit": limit})
        return [order_id for (order_id,) in rows]

    def orders_with_custom_steps(self, after: str, limit: int) -> list[str]:
        """Return the IDs above `after` of the open orders that have custom steps, as far as the projector has read."""
        rows = self._rows("orders_with_custom_steps", {"stages": list(OPEN_STAGES), "after": after, "limit": limit})
        return [order_id for (order_id,) in rows]

    def open_authorizations(self, limit: int, *, newest: int | None = None) -> list[port.OpenAuthorization]:
        """Return closed orders with an active authorization, optionally searching only the `newest` orders."""
        rows = self._rows("open_authorizations", {"limit": limit, "newest": newest})
        return [port.OpenAuthorization(*row) for row in rows]

    def overprivileged_roles(self) -> list[str]:
        """Return the connected Orderwright roles that have privileges to modify events."""
        return [name for (name,) in self._rows("overprivileged_roles")]

    def unexpected_grantees(self) -> list[str]:
        """Return the roles whose privileges on Orderwright's tables do not come from `migrate grants`."""
        arguments = {"tables": list(TABLES), "api_roles": list(port.HTTP_API_ROLES)}
        return [name for (name,) in self._rows("unexpected_grantees", arguments)]

    def _fetch_one(self, name: str, arguments: dict[str, Any] | None = None) -> tuple[Any, ...]:
        return self._rows(name, arguments)[0]

    def _rows(self, name: str, arguments: dict[str, Any] | None = None) -> list[tuple[Any, ...]]:
        with (
            borrow_or_open(
                self._source, application="orderwright doctor", statement_timeout=STATEMENT_TIMEOUT
            ) as connection,
            with_timeout(connection, DEADLINE_S),
        ):
            return connection.execute(_SQL[name], arguments or {}).fetchall()
