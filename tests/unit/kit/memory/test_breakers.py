"""Run the circuit breaker store contract tests against the in-memory fake."""

from collections.abc import Sequence
from datetime import UTC, datetime

import pytest

from orderwright.domain.process.core.jobs import Step
from tests.kit.contracts import breakers
from tests.kit.memory.breakers import MemoryBreakers


@pytest.fixture
def breaker_store() -> MemoryBreakers:
    return MemoryBreakers(lambda: datetime.now(UTC))


class TestBoard(breakers.BreakerStoreContract):
    pass


class TestFleet(breakers.SharedBreakerContract):
    pass


def test_waiting_uses_the_callback_and_applies_the_limit() -> None:
    def waiting(steps: Sequence[Step], limit: int) -> int:
        assert limit == 5
        return {Step.CAPTURE: 7, Step.NOTIFY: 3}[steps[0]]

    breaker_store = MemoryBreakers(lambda: datetime.now(UTC), waiting)
    assert breaker_store.count_waiting([Step.CAPTURE], 5) == 5
    assert breaker_store.count_waiting([Step.NOTIFY], 5) == 3
