"""Fixtures: a dead-letter manager on PostgreSQL with a fake broker publisher."""

import hashlib
import random
from collections.abc import Callable

import pytest

from orderwright.application.pipeline.dead_letters import DeadLetterManager
from orderwright.application.pipeline.ports.dead_letters import DeadLetterStore, RejectedMessage
from tests.integration.application.pipeline.dead_letters.manager import FakePublisher, make_manager
from tests.kit.postgres.stores import make_dead_letter_store
from tests.kit.shop.pipeline import PostgresPipeline


@pytest.fixture
def publisher() -> FakePublisher:
    return FakePublisher()


@pytest.fixture
def dead_letters(shop: PostgresPipeline) -> DeadLetterStore:
    return make_dead_letter_store(shop.store)


@pytest.fixture
def manager(shop: PostgresPipeline, dead_letters: DeadLetterStore, publisher: FakePublisher) -> DeadLetterManager:
    return make_manager(shop, dead_letters, publisher)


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
