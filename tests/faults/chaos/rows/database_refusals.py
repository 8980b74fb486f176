"""PostgreSQL runs, but refuses or blocks work for as long as nobody intervenes.

The processes use an ordinary login, because a superuser is exempt from limits and privileges.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager

from tests.faults.chaos.matrix import covered_by_tests, row
from tests.faults.chaos.rows.database import RESTART_ERRORS
from tests.faults.chaos.run import TIMEOUT_S, Run
from tests.kit.faults.postgres import Cluster
from tests.kit.faults.postgres_refusals import REFUSALS, Refusal
from tests.kit.waiting import await_that

GROUP = "database_refusals"
TITLE = "PostgreSQL stops work because of "
ERRORS = (*RESTART_ERRORS, "FATAL", "permission denied", "read-only", "lock timeout", "recovery is in progress")
TESTS = "tests/integration/application/back_office/doctor/test_database_faults.py"
LOGGED_BY_WORKERS = {  # where it differs from what `doctor` finds out
    "a revoked privilege": "permission denied for table events",
    "a locked table": "LockNotAvailable|got no response",
    "a missing synchronous standby": "got no response",
}


def lasting_refusal(run: Run) -> None:
    """Keep the fault until a worker has logged that it cannot work and `doctor` has named the cause."""
    name = run.row.fault.removeprefix(TITLE)
    refusal = FAULTS[name]
    logged = LOGGED_BY_WORKERS.get(name, refusal.reason)
    run.shop.configure_simulator(latency={"fixed_ms": 1000})
    run.submit(20, seconds=0.2)
    run.await_started(1)
    offsets = {role.log: len(role.log.read_text()) for role in run.shop.workers()}
    with refusal.inject(run.shop.cluster):
        run.record_fault()
        await_that(
            lambda: any(re.search(logged, log.read_text()[offset:]) for log, offset in offsets.items()),
            within_s=TIMEOUT_S,
        )
        run.assert_doctor_names(refusal.reason)
        assert run.closed() < len(run.orders), "the fault stopped no order"


@contextmanager
def as_standby(cluster: Cluster) -> Iterator[None]:
    """Restart the server in recovery, where it waits for WAL."""
    [settings] = cluster.folder.glob("**/postgresql.auto.conf")
    signal = settings.with_name("standby.signal")
    signal.touch()
    cluster.kill_backend()  # the postmaster restarts its children, which read the signal file
    try:
        yield
    finally:
        cluster.stop()
        signal.unlink()
        cluster.start()


FAULTS = {**REFUSALS, "a restart as a standby": Refusal(as_standby, "each is a standby", "primary")}

for number, fault in enumerate(FAULTS, start=220):
    row(f"F{number}", TITLE + fault, group=GROUP, level="N", errors=ERRORS, outage_s=120)(lasting_refusal)

covered_by_tests(
    "F238",
    "a connection pooler has no free server connection",
    f"{TESTS}::test_an_exhausted_pooler_is_not_reported_as_a_stopped_server",
    level="N",
)
covered_by_tests(
    "F239",
    "PostgreSQL refuses work while an alert is due",
    f"{TESTS}::test_an_alert_is_sent_during_a_refusal",
    level="N",
)
