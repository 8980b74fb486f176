"""What an installation without orders uses: one worker, one relay and one projector, and PostgreSQL for them."""

import time
from collections.abc import Mapping
from contextlib import ExitStack

import psycopg

from benchmarks.flow import Case, _row, _stock_up, _worker, fresh_database
from benchmarks.processors import Meter, postmaster_of
from benchmarks.sizing import _role, _wait_until
from orderwright.application.settings.model import load
from orderwright.entrypoints.bootstrap import Runtime

SETTLED_S = 45.0
"""By then every connection has prepared what it asks now and then; each first time is a transaction of its own."""
AT_WORK = "SELECT count(DISTINCT holder) = 2 FROM leases"  # the worker has none
LOOKED = "SELECT sum(xact_commit + xact_rollback)::float FROM pg_stat_database"


def idle(seconds: float) -> Mapping[str, float]:
    """Shares of a core in percent by who used them, and `transactions` a second."""
    with ExitStack() as stack:
        dsn = stack.enter_context(fresh_database())
        with Runtime(load({"database_url": dsn}, environment={})[0]) as runtime:
            _stock_up(runtime.storage.store())
        pids = {"worker": [stack.enter_context(_worker(dsn, "", Case(name="", orders=0))).pid]}
        pids |= {name: [stack.enter_context(_role(dsn, name)).pid] for name in ("relay", "projector")}
        connection = stack.enter_context(psycopg.connect(dsn, autocommit=True))
        _wait_until(lambda: bool(_row(connection, AT_WORK)[0]), "relay and projector have begun")
        time.sleep(SETTLED_S)
        meter, before = Meter(pids | {"PostgreSQL": [postmaster_of(dsn)]}), _row(connection, LOOKED)[0]
        time.sleep(seconds)
        shares = {name: 100 * used / seconds for name, used in meter.used().items()}
        return shares | {"transactions": (_row(connection, LOOKED)[0] - before) / seconds}
