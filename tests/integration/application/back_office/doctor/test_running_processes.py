"""Test that `orderwright doctor` lists the running processes."""

from datetime import timedelta

from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks
from orderwright.workers.step_worker.lease import WorkerLease


def test_running_processes_are_listed(database: str) -> None:
    with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
        store = runtime.storage.store()
        assert next(health_checks(runtime).data["jobs"]()).why == "none running"
        leases = [WorkerLease(store, f"worker-{number}", timedelta(minutes=1), lambda: None) for number in (2, 1)]
        for lease in leases:
            lease.acquire()
        assert next(health_checks(runtime).data["jobs"]()).why == "worker-1, worker-2"
        leases[0].release()
        assert next(health_checks(runtime).data["jobs"]()).why == "worker-1"
        leases[1].release()
