"""Run the dead letter contract tests against the in-memory fake."""

import pytest

from orderwright.application.ports.dead_letters import DeadLetterStore
from tests.contracts.dead_letters import DeadLetterContract
from tests.contracts.store_helpers import Advance
from tests.memory.clock import Clock
from tests.memory.dead_letters import MemoryDeadLetters
from tests.memory.store import MemoryStore


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def store(clock: Clock) -> MemoryStore:
    return MemoryStore(clock)


@pytest.fixture
def dead_letter_store(store: MemoryStore) -> DeadLetterStore:
    return MemoryDeadLetters(store)


@pytest.fixture
def advance(clock: Clock) -> Advance:
    return clock.advance


class TestDeadLetters(DeadLetterContract):
    pass
