"""A day of the shop in numbers: what came, what ended, what was earned and given back, and what waits. Nothing of any customer."""

from collections import Counter, defaultdict
from datetime import datetime

from orderwright.application.ports.alerts import DailyStats, Waiting
from orderwright.infrastructure.postgres.database import Connection, connect, translated
from orderwright.infrastructure.postgres.diagnosis import OPEN
from orderwright.infrastructure.postgres.queries import load

_SQL = load("watch")
_AT_ONCE = 100_000


def day(dsn: str, since: datetime, until: datetime) -> DailyStats:
    """However many events there are, each question is about a bounded number of them. Raises `StoreUnavailable`."""
    orders: Counter[str] = Counter()
    money: defaultdict[str, Counter[str]] = defaultdict(Counter)
    with translated(), connect(dsn, application="orderwright watch") as connection:
        first, last = (_position(connection, moment) for moment in (since, until))
        for after in range(first, last, _AT_ONCE):
            arguments = {"after": after, "up_to": min(last, after + _AT_ONCE)}
            for what, currency, count, amount in connection.execute(_SQL["happened"], arguments):
                orders[what] += count
                money[what][currency] += amount
        waiting = connection.execute(_SQL["waiting"], {"stages": OPEN}).fetchall()
    return DailyStats(
        accepted=orders["accepted"],
        closed=orders["closed"],
        cancelled=orders["cancelled"],
        captured=money["captured"],
        refunded=money["refunded"],
        waiting=[
            Waiting(stage=stage, orders=count, since=moved)
            for stage, count, moved in sorted(waiting, key=lambda row: OPEN.index(row[0]))
        ],
    )


def _position(connection: Connection, moment: datetime) -> int:
    [(position,)] = connection.execute(_SQL["position_before"], {"moment": moment}).fetchall()
    return int(position)
