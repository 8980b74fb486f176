"""Run the dead letter contract tests against the in-memory fake."""

import pytest

from orderwright.application.pipeline.ports.dead_letters import DeadLetterStore
from tests.kit.contracts.dead_letters import DeadLetterContract
from tests.kit.contracts.store_helpers import Advance
from tests.kit.memory.clock import Clock
from tests.kit.memory.dead_letters import MemoryDeadLetters
from tests.kit.memory.store import MemoryStore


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
