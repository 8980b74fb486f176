"""`doctor` says which processes are at work."""

from datetime import timedelta

from orderwright.application.settings.model import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks
from orderwright.workers.step_worker.lease import WorkerLease


def test_the_processes_that_are_at_work_are_named(database: str) -> None:
    with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
        store = runtime.storage.store()
        assert next(health_checks(runtime).job_queue()).why == "none is at work"
        two = [WorkerLease(store, f"worker-{number}", timedelta(minutes=1), lambda: None) for number in (2, 1)]
        for one in two:
            one.acquire()
        assert next(health_checks(runtime).job_queue()).why == "worker-1, worker-2"
        two[0].leave()
        assert next(health_checks(runtime).job_queue()).why == "worker-1"
        two[1].leave()
