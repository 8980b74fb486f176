"""Runs the event store and job queue contract tests against PostgreSQL."""

from collections.abc import Iterator
from functools import partial

import pytest

from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.contracts import checkout_queues, event_store, job_queue, job_results, poison_jobs, stock, transactions
from tests.kit.contracts.store_helpers import Advance
from tests.kit.postgres.stores import age


@pytest.fixture
def store(database: str) -> Iterator[PostgresStore]:
    store = PostgresStore(database)
    yield store
    store.close()


@pytest.fixture
def advance(database: str) -> Advance:
    return partial(age, database)


class TestAppending(event_store.AppendingContract):
    """Runs the contract against PostgreSQL."""


class TestBatchAppend(event_store.BatchAppendContract):
    """Runs the contract against PostgreSQL."""


class TestReading(event_store.ReadingContract):
    """Runs the contract against PostgreSQL."""


class TestTransaction(transactions.TransactionContract):
    """Runs the contract against PostgreSQL."""


class TestClaiming(job_queue.ClaimingContract):
    """Runs the contract against PostgreSQL."""


class TestCheckoutQueues(checkout_queues.CheckoutQueueContract):
    """Runs the contract against PostgreSQL."""


class TestJobResults(job_results.JobResultContract):
    """Runs the contract against PostgreSQL."""


class TestWakeUps(job_queue.WakeupContract):
    """Runs the contract against PostgreSQL."""


class TestLeaseOwners(job_queue.WorkerLeaseContract):
    """Runs the contract against PostgreSQL."""


class TestPoisonJobs(poison_jobs.PoisonJobContract):
    """Runs the contract against PostgreSQL."""


class TestRepair(poison_jobs.RebuildContract):
    """Runs the contract against PostgreSQL."""


class TestStock(stock.StockContract):
    """Runs the contract against PostgreSQL."""
