"""Run the lease contract tests against the in-memory fake."""

from collections.abc import Callable

import pytest

from orderwright.application.pipeline.ports.leases import Grant
from tests.kit.contracts import leases
from tests.kit.contracts.leases import FencedWrite
from tests.kit.contracts.store_helpers import Advance
from tests.kit.memory.clock import Clock
from tests.kit.memory.leases import MemoryLeases


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def table(clock: Clock) -> MemoryLeases:
    return MemoryLeases(clock)


@pytest.fixture
def advance(clock: Clock) -> Advance:
    return clock.advance


@pytest.fixture
def write(table: MemoryLeases) -> FencedWrite:
    def write(grant: Grant, meanwhile: Callable[[], object] = lambda: None) -> None:
        with table.transaction() as transaction:
            table.guard(transaction, grant)
            meanwhile()

    return write


holder, rival, crash_owner = leases.holder, leases.rival, leases.crash_owner


class TestAcquisition(leases.AcquisitionContract):
    pass


class TestRenewal(leases.RenewalContract):
    pass


class TestFencing(leases.FencingContract):
    pass
