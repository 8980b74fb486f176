"""Test that `orderwright doctor` reports stalled stock allocation and corrupted stock snapshots."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from orderwright.application.back_office.doctor import integrity, job_queue
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.process.core.jobs import DesiredJob, JobKey, Step
from orderwright.domain.stock import Stock
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks
from tests.kit.contracts.stock import CUPS, TEN_RECEIVED, append_stock_events
from tests.kit.contracts.store_helpers import HOUR, append_request, claim_due
from tests.kit.waiting import await_that


@pytest.fixture
def runtime(database: str) -> Iterator[Runtime]:
    with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
        yield runtime


@pytest.fixture
def waiting(runtime: Runtime, database: str) -> Runtime:
    """A runtime with two orders that have waited an hour for allocation."""
    runs = [DesiredJob(JobKey(order_id, Step.ALLOCATE, 0, 1)) for order_id in ("o1", "o2")]
    runtime.storage.store().append([append_request({}, new_jobs=runs)])
    with psycopg.connect(database) as connection:
        connection.execute("UPDATE step_runs SET due_at = due_at - interval '1 h'")
    return runtime


def test_no_stall_without_waiting_orders(runtime: Runtime) -> None:
    assert [finding.state for finding in health_checks(runtime).data["stock allocation"]()] == ["ok"]


def test_unclaimed_jobs_suggest_starting_a_worker(waiting: Runtime) -> None:
    [finding] = health_checks(waiting).data["stock allocation"]()
    assert finding.state == "warn"
    assert "2 orders" in finding.why
    assert finding.fix == "run `orderwright worker`"


def test_stall_names_the_hung_worker(waiting: Runtime) -> None:
    store = waiting.storage.store()
    claim_due(store, 1, [Step.ALLOCATE], store.register("slow", HOUR))
    stall = job_queue.find_stall(waiting.storage.diagnosis(), waiting.live_settings.current)
    assert stall is not None
    assert "worker slow has claimed 1 of these orders" in stall.why
    assert sorted(stall.orders) == ["o1", "o2"]


def test_stall_names_the_session_that_holds_the_lock(waiting: Runtime, database: str) -> None:
    locking = "SELECT lock_keys('{stock-north+cup}')"
    with (
        ThreadPoolExecutor(1) as pool,
        psycopg.connect(database, autocommit=True) as waiter,
        psycopg.connect(database, application_name="old console") as blocker,
    ):
        blocker.execute(locking)
        pool.submit(waiter.execute, locking)
        await_that(lambda: waiting.storage.diagnosis().blocker() is not None)
        stall = job_queue.find_stall(waiting.storage.diagnosis(), waiting.live_settings.current)
        pid = blocker.info.backend_pid
    assert stall is not None
    assert "old console" in stall.why
    assert stall.fix == f"SELECT pg_terminate_backend({pid});"


def test_a_snapshot_that_differs_from_its_events_is_found(runtime: Runtime) -> None:
    store = runtime.storage.store()
    state = append_stock_events(store, CUPS, TEN_RECEIVED, TEN_RECEIVED)
    store.stock.save_snapshots({CUPS: (state, 2)})
    assert integrity.examine_snapshots(runtime.storage.store().stock).state == "ok"
    store.stock.save_snapshots({CUPS: (Stock(on_hand=19), 2)})
    assert "stock-north+cup" in integrity.examine_snapshots(runtime.storage.store().stock).why
