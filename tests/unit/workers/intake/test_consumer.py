"""Test order submission through the broker: idempotency, replies, dead letters and outages."""

import json
import random
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import timedelta
from math import inf
from queue import Queue
from typing import Any
from unittest.mock import patch

import pytest

from orderwright.application.pipeline.intake.outcomes import Accepted, AlreadyKnown, Outcome, Refused
from orderwright.application.pipeline.intake.reply_codec import decode_outcome, encode_outcome
from orderwright.application.pipeline.ports.messaging import Inbound, Outbound
from orderwright.application.pipeline.submission import OrderSubmission, Refusal
from orderwright.domain.errors import BrokerUnavailable, OutcomeUnknown, StoreUnavailable
from orderwright.entrypoints.client import order_producer
from orderwright.entrypoints.client.order_producer import BrokerTransport, DatabaseTransport, OrderProducer
from orderwright.infrastructure.messaging.broker import Broker, connect
from orderwright.infrastructure.messaging.memory_connection import QueueRegistry
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.workers.intake import consumer
from orderwright.workers.intake.consumer import INTAKE_QUEUE, IntakeConsumer, parse_message
from orderwright.workers.intake.replies import ReplySender
from tests.kit.corpus import document, encoded
from tests.kit.intake_fakes import FakeDeadLetters, FaultyStore, fail_once, new_intake
from tests.kit.waiting import await_that

DEADLINE_S = 10.0
REPLY_QUEUE = "ow_reply_test"


class IntakeHarness:
    """An intake consumer connected to an in-memory broker."""

    def __init__(self, store: FaultyStore) -> None:
        self.broker: Broker = connect(BrokerSettings(url=f"memory:///{random.randrange(10**9)}"))
        self.store = store
        self.publisher = self.broker.publisher()
        self.publisher.declare([INTAKE_QUEUE, REPLY_QUEUE])
        self.dead_letter_sink = FakeDeadLetters()
        consumer = self.broker.consumer([INTAKE_QUEUE], on_unreadable=self.refuse, prefetch=100)
        self.worker = IntakeConsumer(
            consumer, new_intake(store), ReplySender(self.broker.publisher()), self.dead_letter_sink
        )

    def refuse(self, inbound: Inbound, reason: str) -> None:
        self.worker.reject(inbound, reason)

    @property
    def dead_letters(self) -> list[tuple[bytes, str]]:
        return self.dead_letter_sink.dead_letters

    def send(self, body: bytes, **properties: Any) -> None:
        self.publisher.publish([Outbound(queue=INTAKE_QUEUE, body=body, **properties)])

    def replies(self, count: int) -> list[Inbound]:
        received: list[Inbound] = []
        consumer = self.broker.consumer([REPLY_QUEUE], on_unreadable=lambda inbound, _: inbound.ack())
        consumer.start(lambda inbound: (received.append(inbound), inbound.ack())[0])  # type: ignore[func-returns-value]
        await_that(lambda: len(received) >= count)
        consumer.stop(3.0)
        return received

    @contextmanager
    def open(self) -> Iterator["IntakeHarness"]:
        results: list[bool] = []
        thread = threading.Thread(target=lambda: results.append(self.worker.run()))
        thread.start()
        try:
            yield self
        finally:
            self.worker.stop()
            thread.join(DEADLINE_S)
            self.publisher.close()
        assert results == [True]

    def queues(self) -> dict[str, Any]:
        return QueueRegistry.named(self.broker.settings.url.removeprefix("memory:///")).queues

    def is_empty(self) -> bool:
        return self.publisher.depth(INTAKE_QUEUE) == 0


@pytest.fixture(autouse=True)
def _short_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise each test would wait half a second until the consumer notices that it must stop."""
    monkeypatch.setattr(consumer, "POLL_INTERVAL_S", 0.02)
    monkeypatch.setattr(consumer, "PAUSE_S", 0.02)


@pytest.fixture
def harness() -> Iterator[IntakeHarness]:
    with IntakeHarness(FaultyStore()).open() as harness:
        yield harness


def line(order_id: str, **changes: object) -> bytes:
    return encoded(document(order_id=order_id, **changes))


def test_queued_order_is_accepted_and_gets_a_reply(harness: IntakeHarness) -> None:
    harness.send(line("A"), reply_to=REPLY_QUEUE, correlation_id="7")
    (reply,) = harness.replies(1)
    assert json.loads(reply.body) == {"order_id": "A", "status": "accepted", "errors": []}
    assert reply.content_type == "application/json"
    assert reply.correlation_id == "7"
    assert harness.store.orders() == ["A"]


def test_reply_has_one_line_per_order(harness: IntakeHarness) -> None:
    harness.send(b"\n".join([line("A"), line("B", total=1), line("A"), b"{"]), reply_to=REPLY_QUEUE)
    (reply,) = harness.replies(1)
    assert reply.content_type == "application/x-ndjson"
    outcomes = [json.loads(row) for row in reply.body.splitlines()]
    assert [(outcome["order_id"], outcome["status"]) for outcome in outcomes] == [
        ("A", "accepted"),
        ("B", "refused"),
        ("A", "already_known"),
        (None, "refused"),
    ]
    assert outcomes[1]["errors"][0]["field"] == "total"
    assert harness.store.orders() == ["A"]
    assert harness.dead_letters == []


def test_pretty_printed_order_is_accepted(harness: IntakeHarness) -> None:
    harness.send(json.dumps(document(), indent=2).encode(), reply_to=REPLY_QUEUE)
    assert decode_outcome(harness.replies(1)[0].body) == Accepted(order_id="SHOP-1")


def test_rejection_without_a_reply_queue_is_dead_lettered(harness: IntakeHarness) -> None:
    for body in (b"{", line("A", total=1), b"[]", b"\n".join([line("X")] * 101), line("A", note="x\x1b")):
        harness.send(body)
    await_that(lambda: len(harness.dead_letters) == 5)
    assert harness.store.orders() == []
    assert any("more than 100 orders" in reason for _, reason in harness.dead_letters)


@pytest.mark.parametrize("reply_to", ["gone", "ow_risk"])
def test_only_a_rejection_that_reached_no_queue_is_dead_lettered(harness: IntakeHarness, reply_to: str) -> None:
    harness.send(line("A", total=1), reply_to=REPLY_QUEUE)
    harness.send(line("B"), reply_to=reply_to)
    harness.send(line("C", total=1), reply_to=reply_to)
    await_that(lambda: bool(harness.dead_letters))
    assert [body for body, _ in harness.dead_letters] == [line("C", total=1)]


def test_only_rejected_orders_of_a_message_are_dead_lettered(harness: IntakeHarness) -> None:
    wrong, with_card = line("B", total=1), line("C", note="4111 1111 1111 1111")
    harness.send(b"\n".join([line("A"), wrong, b"{", with_card, line("D"), wrong, with_card[:-1]]))
    await_that(lambda: len(harness.dead_letters) == 4 and harness.is_empty())
    assert harness.store.orders() == ["A", "D"]
    assert [body for body, _ in harness.dead_letters[:2]] == [wrong, b"{"]
    assert not any(b"4111" in body for body, _ in harness.dead_letters)
    reasons = [reason for _, reason in harness.dead_letters]
    assert [reason.partition(":")[0] for reason in reasons] == ["total", "order", "note", "order"]


@pytest.mark.parametrize("number", ["4111 1111 1111 1111", "\uff14" + "\uff11" * 15])
def test_card_data_is_masked_in_dead_letters(harness: IntakeHarness, number: str) -> None:
    harness.send(line("A", note=number))
    await_that(lambda: len(harness.dead_letters) == 1 and harness.is_empty())
    ((body, reason),) = harness.dead_letters
    assert b'"order_id": "A"' in body
    assert "card data" in reason
    assert not any(char.isnumeric() for char in body.decode())


def test_unreadable_message_is_dead_lettered_despite_a_reply(harness: IntakeHarness) -> None:
    harness.send(b"{", reply_to=REPLY_QUEUE)
    assert isinstance(decode_outcome(harness.replies(1)[0].body), Refused)
    await_that(lambda: len(harness.dead_letters) == 1)


@pytest.mark.parametrize("body", [b"", b" " * 300_000])
def test_blank_message_gets_a_rejection_reply(harness: IntakeHarness, body: bytes) -> None:
    harness.send(body, reply_to=REPLY_QUEUE, correlation_id="7")
    (reply,) = harness.replies(1)
    outcome = decode_outcome(reply.body)
    assert isinstance(outcome, Refused)
    assert "bytes" in outcome.errors[0].reason or "empty" in outcome.errors[0].reason
    await_that(lambda: [stored for stored, _ in harness.dead_letters] == [body])


@pytest.mark.parametrize(
    "reply_to", ["ow_risk", "ow_dead", "ow_reply_nobody", "ow_reply_NOBODY", "shop.nobody", "x" * 255]
)
def test_reply_never_creates_a_queue_or_uses_a_pipeline_queue(harness: IntakeHarness, reply_to: str) -> None:
    harness.send(line("A"), reply_to=reply_to)
    harness.send(line("B"), reply_to=REPLY_QUEUE)
    harness.replies(1)
    assert sorted(harness.store.orders()) == ["A", "B"]
    await_that(harness.is_empty)
    assert reply_to not in harness.queues()


@pytest.mark.parametrize("reply_to", ["ow_reply_X", "Shop.Answers", "amq.gen-JzTY20BRgKO", "antworten für uns"])
def test_reply_goes_to_a_custom_queue(harness: IntakeHarness, reply_to: str) -> None:
    harness.queues()[reply_to] = Queue()
    harness.send(line("A"), reply_to=reply_to)
    await_that(lambda: harness.queues()[reply_to].qsize() == 1)


def test_database_outage_delays_orders_without_loss() -> None:
    store = FaultyStore()
    store.before = fail_once(StoreUnavailable("restarting"))
    with IntakeHarness(store).open() as harness:
        harness.send(line("A"))
        await_that(lambda: store.orders() == ["A"])
        await_that(harness.is_empty)


def test_orders_stay_queued_after_shutdown_during_a_database_outage() -> None:
    store = FaultyStore()

    def unavailable(_: object) -> None:
        raise StoreUnavailable("away")

    store.before = unavailable
    harness = IntakeHarness(store)
    with harness.open():
        harness.send(line("A"))
        await_that(lambda: store.appends > 0)
    assert store.orders() == []
    assert harness.broker.publisher().depth(INTAKE_QUEUE) == 1


def test_message_is_redelivered_when_dead_lettering_fails(harness: IntakeHarness) -> None:
    harness.dead_letter_sink.before = fail_once(BrokerUnavailable("away"))
    harness.send(b"{")
    await_that(lambda: len(harness.dead_letters) == 1)


class FlakyPublisher:
    """A reply publisher that fails a given number of times."""

    def __init__(self, failures: float = 0) -> None:
        self.failures = failures
        self.sent: list[Outbound] = []
        self.unblock = threading.Event()
        self.unblock.set()

    def reply(self, messages: Sequence[Outbound]) -> Sequence[Outbound]:
        assert self.unblock.wait(DEADLINE_S)
        if self.failures > 0:
            self.failures -= 1
            raise BrokerUnavailable("no")
        self.sent += messages
        return []


REQUEST = Inbound(queue=INTAKE_QUEUE, body=b"", reply_to=REPLY_QUEUE, correlation_id="7")


def test_unsendable_replies_are_dropped() -> None:
    replies = ReplySender(FlakyPublisher(failures=inf))  # type: ignore[arg-type]
    replies.start()
    done: list[bool] = []
    for _ in range(20_000):
        replies.reply(REQUEST, [Accepted(order_id="A")], lambda *, is_delivered: done.append(is_delivered))
    assert replies.stop(DEADLINE_S)
    assert (replies.dropped, done) == (20_000, [False] * 20_000)


def test_message_is_acknowledged_only_after_its_reply() -> None:
    publisher, done = FlakyPublisher(failures=2), list[bool]()
    publisher.unblock.clear()
    replies = ReplySender(publisher)  # type: ignore[arg-type]
    replies.start()
    replies.reply(REQUEST, [Accepted(order_id="A")], lambda *, is_delivered: done.append(is_delivered))
    assert done == []
    publisher.unblock.set()
    await_that(lambda: done == [True])
    assert [answer.correlation_id for answer in publisher.sent] == ["7"]
    assert replies.stop(DEADLINE_S)
    assert replies.dropped == 0


def test_orders_are_republished_during_a_long_database_outage(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the broker would count the redeliveries and treat them as poison messages."""
    monkeypatch.setattr(consumer, "MAX_HOLD_S", 0.3)
    store = FaultyStore()
    harness = IntakeHarness(store)

    def unavailable(_: object) -> None:
        if len(harness.dead_letter_sink.republished) < 3:
            raise StoreUnavailable("away")

    store.before = unavailable
    with harness.open():
        harness.send(line("A"))
        await_that(lambda: store.orders() == ["A"])
        await_that(harness.is_empty)
    assert [inbound.body for inbound in harness.dead_letter_sink.republished] == [line("A")] * 3
    assert harness.dead_letters == []


@pytest.mark.parametrize(
    "outcome", [Accepted(order_id="A"), AlreadyKnown(order_id="A"), Refused(order_id=None, errors=())], ids=repr
)
def test_outcome_survives_a_round_trip(outcome: Outcome) -> None:
    assert decode_outcome(encode_outcome(outcome)) == outcome


def test_a_message_that_is_too_large_is_not_parsed() -> None:
    parsed = parse_message(Inbound(queue=INTAKE_QUEUE, body=line("A") + b" " * 3_000_000))
    assert parsed.is_unreadable()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@pytest.mark.parametrize("form", ["[{}, {}, {}]", "[{}\n,{}\n,{}\n]", "[\n{},\n{},\n{}\n]\n", "{}\n{}\n{}"])
@pytest.mark.parametrize("indent", [None, 2])
def test_arrays_json_lines_and_concatenated_json_are_parsed(encoding: str, form: str, indent: int | None) -> None:
    text = form.format(*(json.dumps(document(order_id=f"A{number}"), indent=indent) for number in range(3)))
    parsed = parse_message(Inbound(queue=INTAKE_QUEUE, body=text.encode(encoding)))
    assert [order.order_id for order in parsed.orders()] == ["A0", "A1", "A2"]


@pytest.mark.parametrize("body", [b"[]", b"[" * 100_000, b"PK\x03\x04", b"7", b"\x00\xff\xfe"])
def test_message_without_orders_gives_one_rejection(body: bytes) -> None:
    parsed = parse_message(Inbound(queue=INTAKE_QUEUE, body=body))
    assert [type(part) for part in parsed.parts] == [Refusal]
    assert parsed.documents == [body]


# --- the producer ---


@pytest.fixture
def producer(harness: IntakeHarness) -> Iterator[OrderProducer]:
    harness.publisher.declare(["ow_reply_producer"])
    replies = harness.broker.consumer(["ow_reply_producer"], on_unreadable=lambda inbound, _: inbound.ack())
    with OrderProducer(BrokerTransport(harness.broker.publisher(), replies, "ow_reply_producer")) as producer:
        yield producer


def queues(store: FaultyStore) -> dict[bool, list[str]]:
    """Claim the first jobs, and return their orders by whether they are checkouts."""
    holder = store.register("worker", timedelta(hours=1))
    return {
        queue.is_checkout: sorted(job.key.order_id for job in store.claim_next(queue, 9, holder))
        for queue in store.due_queues()
    }


def test_only_a_message_with_one_order_is_a_checkout() -> None:
    harness = IntakeHarness(FaultyStore())
    harness.send(line("A"))
    harness.send(line("B") + b"\n" + line("C"))
    harness.send(line("D") + b"\n{}")
    harness.send(line("E"), headers={"ow-batch": "true"})
    harness.send(line("F"))
    with harness.open():
        await_that(lambda: len(harness.store.orders()) == 6)
    assert queues(harness.store) == {True: ["A", "F"], False: ["B", "C", "D", "E"]}


def test_only_a_producers_submit_is_a_checkout(harness: IntakeHarness, producer: OrderProducer) -> None:
    direct = OrderProducer(DatabaseTransport(new_intake(harness.store), lambda: None))
    for name, sender in {"broker": producer, "database": direct}.items():
        sender.submit(document(order_id=f"{name}-1"))
        sender.submit_many([document(order_id=f"{name}-2")])
    assert queues(harness.store) == {True: ["broker-1", "database-1"], False: ["broker-2", "database-2"]}


def test_a_producer_gets_the_order_id_through_the_broker(harness: IntakeHarness, producer: OrderProducer) -> None:
    assert producer.submit(document(order_id="A")) == "A"
    assert producer.submit(line("A")) == "A"
    assert harness.store.orders() == ["A"]


def test_a_producer_submits_many(harness: IntakeHarness, producer: OrderProducer) -> None:
    orders = [document(order_id=f"A{number}") for number in range(250)]
    outcomes = producer.submit_many([*orders, document(total=1), orders[0]])
    assert [type(outcome) for outcome in outcomes] == [Accepted] * 250 + [Refused, AlreadyKnown]
    assert len(harness.store.orders()) == 250


def test_producer_validates_before_publishing(harness: IntakeHarness, producer: OrderProducer) -> None:
    with pytest.raises(Refusal, match="total"):
        producer.submit(document(total=1))
    with pytest.raises(Refusal, match="JSON"):
        producer.submit("{")
    assert harness.store.appends == 0


def test_producer_raises_for_a_conflicting_duplicate(producer: OrderProducer) -> None:
    producer.submit(document())
    with pytest.raises(Refusal, match="different content"):
        producer.submit(document(note="other"))


def test_producer_deletes_its_reply_queue(harness: IntakeHarness) -> None:
    reply_to = "ow_reply_tmp_1"
    harness.publisher.declare([reply_to])
    replies = harness.broker.consumer([reply_to], on_unreadable=lambda inbound, _: inbound.ack())
    with OrderProducer(BrokerTransport(harness.broker.publisher(), replies, reply_to)) as producer:
        producer.submit(document())
        assert harness.publisher.depth(reply_to) == 0
    assert harness.publisher.depth(reply_to) is None


def test_producer_timeout_says_that_retrying_is_safe() -> None:
    broker = connect(BrokerSettings(url=f"memory:///{random.randrange(10**9)}"))
    replies = broker.consumer([REPLY_QUEUE], on_unreadable=lambda inbound, _: inbound.ack())
    with (
        OrderProducer(BrokerTransport(broker.publisher(), replies, REPLY_QUEUE, timeout_s=0.05)) as producer,
        pytest.raises(OutcomeUnknown, match="safe to submit the order again"),
    ):
        producer.submit(document())


def test_database_transport_retries_until_its_timeout() -> None:
    closed: list[bool] = []
    store = FaultyStore()
    store.before = fail_once(StoreUnavailable("restarting"))
    with OrderProducer(DatabaseTransport(new_intake(store), lambda: closed.append(True))) as producer:
        assert producer.submit(document()) == "SHOP-1"
    assert closed == [True]

    class UnavailableIntake:
        def accept(self, batch: Sequence[OrderSubmission], *, is_checkout: bool) -> Sequence[Outcome]:
            raise StoreUnavailable("away")

    with pytest.raises(StoreUnavailable):
        OrderProducer(DatabaseTransport(UnavailableIntake(), lambda: None, timeout_s=0.0)).submit(document())


def test_an_order_for_the_database_is_parsed_once() -> None:
    producer = OrderProducer(DatabaseTransport(new_intake(FaultyStore()), lambda: None))
    with patch.object(order_producer, "parse_order", wraps=order_producer.parse_order) as parse:
        outcomes = producer.submit_many([document(), b"{}", document(order_id="SHOP-2")])
    assert [type(outcome) for outcome in outcomes] == [Accepted, Refused, Accepted]
    assert parse.call_count == 3


def test_a_custom_transport_receives_plain_bytes() -> None:
    received: list[bytes] = []

    class RecordingTransport(DatabaseTransport):
        def submit(self, documents: Sequence[bytes], *, is_checkout: bool) -> Sequence[Outcome]:
            received.extend(documents)
            return super().submit(documents, is_checkout=is_checkout)

    assert OrderProducer(RecordingTransport(new_intake(FaultyStore()), lambda: None)).submit(document()) == "SHOP-1"
    assert [type(item) for item in received] == [bytes]


def test_batch_size_is_limited_in_bytes() -> None:
    broker = connect(BrokerSettings(url="memory://"))
    consumer = broker.consumer([INTAKE_QUEUE], on_unreadable=FakeDeadLetters())
    worker = IntakeConsumer(consumer, new_intake(FaultyStore()), ReplySender(broker.publisher()), FakeDeadLetters())
    for _ in range(5):
        worker._inbox.put(Inbound(queue=INTAKE_QUEUE, body=b" " * 1_500_000))
    assert [len(worker._next_batch()) for _ in range(3)] == [3, 2, 0]
