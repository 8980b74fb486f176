"""An installation with real processes and the fake Stripe, in which a test can skip hours and days.

Three kinds of clocks get the same offset: that of the fake Stripe, the wall clock of each process, and the time functions
that Orderwright's SQL calls. The PostgreSQL server's own clock and all monotonic clocks keep the real time.
"""

import shlex
import signal
import time
from contextlib import ExitStack, closing
from datetime import datetime
from itertools import count
from pathlib import Path
from typing import Any

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from orderwright import Client
from orderwright.domain.process.core.job_meanings import WHILE_PICKING
from tests.kit.faults.clocks import Clock
from tests.kit.faults.postgres import Cluster
from tests.kit.postgres import backups
from tests.kit.program import BackgroundProcess, ProcessResult
from tests.kit.servers.stripe import SECRET_KEY, StripeAccount
from tests.kit.waiting import await_that
from tests.system.ordinary_shops.clock import MOVED_FUNCTION, TIME_FUNCTIONS

ROLES = ("worker", "relay", "projector")
WAIT_S = 120
_SETTINGS = {
    "payment_service": "stripe",
    "stripe_secret_key": SECRET_KEY,
    "warehouses": "MAIN",
    "lease_s": "5",
    "sweep_s": "0.5",
    **dict.fromkeys(("warehouse_service", "carrier_service"), "manual"),
    **dict.fromkeys(("risk_service", "mail_service"), "none"),
}
_WITH_OWN_SEARCH_PATH = """
    SELECT oid::regprocedure::text FROM pg_proc
    WHERE pronamespace = 'public'::regnamespace AND proconfig::text LIKE '%search_path%'"""
_DUE_JOBS = f"""
    SELECT order_id, step, state, last_error FROM step_runs
    WHERE due_at < now() + CASE WHEN (step, part) = ('sync', {WHILE_PICKING}) THEN interval '0' ELSE '1 minute' END"""
"""This includes the retries of failed calls. The daily payment syncs are spread out, so one is always due soon."""
_IS_IDLE = f"""
    SELECT NOT EXISTS ({_DUE_JOBS})
        AND (SELECT max(position) FROM events) <= (SELECT coalesce(min(position), 0) FROM checkpoints)"""


class Installation:
    """A migrated database with the manual's `DailyRevenue` projection. Its servers and processes stop with `stack`."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self.stripe = stack.enter_context(closing(StripeAccount()))
        cluster = stack.enter_context(closing(Cluster(folder / "postgres", {"search_path": "public, pg_catalog"})))
        self._url = "postgresql://{user}:{password}@{host}:{port}/{dbname}".format_map(conninfo_to_dict(cluster.dsn))
        self._program = backups.shop(folder, self._url)
        settings = {**_SETTINGS, "stripe_url": self.stripe.url}
        self._program.environment |= {f"ORDERWRIGHT_{name.upper()}": value for name, value in settings.items()}
        self._folder, self._stack = folder, stack
        self._running: dict[str, tuple[BackgroundProcess, Clock]] = {}
        self._numbers = count()
        self._ahead_s = 0.0

        self.query("CREATE SCHEMA test; CREATE TABLE test.clock AS SELECT interval '0' AS ahead")
        for name, volatility in TIME_FUNCTIONS.items():
            self.query(MOVED_FUNCTION.format(name=name, volatility=volatility))
        self.run("migrate up")
        for (function,) in self.query(_WITH_OWN_SEARCH_PATH):  # these would find the built-in time functions first
            self.query(f"ALTER FUNCTION {function} SET search_path = public, pg_catalog, pg_temp")

    def query(self, statement: str) -> list[tuple[Any, ...]]:
        return backups.execute(self._url, statement)

    def client(self) -> Client:
        """Connect a client. It caches the database's time, so do not keep it while the clocks move."""
        return Client.connect(self._url, timeout=WAIT_S)

    def run(self, command: str, code: int = 0) -> ProcessResult:
        """Run a CLI command that must exit with `code`."""
        result = self._program.call(*shlex.split(command), **self._new_clock().environment)
        assert result.code == code, f"{command}: {result.out}{result.err}"
        return result

    def start(self, *roles: str, **environment: str) -> None:
        for role in roles:
            clock = self._new_clock()
            process = self._stack.enter_context(self._program.running(role, **clock.environment, **environment))
            self._running[role] = process, clock

    def await_kill(self, role: str) -> None:
        """Wait until a fail point has killed the process."""
        process, _ = self._running.pop(role)
        assert process.process.wait(WAIT_S) == -signal.SIGKILL, process.log.read_text()

    def move_to(self, moment: datetime) -> None:
        """Set all clocks. The database's comes last, because it makes jobs due. The workers keep their leases."""
        self._ahead_s = moment.timestamp() - time.time()
        self.stripe.behave(ahead_s=self._ahead_s)
        for _, clock in self._running.values():
            clock.jump(self._ahead_s)
        self._set_database_clock()

    def settle(self) -> None:
        """Wait until no job is due and the projections have applied every event."""
        await_that(
            lambda: self.query(_IS_IDLE) == [(True,)],
            lambda: self.query(f"{_DUE_JOBS} LIMIT 20") or self.query("TABLE checkpoints"),
            within_s=WAIT_S,
            interval_s=0.1,
        )

    def back_up(self) -> None:
        self._follow_guide("Dump")

    def restore(self) -> None:
        """Stop the processes, and replace the database with the dump."""
        while self._running:
            _, (process, _) = self._running.popitem()
            assert process.stop().code == 0, process.log.read_text()
        name = conninfo_to_dict(self._url)["dbname"]
        for statement in (f"DROP DATABASE {name} WITH (FORCE)", f"CREATE DATABASE {name}"):
            backups.execute(make_conninfo(self._url, dbname="postgres"), statement)
        self._follow_guide("Restore a dump")
        self.query(f"UPDATE test.clock SET ahead = make_interval(secs => {self._ahead_s})")
        self.run("migrate up")
        self.query("ANALYZE")

    def _follow_guide(self, heading: str) -> None:
        backups.run_script(backups.GUIDE.shell_blocks_under(heading)[0], self._folder, DATABASE_URL=self._url)

    def _set_database_clock(self) -> None:
        ahead = f"make_interval(secs => {self._ahead_s})"
        self.query(
            f"UPDATE holders SET expires_at = expires_at + {ahead} - (SELECT ahead FROM test.clock);"
            f"UPDATE test.clock SET ahead = {ahead}"
        )

    def _new_clock(self) -> Clock:
        file = self._folder / f"clock-{next(self._numbers)}"
        clock = Clock(file)
        file.write_text(str(self._ahead_s), encoding="ascii")  # `jump` would wait for a process that has not started
        return clock
