"""Run the stateful property test against the in-memory store."""

from itertools import count

import pytest

from tests.kit.contracts.store_state_machine import Harness, run_store_machine
from tests.kit.memory.clock import Clock
from tests.kit.memory.store import MemoryStore

pytestmark = pytest.mark.night


def test_random_operations_match_the_reference_model() -> None:
    numbers = count()

    def make_harness() -> Harness:
        clock = Clock()
        return Harness(store=MemoryStore(clock), advance=clock.advance, prefix=f"m{next(numbers)}-")

    run_store_machine(make_harness, max_examples=100, stateful_step_count=30)
