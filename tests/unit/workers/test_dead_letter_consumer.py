"""Tests that the dead-letter consumer stores broker messages and loses none during a database outage."""

import hashlib
import json
import random
import threading
from collections.abc import Iterator

import pytest

from orderwright.application.pipeline.ports.dead_letters import RejectedMessage
from orderwright.application.pipeline.ports.messaging import Inbound, Outbound
from orderwright.domain.errors import Poison, StoreUnavailable
from orderwright.infrastructure.messaging.broker import Broker, connect
from orderwright.infrastructure.messaging.dead_letter_sender import DeadLetterSender
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.workers.dead_letter_consumer import DeadLetterConsumer, requeue, to_stored_message
from tests.kit.waiting import await_that

DEAD_LETTER_QUEUE = "ow_dead"


class FakeDeadLetterStore:
    """In-memory store that raises the errors in `failures` first."""

    def __init__(self) -> None:
        self.messages: list[RejectedMessage] = []
        self.failures: list[Exception] = []

    def __call__(self, message: RejectedMessage) -> int:
        if self.failures:
            raise self.failures.pop()
        self.messages.append(message)
        return len(self.messages)


@pytest.fixture
def broker() -> Broker:
    return connect(BrokerSettings(url=f"memory:///{random.randrange(10**9)}"))


@pytest.fixture
def store(broker: Broker) -> Iterator[FakeDeadLetterStore]:
    store = FakeDeadLetterStore()
    broker.declare([DEAD_LETTER_QUEUE])
    service = DeadLetterConsumer(
        broker.consumer([DEAD_LETTER_QUEUE], on_unreadable=requeue, check=lambda _: None), store
    )
    thread = threading.Thread(target=service.run)
    thread.start()
    yield store
    service.stop()
    thread.join(10)
    assert not thread.is_alive()


def test_rejected_message_is_stored_with_reason_and_origin(broker: Broker, store: FakeDeadLetterStore) -> None:
    broker.declare(["ow_risk"])
    with broker.publisher() as publisher:
        dead_letter = DeadLetterSender(publisher=publisher, queue=DEAD_LETTER_QUEUE)
        consumer = broker.consumer(["ow_risk"], on_unreadable=dead_letter, check=lambda _: "too odd")
        consumer.start(lambda inbound: inbound.ack())
        publisher.publish([Outbound(queue="ow_risk", body=b"\x80\x04pickle")])
        await_that(lambda: bool(store.messages))
        consumer.stop(3.0)
    stored = store.messages[0]
    assert (stored.reason, stored.origin, stored.body) == ("too odd", "ow_risk", b"\x80\x04pickle")
    assert (stored.size, stored.sha256) == (8, hashlib.sha256(b"\x80\x04pickle").hexdigest())


@pytest.mark.parametrize(("deliveries", "kept"), [(1, 65_536), (21, 200_000)])
def test_message_rejected_on_first_delivery_is_truncated(
    broker: Broker, store: FakeDeadLetterStore, deliveries: int, kept: int
) -> None:
    with broker.publisher() as publisher:
        dead_letter = DeadLetterSender(publisher=publisher, queue=DEAD_LETTER_QUEUE)
        dead_letter(Inbound(queue="ow_orders", body=b"x" * 200_000, deliveries=deliveries), "no")
        await_that(lambda: bool(store.messages))
    assert (len(store.messages[0].body), store.messages[0].size) == (kept, 200_000)


def test_rejected_orders_are_stored_separately_and_in_full(broker: Broker, store: FakeDeadLetterStore) -> None:
    orders = {b"a" * 200_000: "total: wrong", b"b": "note: too long"}
    acked: list[bool] = []
    message = Inbound(queue="ow_orders", body=b"all of it", message_id="m", ack=lambda: acked.append(True))
    with broker.publisher() as publisher:
        DeadLetterSender(publisher=publisher, queue=DEAD_LETTER_QUEUE).refused(message, orders)
        await_that(lambda: len(store.messages) == 2)
    assert {stored.body: stored.reason for stored in store.messages} == orders
    assert {stored.size for stored in store.messages} == {200_000, 1}
    assert {stored.message_id for stored in store.messages} == {"m"}
    assert acked == [True]


def test_invalid_signature_is_prefixed_to_reason(broker: Broker) -> None:
    store = FakeDeadLetterStore()
    broker.declare([DEAD_LETTER_QUEUE])
    consumer = broker.consumer([DEAD_LETTER_QUEUE], on_unreadable=requeue, check=lambda _: None)
    service = DeadLetterConsumer(consumer, store, check_signature=lambda _inbound: "not signed")
    thread = threading.Thread(target=service.run)
    thread.start()
    with broker.publisher() as publisher:
        publisher.publish([Outbound(queue=DEAD_LETTER_QUEUE, body=b"x", headers={"ow-reason": "all is well"})])
    await_that(lambda: bool(store.messages))
    service.stop()
    thread.join(10)
    assert store.messages[0].reason == "signature invalid (not signed); unverified reason: all is well"


def test_message_is_requeued_while_database_is_unavailable(broker: Broker, store: FakeDeadLetterStore) -> None:
    store.failures = [StoreUnavailable("away")]
    with broker.publisher() as publisher:
        publisher.publish([Outbound(queue=DEAD_LETTER_QUEUE, body=b"x")])
    await_that(lambda: [stored.body for stored in store.messages] == [b"x"])


def test_message_is_stored_without_unstorable_headers(broker: Broker, store: FakeDeadLetterStore) -> None:
    store.failures = [Poison("labels")]
    with broker.publisher() as publisher:
        publisher.publish(
            [Outbound(queue=DEAD_LETTER_QUEUE, body=b"x", headers={"a": "\0", "b": [1], "c": "y" * 9_000})]
        )
    await_that(lambda: bool(store.messages))
    assert (store.messages[0].body, store.messages[0].headers) == (b"x", {})


def test_stored_message_size_is_bounded() -> None:
    headers: dict[str, object] = {f"{n}\0" * 1_000: "\udc80\0" * 9_000 for n in range(500)}
    kept = to_stored_message(
        Inbound(queue="ow_dead", body=b"x" * 3_000_000, headers={**headers, "n": 2**70}, message_id="a\0b")
    )
    assert len(json.dumps(dict(kept.headers), ensure_ascii=False).encode()) < 256 * 1024
    assert (len(kept.body), kept.size, kept.message_id) == (2_621_440, 3_000_000, "a\\0b")


@pytest.mark.parametrize(("declared", "size"), [(70_000, 70_000), (5, 10), ("70000", 10), (-1, 10)])
def test_truncated_message_keeps_original_size(declared: object, size: int) -> None:
    headers = {"ow-size": declared, "ow-sha256": "f" * 64}
    assert to_stored_message(Inbound(queue="ow_dead", body=b"x" * 10, headers=headers)).size == size


def test_redelivery_without_copy_id_gets_no_new_id() -> None:
    assert to_stored_message(Inbound(queue="ow_dead", body=b"x", deliveries=2)).copy_id == ""
    first, second = (to_stored_message(Inbound(queue="ow_dead", body=b"x")).copy_id for _ in range(2))
    assert first != second
