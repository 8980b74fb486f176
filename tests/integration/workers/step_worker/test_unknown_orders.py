"""Tests of how a worker handles broker messages that refer to nonexistent orders."""

from collections.abc import Sequence
from dataclasses import dataclass, field

import pytest

from orderwright.application.pipeline.ports.messaging import Inbound
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.postgres.dead_letters import PostgresDeadLetters
from orderwright.workers.step_worker.unknown_orders import UnknownOrderHandler
from tests.kit.shop.pipeline import PostgresPipeline
from tests.kit.waiting import await_that

WAKEUP = Inbound(queue="ow_risk", body=b"{}")


@dataclass
class FakeBackend:
    """Fake order lookup and dead-letter sink. The first lookup fails."""

    unknown: list[str] = field(default_factory=list)
    lookups: list[Sequence[str]] = field(default_factory=list)
    dead_letters: list[str] = field(default_factory=list)

    def find(self, orders: Sequence[str]) -> list[str]:
        self.lookups.append(orders)
        if len(self.lookups) == 1:
            raise StoreUnavailable("away")
        return [order for order in orders if order in self.unknown]

    def dead_letter(self, inbound: Inbound, reason: str) -> None:
        self.dead_letters.append(reason)


@pytest.fixture
def backend() -> FakeBackend:
    return FakeBackend(unknown=["X-1", "X-2"])


def test_wakeup_for_unknown_order_is_dead_lettered(backend: FakeBackend) -> None:
    handler = UnknownOrderHandler(backend.find, backend.dead_letter)
    handler.start()
    for orders in (["failed lookup"], ["A-1"], ["X-1"], ["A-1", "X-1", "X-2"]):
        handler.submit(WAKEUP, orders)
    await_that(lambda: len(backend.lookups) == 4)
    assert handler.stop(10)
    assert backend.dead_letters == ["unknown order 'X-1'", "unknown order 'X-1' and 1 more"]


def test_full_check_queue_does_not_block(backend: FakeBackend) -> None:
    handler = UnknownOrderHandler(backend.find, backend.dead_letter)
    for _ in range(500):
        handler.submit(WAKEUP, ["X-1"])
    assert handler._wakeups.qsize() == 100


def test_orders_without_events_are_unknown(shop: PostgresPipeline) -> None:
    shop.place("o1")
    assert PostgresDeadLetters(shop.store).unknown_orders(["o2", "o1", "o3"]) == ["o2", "o3"]
