"""One movable clock for PostgreSQL, for Orderwright and for the fake providers in the test's process."""

import time
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from unittest.mock import patch

import psycopg
import time_machine

from orderwright.application.pipeline.breakers.shared_breakers import SharedBreakers
from orderwright.workers.step_worker.dependencies import Dependencies
from orderwright.workers.step_worker.service_calls import CallDispatcher

CLASSES_WITH_TIMERS = (CallDispatcher, Dependencies, SharedBreakers)
MODULES_WITH_TIMERS = (
    "orderwright.application.support.concurrency.ttl_cache",
    "orderwright.application.pipeline.engine.provider_tracker",
    "orderwright.infrastructure.postgres.store",
    "orderwright.infrastructure.shops.woocommerce.catalog",
    "orderwright.infrastructure.shops.woocommerce.refunds",
)
"""Only these get the moved monotonic clock, because a jump would end the timeouts of sockets and threads."""
TIME_FUNCTIONS = {"clock_timestamp": "VOLATILE", "statement_timestamp": "STABLE", "now": "STABLE"}
MOVED_FUNCTION = """
    CREATE OR REPLACE FUNCTION public.{name}() RETURNS timestamptz LANGUAGE plpgsql {volatility}
    AS $$ BEGIN RETURN pg_catalog.{name}() + (SELECT ahead FROM test.clock); END $$
"""
"""The pytest plugin's database finds such a function before the built-in. With a table, a jump keeps the query plans."""


class Clock:
    """A clock that runs in real time from `start`, and jumps forward on request. It stops with `stack`."""

    def __init__(self, database_url: str, start: datetime, stack: ExitStack) -> None:
        self._database = stack.enter_context(psycopg.connect(database_url, autocommit=True))
        self._database.execute("CREATE SCHEMA test; CREATE TABLE test.clock AS SELECT interval '0' AS ahead")
        for name, volatility in TIME_FUNCTIONS.items():
            self._database.execute(MOVED_FUNCTION.format(name=name, volatility=volatility))
        self._skipped_s = 0.0
        self._traveller = stack.enter_context(time_machine.travel(start.timestamp()))
        for cls in CLASSES_WITH_TIMERS:
            stack.enter_context(patch.dict(cls.__init__.__kwdefaults__, clock=self.monotonic))
        for module in MODULES_WITH_TIMERS:
            stack.enter_context(patch(f"{module}.time", SimpleNamespace(monotonic=self.monotonic)))
        self._set_database_clock()

    def now(self) -> datetime:
        return datetime.now(UTC)

    def monotonic(self) -> float:
        return time.monotonic() + self._skipped_s

    def advance(self, duration: timedelta) -> None:
        """Jump forward. The workers keep their leases, as if they had renewed them in between."""
        self._database.execute("UPDATE holders SET expires_at = expires_at + %s", [duration])
        self._skipped_s += duration.total_seconds()
        self._traveller.shift(duration)
        self._set_database_clock()

    def _set_database_clock(self) -> None:
        ahead_s = time.time() - time_machine.escape_hatch.time.time()
        self._database.execute("UPDATE test.clock SET ahead = make_interval(secs => %s)", [ahead_s])
