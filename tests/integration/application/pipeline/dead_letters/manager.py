"""Build a dead-letter manager with a fake broker publisher, and create and find dead letters."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from orderwright.application.pipeline.dead_letters import DeadLetterManager
from orderwright.application.pipeline.dead_letters.decisions import MessageRetrier, Operator
from orderwright.application.pipeline.dead_letters.filters import parse_filter
from orderwright.application.pipeline.ports.dead_letters import DeadLetterRecord, DeadLetterStore
from orderwright.application.pipeline.ports.messaging import Inbound, Outbound
from orderwright.domain import outside
from orderwright.domain.errors import BrokerUnavailable, CommandRefused, Poison
from tests.kit.postgres.stores import make_key_store
from tests.kit.shop.pipeline import WAREHOUSES, PostgresPipeline, drive

ADA = Operator(by="ada", reason="the gateway is back")


@dataclass
class FakePublisher:
    """Records published messages, or simulates a broker outage."""

    sent: list[Outbound] = field(default_factory=list)
    unavailable: bool = False

    def publish(self, messages: Sequence[Outbound]) -> None:
        if self.unavailable:
            raise BrokerUnavailable("unavailable")
        self.sent += messages

    def depth(self, queue: str) -> int | None:
        return None

    def drop(self, queue: str) -> None: ...

    def delete_abandoned_queues(self) -> int:
        return 0

    def close(self) -> None: ...


def validate(inbound: Inbound) -> str:
    """Accept any message that looks like a JSON object."""
    if not inbound.body.startswith(b"{") or inbound.content_type != "application/json":
        raise CommandRefused("is not an object")
    return "would be accepted"


def make_manager(shop: PostgresPipeline, dead_letters: DeadLetterStore, publisher: FakePublisher) -> DeadLetterManager:
    messages = MessageRetrier(queues={"ow_orders", "ow_risk"}, validator=validate, previewer=validate)
    return DeadLetterManager(
        store=shop.store,
        dead_letters=dead_letters,
        publisher=publisher,
        send_wakeups=shop.send_wakeups,
        policy=shop.policy,
        warehouses=WAREHOUSES,
        messages=messages,
        encrypt_note=make_key_store(shop.store).encrypt_note,
    )


def find_one(manager: DeadLetterManager, text: str = "") -> DeadLetterRecord:
    """Return the single dead letter that matches the filter."""
    [dead_letter] = manager.page(parse_filter(text, now=manager.store.now()))
    return dead_letter


def dead_order(shop: PostgresPipeline, request: type = outside.AssessRisk, error: Exception | None = None) -> None:
    """Place an order and fail this request until its run becomes a dead letter."""
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    worker = shop.worker()
    shop.world.faults[request] = [error or Poison("nonsense")] * 9
    shop.wake(worker, "o1")
    drive(shop, lambda: bool(shop.store.dead_letters()))
    shop.world.faults[request] = []
