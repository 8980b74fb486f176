"""The faults of workers and of the database, repeated with one `orderwright run` process and with two."""

from tests.faults.chaos.groups import LEASE_S
from tests.faults.chaos.matrix import Inject, Level, row
from tests.faults.chaos.rows import database, workers
from tests.faults.chaos.rows.database import NO_CONNECTION_ERRORS, RESTART_ERRORS
from tests.faults.chaos.run import Run
from tests.kit.faults import signals


def frozen_alone(run: Run) -> None:
    """No other process can take over, so every role must notice its lost leases and take new ones."""
    run.shop.configure_simulator(latency={"fixed_ms": 300})
    with run.load(40):
        run.await_started(5)
        frozen = run.shop.role("run-1").pid
        signals.freeze([frozen])
        run.record_fault()
        run.hold(2 * LEASE_S)
        signals.thaw([frozen])
    run.await_closed(0.9)
    assert run.shop.role("run-1").pid == frozen, "the process exited instead of recovering"


def _with_one(number: str, fault: str, inject: Inject, *, errors: tuple[str, ...] = ()) -> None:
    row(number, f"one `run` process: {fault}", group="one_run", level="N", errors=errors)(inject)


def _with_two(number: str, fault: str, inject: Inject, *, level: Level = "N", errors: tuple[str, ...] = ()) -> None:
    row(number, f"two `run` processes: {fault}", group="two_runs", level=level, errors=errors)(inject)


_with_one("F1x", "kill -9 between the gateway's response and the commit", workers.after_the_response)
_with_two("F1y", "kill -9 between the gateway's response and the commit", workers.after_the_response)
_with_one("F5x", "kill -9 at random times", workers.at_random_times)
_with_two("F5y", "kill -9 at random times", workers.at_random_times)
_with_two("F5z", "kill -9 of a busy one; the other takes over at once", workers.liveness_lock_takeover, level="C")
_with_one("F11x", "it freezes past its leases, and recovers", frozen_alone)
_with_two("F11y", "one freezes past its leases", workers.frozen_past_its_lease, level="C")
_with_one("F15x", "PostgreSQL restarts", database.stopped_immediately, errors=RESTART_ERRORS)
_with_two("F15y", "PostgreSQL restarts", database.stopped_immediately, level="C", errors=RESTART_ERRORS)
_with_one("F21x", "other clients use all connections", database.connections_exhausted, errors=NO_CONNECTION_ERRORS)
_with_two("F21y", "other clients use all connections", database.connections_exhausted, errors=NO_CONNECTION_ERRORS)
_with_one("F22x", "pooled connections are held for 1 s at a time", database.pools_are_exhausted)
_with_two("F22y", "pooled connections are held for 1 s at a time", database.pools_are_exhausted)
