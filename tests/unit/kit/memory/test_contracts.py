"""Run the event store and job queue contract tests against the in-memory fake."""

import pytest

from tests.kit.contracts import checkout_queues, event_store, job_queue, job_results, poison_jobs, stock, transactions
from tests.kit.contracts.store_helpers import Advance
from tests.kit.memory.clock import Clock
from tests.kit.memory.store import MemoryStore


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def store(clock: Clock) -> MemoryStore:
    return MemoryStore(clock)


@pytest.fixture
def advance(clock: Clock) -> Advance:
    return clock.advance


class TestAppending(event_store.AppendingContract):
    pass


class TestBatchAppend(event_store.BatchAppendContract):
    pass


class TestReading(event_store.ReadingContract):
    pass


class TestTransaction(transactions.TransactionContract):
    pass


class TestClaiming(job_queue.ClaimingContract):
    pass


class TestCheckoutQueues(checkout_queues.CheckoutQueueContract):
    pass


class TestJobResults(job_results.JobResultContract):
    pass


class TestWakeups(job_queue.WakeupContract):
    pass


class TestWorkerLeases(job_queue.WorkerLeaseContract):
    pass


class TestPoisonJobs(poison_jobs.PoisonJobContract):
    pass


class TestRebuild(poison_jobs.RebuildContract):
    pass


class TestStock(stock.StockContract):
    pass
