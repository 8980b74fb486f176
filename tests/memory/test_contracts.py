"""Run the event store and job queue contract tests against the in-memory fake."""

import pytest

from tests.contracts import event_store, settling, stock, suspects, transactions, work_list
from tests.contracts.stores import Advance
from tests.memory.clock import Clock
from tests.memory.store import MemoryStore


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


class TestBatchAppend(event_store.TogetherContract):
    pass


class TestReading(event_store.ReadingContract):
    pass


class TestTransaction(transactions.TransactionContract):
    pass


class TestClaiming(work_list.ClaimingContract):
    pass


class TestRunDisposition(settling.SettlingContract):
    pass


class TestWakeups(work_list.AnnouncingContract):
    pass


class TestWorkerLeases(work_list.HoldingContract):
    pass


class TestPoisonRuns(suspects.SuspectContract):
    pass


class TestRebuild(suspects.MendingContract):
    pass


class TestStock(stock.StockContract):
    pass
