"""Fixtures: a dead-letter manager on PostgreSQL with a fake broker publisher."""

import hashlib
import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

import pytest

from orderwright.application.dead_letters import DeadLetterManager
from orderwright.application.dead_letters.action_types import Operator
from orderwright.application.dead_letters.filters import parse_filter
from orderwright.application.dead_letters.message_actions import MessageRetrier
from orderwright.application.ports.dead_letters import DeadLetterRecord, DeadLetterStore, RejectedMessage
from orderwright.application.ports.messaging import Inbound, Outbound
from orderwright.domain.errors import BrokerUnavailable, CommandRefused
from tests.kit.postgres.stores import make_dead_letter_store, make_key_store
from tests.kit.shop.shop import WAREHOUSES, PostgresShop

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


@pytest.fixture
def publisher() -> FakePublisher:
    return FakePublisher()


@pytest.fixture
def dead_letters(shop: PostgresShop) -> DeadLetterStore:
    return make_dead_letter_store(shop.store)


@pytest.fixture
def manager(shop: PostgresShop, dead_letters: DeadLetterStore, publisher: FakePublisher) -> DeadLetterManager:
    return make_manager(shop, dead_letters, publisher)


def make_manager(shop: PostgresShop, dead_letters: DeadLetterStore, publisher: FakePublisher) -> DeadLetterManager:
    messages = MessageRetrier(queues={"ow_orders", "ow_risk"}, validator=validate)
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


@pytest.fixture
def store_message(dead_letters: DeadLetterStore) -> Callable[..., int]:
    """Return a function that stores a message as a dead letter and returns its ID."""

    def store_message(body: bytes = b'{"a":1}', **changes: object) -> int:
        values: dict[str, object] = {
            "reason": "no JSON",
            "origin": "ow_orders",
            "body": body,
            "size": len(body),
            "sha256": hashlib.sha256(body).hexdigest(),
            "message_id": f"m{random.randrange(10**12)}",
            "headers": {"content-type": "application/json"},
            **changes,
        }
        return dead_letters.add(RejectedMessage(**values))  # type: ignore[arg-type]

    return store_message


def find_one(manager: DeadLetterManager, text: str = "") -> DeadLetterRecord:
    """Return the single dead letter that matches the filter."""
    [dead_letter] = manager.page(parse_filter(text, now=manager.store.now()))
    return dead_letter
