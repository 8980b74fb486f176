"""The queries of the process that emails alerts and the daily summary to operators. They read no personal data.

One JSON document in PostgreSQL records which alerts have already been emailed. To update the document, a process must
hold the lease (an expiring lock) for sending alerts. Only one process holds that lease at a time.
"""

from collections import Counter, defaultdict
from collections.abc import Callable
from datetime import datetime
from pathlib import Path

from psycopg.conninfo import conninfo_to_dict

from orderwright.application.pipeline.ports.alerts import DailyStats, StageBacklog
from orderwright.application.pipeline.projections.order_stages import OPEN_STAGES
from orderwright.application.pipeline.projections.query_interface import OrderFilter
from orderwright.infrastructure.postgres.database import (
    Connection,
    ConnectionSource,
    Database,
    borrow_or_open,
    open_session,
    transaction,
)
from orderwright.infrastructure.postgres.event_positions import batch_end
from orderwright.infrastructure.postgres.projections.order_list import read_open_amounts
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.verified_tls import is_local_host

_SQL = load("alerts")
_APPLICATION_NAME = "orderwright alerts"
_BATCH_SIZE = 100_000
_DEBIAN_DEFAULT = Path("/var/lib/postgresql")


class PostgresAlertState:
    """Implements `AlertStateStore`."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def read(self) -> str | None:
        """Return the JSON document, or None if there is none. Raises `StoreUnavailable`."""
        with self._database.connection() as connection:
            row = connection.execute(_SQL["read"]).fetchone()
        return None if row is None else str(row[0])

    def write(self, notes: str, guard: Callable[[Connection], None]) -> None:
        """Replace the document. Raises `StoreUnavailable`, or `LeaseLost` from `guard` after a takeover."""
        with self._database.connection() as connection, transaction(connection):
            guard(connection)
            connection.execute(_SQL["write"], {"notes": notes})


def read_daily_stats(dsn: str, since: datetime, until: datetime) -> DailyStats:
    """Return a period's order counts, payment totals and backlog, in bounded batches. Raises `StoreUnavailable`."""
    orders: Counter[str] = Counter()
    money: defaultdict[str, Counter[str]] = defaultdict(Counter)
    with open_session(dsn, application=_APPLICATION_NAME) as connection:
        [(after,)] = connection.execute(_SQL["position_before"], {"moment": since})
        [(last,)] = connection.execute(_SQL["position_before"], {"moment": until})
        while after < last:
            up_to = batch_end(connection, after=after, up_to=last, size=_BATCH_SIZE)
            arguments = {"after": after, "up_to": up_to}
            for metric, currency, count, amount in connection.execute(_SQL["event_totals"], arguments):
                orders[metric] += count
                money[metric][currency] += amount
            after = up_to
        waiting = connection.execute(_SQL["waiting"], {"stages": list(OPEN_STAGES)}).fetchall()
        unpaid = read_open_amounts(connection, OrderFilter())
    return DailyStats(
        accepted=orders["accepted"],
        closed=orders["closed"],
        cancelled=orders["cancelled"],
        captured=money["captured"],
        refunded=money["refunded"],
        waiting=[
            StageBacklog(stage=stage, orders=count, since=last_activity)
            for stage, count, last_activity in sorted(waiting, key=lambda row: OPEN_STAGES.index(row[0]))
        ],
        unpaid=tuple(unpaid),
    )


def find_data_directory(source: ConnectionSource) -> Path | None:
    """Return the data directory for disk space checks, or None for a remote server.

    Falls back to Debian's default if the role may not read the setting. Raises `StoreUnavailable`.
    """
    with borrow_or_open(source, application=_APPLICATION_NAME) as connection:
        if not is_local_host(connection.info.host):
            return None
        row = connection.execute(_SQL["data_directory"]).fetchone()
    if row and row[0].startswith("/proc/self/"):  # a file descriptor of the embedded server, which is in `data_dir`
        return None
    return Path(row[0]) if row else _DEBIAN_DEFAULT


def default_data_directory(dsn: str) -> Path | None:
    """Return Debian's data directory for a local server that cannot be asked, or None for a remote one."""
    host = conninfo_to_dict(dsn).get("host") or "localhost"
    return _DEBIAN_DEFAULT if is_local_host(str(host)) else None
