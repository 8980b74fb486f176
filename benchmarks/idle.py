"""Measure the idle load of one worker, one relay, one projector and PostgreSQL."""

import time
from collections.abc import Mapping
from contextlib import ExitStack

import psycopg

from benchmarks.flow import Case, _row, _stock_up, _worker, fresh_database
from benchmarks.resource_usage import CpuMeter, postmaster_of
from benchmarks.sizing import _role, _wait_until
from orderwright.application.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime

WARMUP_S = 45.0
"""Long enough for every connection to prepare its periodic queries; each preparation is an extra transaction."""
LEASES_ACQUIRED = "SELECT count(DISTINCT holder) = 2 FROM leases"  # relay and projector; the worker has no lease here
TRANSACTION_COUNT = "SELECT sum(xact_commit + xact_rollback)::float FROM pg_stat_database"


def idle(seconds: float) -> Mapping[str, float]:
    """Return each component's CPU use in percent of a core, and `transactions` per second."""
    with ExitStack() as stack:
        dsn = stack.enter_context(fresh_database())
        with Runtime(load({"database_url": dsn}, environment={})[0]) as runtime:
            _stock_up(runtime.storage.store())
        pids = {"worker": [stack.enter_context(_worker(dsn, "", Case(name="", orders=0))).pid]}
        pids |= {name: [stack.enter_context(_role(dsn, name)).pid] for name in ("relay", "projector")}
        connection = stack.enter_context(psycopg.connect(dsn, autocommit=True))
        _wait_until(lambda: bool(_row(connection, LEASES_ACQUIRED)[0]), "relay and projector have started")
        time.sleep(WARMUP_S)
        meter, before = CpuMeter(pids | {"PostgreSQL": [postmaster_of(dsn)]}), _row(connection, TRANSACTION_COUNT)[0]
        time.sleep(seconds)
        shares = {name: 100 * used / seconds for name, used in meter.used().items()}
        return shares | {"transactions": (_row(connection, TRANSACTION_COUNT)[0] - before) / seconds}
