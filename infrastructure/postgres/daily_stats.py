"""Computes the statistics for the daily summary email: order counts, payment totals and the size of the backlog.

The queries read no personal data.
"""

from collections import Counter, defaultdict
from datetime import datetime

from orderwright.application.ports.alerts import DailyStats, StageBacklog
from orderwright.application.projections.order_stages import OPEN_STAGES
from orderwright.infrastructure.postgres.database import Connection, connect, translate_errors
from orderwright.infrastructure.postgres.queries import load

_SQL = load("alerts")
_BATCH_SIZE = 100_000


def read_daily_stats(dsn: str, since: datetime, until: datetime) -> DailyStats:
    """Return the statistics for a period, scanning events in bounded batches. Raises `StoreUnavailable`."""
    orders: Counter[str] = Counter()
    money: defaultdict[str, Counter[str]] = defaultdict(Counter)
    with translate_errors(), connect(dsn, application="orderwright watch") as connection:
        first, last = (_position_before(connection, moment) for moment in (since, until))
        for after in range(first, last, _BATCH_SIZE):
            arguments = {"after": after, "up_to": min(last, after + _BATCH_SIZE)}
            for metric, currency, count, amount in connection.execute(_SQL["event_totals"], arguments):
                orders[metric] += count
                money[metric][currency] += amount
        waiting = connection.execute(_SQL["waiting"], {"stages": list(OPEN_STAGES)}).fetchall()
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
    )


def _position_before(connection: Connection, moment: datetime) -> int:
    [(position,)] = connection.execute(_SQL["position_before"], {"moment": moment}).fetchall()
    return int(position)
