"""Runs the event store and job queue contract tests against PostgreSQL."""

from collections.abc import Iterator
from functools import partial

import pytest

from orderwright.infrastructure.postgres.store import PostgresStore
from tests.contracts import event_store, settling, stock, suspects, transactions, work_list
from tests.contracts.stores import Advance
from tests.infrastructure.postgres.stores import age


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


class TestBatchAppend(event_store.TogetherContract):
    """Runs the contract against PostgreSQL."""


class TestReading(event_store.ReadingContract):
    """Runs the contract against PostgreSQL."""


class TestTransaction(transactions.TransactionContract):
    """Runs the contract against PostgreSQL."""


class TestClaiming(work_list.ClaimingContract):
    """Runs the contract against PostgreSQL."""


class TestRunCompletion(settling.SettlingContract):
    """Runs the contract against PostgreSQL."""


class TestWakeUps(work_list.AnnouncingContract):
    """Runs the contract against PostgreSQL."""


class TestLeaseOwners(work_list.HoldingContract):
    """Runs the contract against PostgreSQL."""


class TestPoisonRuns(suspects.SuspectContract):
    """Runs the contract against PostgreSQL."""


class TestRepair(suspects.MendingContract):
    """Runs the contract against PostgreSQL."""


class TestStock(stock.StockContract):
    """Runs the contract against PostgreSQL."""
