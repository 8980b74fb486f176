"""Limits the rate of calls to each external service, using a token bucket in PostgreSQL that all workers share."""

from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.queries import load

BURST_S = 0.5
_SQL = load("rate_limit_buckets")


class PostgresCallRates:
    """Implements `CallRates`. Thread-safe. Any method may raise `StoreUnavailable`.

    Each row stores the database time up to which tokens have been issued. A caller gets the tokens that have accrued
    since then. Tokens accrue for at most `BURST_S` seconds, so that an idle period does not cause a large burst.
    """

    def __init__(self, database: Database) -> None:
        self._database = database

    def take(self, dependency: str, wanted: int, rate: float) -> int:
        burst_s = max(BURST_S, 1.0 / rate)  # allow at least one call
        arguments = {"dependency": dependency, "wanted": wanted, "rate": rate, "burst_s": burst_s}
        with self._database.connection() as connection:
            row = connection.execute(_SQL["take"], arguments).fetchone()
            if row is None:
                connection.execute(_SQL["create"], arguments)
                row = connection.execute(_SQL["take"], arguments).fetchone()
        return int(row[0]) if row else 0

    def return_unused(self, dependency: str, count: int, rate: float) -> None:
        self._database.execute(_SQL["return_unused"], {"dependency": dependency, "seconds": count / rate})
