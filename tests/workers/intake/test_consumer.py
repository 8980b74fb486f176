"""Orders through the broker: accepted once, answered if somebody asks, and never lost between the two."""

import json
import random
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from math import inf
from queue import Queue
from typing import Any

import pytest

from orderwright.application.intake.accept import Accepted, AlreadyKnown, Outcome, Refused
from orderwright.application.intake.outcomes import decode_outcome, encode_outcome
from orderwright.application.ports.messaging import Inbound, Outbound
from orderwright.application.submission import OrderSubmission, Refusal
from orderwright.domain.errors import BrokerUnavailable, OutcomeUnknown, StoreUnavailable
from orderwright.entrypoints.client.order_producer import OrderProducer
from orderwright.entrypoints.client.transports import BrokerTransport, DatabaseTransport
from orderwright.infrastructure.messaging.broker import Broker, connect
from orderwright.infrastructure.messaging.memory_connection import QueueRegistry
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.workers.intake import consumer
from orderwright.workers.intake.consumer import INTAKE_QUEUE, IntakeConsumer, open_message
from orderwright.workers.intake.replies import Replies
from tests.application.intake.world import FaultyStore, Graveyard, new_intake, once
from tests.corpus import document, encoded
from tests.waiting import await_that

DEADLINE_S = 10.0
ANSWERS = "ow_reply_test"


class Hall:
    """A broker in memory with the intake behind it."""

    def __init__(self, store: FaultyStore) -> None:
        self.broker: Broker = connect(BrokerSettings(url=f"memory:///{random.randrange(10**9)}"))
        self.store = store
        self.publisher = self.broker.publisher()
        self.publisher.declare([INTAKE_QUEUE, ANSWERS])
        self.graveyard = Graveyard()
        consumer = self.broker.consumer([INTAKE_QUEUE], on_unreadable=self.refuse, prefetch=100)
        self.role = IntakeConsumer(consumer, new_intake(store), Replies(self.broker.publisher()), self.graveyard)

    def refuse(self, inbound: Inbound, reason: str) -> None:
        self.role.refuse(inbound, reason)

    @property
    def buried(self) -> list[tuple[bytes, str]]:
        return self.graveyard.letters

    def send(self, body: bytes, **labels: Any) -> None:
        self.publisher.publish([Outbound(queue=INTAKE_QUEUE, body=body, **labels)])

    def answers(self, count: int) -> list[Inbound]:
        heard: list[Inbound] = []
        consumer = self.broker.consumer([ANSWERS], on_unreadable=lambda inbound, _: inbound.settle())
        consumer.start(lambda inbound: (heard.append(inbound), inbound.settle())[0])  # type: ignore[func-returns-value]
        await_that(lambda: len(heard) >= count)
        consumer.stop(3.0)
        return heard

    @contextmanager
    def open(self) -> Iterator["Hall"]:
        ends: list[bool] = []
        thread = threading.Thread(target=lambda: ends.append(self.role.run()))
        thread.start()
        try:
            yield self
        finally:
            self.role.stop()
            thread.join(DEADLINE_S)
            self.publisher.close()
        assert ends == [True]

    def queues(self) -> dict[str, Any]:
        return QueueRegistry.named(self.broker.settings.url.removeprefix("memory:///")).queues

    def is_empty(self) -> bool:
        return self.publisher.depth(INTAKE_QUEUE) == 0


@pytest.fixture
def hall() -> Iterator[Hall]:
    with Hall(FaultyStore()).open() as hall:
        yield hall


def line(order_id: str, **changes: object) -> bytes:
    return encoded(document(order_id=order_id, **changes))


def test_an_order_from_the_queue_is_accepted_and_answered(hall: Hall) -> None:
    hall.send(line("A"), reply_to=ANSWERS, correlation_id="7")
    (answer,) = hall.answers(1)
    assert json.loads(answer.body) == {"order_id": "A", "status": "accepted", "errors": []}
    assert answer.correlation_id == "7"
    assert hall.store.orders() == ["A"]


def test_many_orders_in_one_message_are_answered_line_by_line(hall: Hall) -> None:
    hall.send(b"\n".join([line("A"), line("B", total=1), line("A"), b"{"]), reply_to=ANSWERS)
    (answer,) = hall.answers(1)
    outcomes = [json.loads(row) for row in answer.body.splitlines()]
    assert [(one["order_id"], one["status"]) for one in outcomes] == [
        ("A", "accepted"),
        ("B", "refused"),
        ("A", "already_known"),
        (None, "refused"),
    ]
    assert outcomes[1]["errors"][0]["field"] == "total"
    assert hall.store.orders() == ["A"]
    assert hall.buried == []


def test_an_order_written_over_many_lines_is_one_order(hall: Hall) -> None:
    hall.send(json.dumps(document(), indent=2).encode(), reply_to=ANSWERS)
    assert decode_outcome(hall.answers(1)[0].body) == Accepted(order_id="SHOP-1")


def test_what_nobody_would_hear_of_becomes_a_dead_letter(hall: Hall) -> None:
    for body in (b"{", line("A", total=1), b"[]", b"\n".join([line("X")] * 101), line("A", note="x\0")):
        hall.send(body)
    await_that(lambda: len(hall.buried) == 5)
    assert hall.store.orders() == []
    assert any("more than 100 orders" in reason for _, reason in hall.buried)


def test_of_a_message_only_the_refused_orders_are_dead_letters(hall: Hall) -> None:
    wrong, with_card = line("B", total=1), line("C", note="4111 1111 1111 1111")
    hall.send(b"\n".join([line("A"), wrong, b"{", with_card, line("D"), wrong, with_card[:-1]]))
    await_that(lambda: len(hall.buried) == 4 and hall.is_empty())
    assert hall.store.orders() == ["A", "D"]
    assert [body for body, _ in hall.buried[:2]] == [wrong, b"{"]
    assert not any(b"4111" in body for body, _ in hall.buried)
    reasons = [reason for _, reason in hall.buried]
    assert [reason.partition(":")[0] for reason in reasons] == ["total", "order", "note", "order"]


@pytest.mark.parametrize("number", ["4111 1111 1111 1111", "\uff14" + "\uff11" * 15])
def test_card_data_is_kept_in_no_dead_letter(hall: Hall, number: str) -> None:
    hall.send(line("A", note=number))
    await_that(lambda: len(hall.buried) == 1 and hall.is_empty())
    ((body, reason),) = hall.buried
    assert b'"order_id": "A"' in body
    assert "card data" in reason
    assert not any(sign.isnumeric() for sign in body.decode())


def test_what_cannot_be_read_is_a_dead_letter_even_if_it_is_answered(hall: Hall) -> None:
    hall.send(b"{", reply_to=ANSWERS)
    assert isinstance(decode_outcome(hall.answers(1)[0].body), Refused)
    await_that(lambda: len(hall.buried) == 1)


@pytest.mark.parametrize("body", [b"", b" " * 300_000])
def test_who_sends_what_nobody_looks_into_hears_of_it(hall: Hall, body: bytes) -> None:
    hall.send(body, reply_to=ANSWERS, correlation_id="7")
    (answer,) = hall.answers(1)
    outcome = decode_outcome(answer.body)
    assert isinstance(outcome, Refused)
    assert "bytes" in outcome.errors[0].reason or "empty" in outcome.errors[0].reason
    await_that(lambda: [kept for kept, _ in hall.buried] == [body])


@pytest.mark.parametrize(
    "reply_to", ["ow_risk", "ow_dead", "ow_reply_nobody", "ow_reply_NOBODY", "shop.nobody", "x" * 255]
)
def test_an_answer_makes_no_queue_and_goes_into_none_of_the_pipelines(hall: Hall, reply_to: str) -> None:
    hall.send(line("A"), reply_to=reply_to)
    hall.send(line("B"), reply_to=ANSWERS)
    hall.answers(1)
    assert sorted(hall.store.orders()) == ["A", "B"]
    await_that(hall.is_empty)
    assert reply_to not in hall.queues()


@pytest.mark.parametrize("reply_to", ["ow_reply_X", "Shop.Answers", "amq.gen-JzTY20BRgKO", "antworten für uns"])
def test_whoever_names_a_queue_of_their_own_is_answered_there(hall: Hall, reply_to: str) -> None:
    hall.queues()[reply_to] = Queue()
    hall.send(line("A"), reply_to=reply_to)
    await_that(lambda: hall.queues()[reply_to].qsize() == 1)


def test_a_database_that_is_away_delays_orders_and_loses_none() -> None:
    store = FaultyStore()
    store.before = once(StoreUnavailable("restarting"))
    with Hall(store).open() as hall:
        hall.send(line("A"))
        await_that(lambda: store.orders() == ["A"])
        await_that(hall.is_empty)


def test_orders_stay_in_the_queue_when_the_role_stops_while_the_database_is_away() -> None:
    store = FaultyStore()

    def away(_: object) -> None:
        raise StoreUnavailable("away")

    store.before = away
    hall = Hall(store)
    with hall.open():
        hall.send(line("A"))
        await_that(lambda: store.appends > 0)
    assert store.orders() == []
    assert hall.broker.publisher().depth(INTAKE_QUEUE) == 1


def test_a_dead_letter_that_cannot_be_kept_comes_again(hall: Hall) -> None:
    hall.graveyard.before = once(BrokerUnavailable("away"))
    hall.send(b"{")
    await_that(lambda: len(hall.buried) == 1)


class Mouth:
    """A publisher of answers that fails as often as it is told."""

    def __init__(self, failures: float = 0) -> None:
        self.failures = failures
        self.said: list[Outbound] = []
        self.may_speak = threading.Event()
        self.may_speak.set()

    def answer(self, messages: Sequence[Outbound]) -> Sequence[Outbound]:
        assert self.may_speak.wait(DEADLINE_S)
        if self.failures > 0:
            self.failures -= 1
            raise BrokerUnavailable("no")
        self.said += messages
        return []


def asking(label: str = "", done: list[str] | None = None) -> Inbound:
    settled = [] if done is None else done
    return Inbound(
        queue=INTAKE_QUEUE,
        body=b"",
        reply_to=ANSWERS,
        correlation_id=label,
        settle=lambda: settled.append(label),
    )


def test_answers_that_cannot_be_sent_hold_up_nobody_for_ever() -> None:
    replies = Replies(Mouth(failures=inf))  # type: ignore[arg-type]
    replies.start()
    done: list[str] = []
    for _ in range(20_000):
        replies.answer(asking(done=done), [Accepted(order_id="A")])
    assert replies.stop(DEADLINE_S)
    assert (replies.dropped, len(done)) == (20_000, 20_000)


def test_a_message_is_kept_until_its_answer_is_on_its_way() -> None:
    mouth, done = Mouth(failures=2), list[str]()
    mouth.may_speak.clear()
    replies = Replies(mouth)  # type: ignore[arg-type]
    replies.start()
    replies.answer(asking("7", done), [Accepted(order_id="A")])
    assert done == []
    mouth.may_speak.set()
    await_that(lambda: done == ["7"])
    assert [answer.correlation_id for answer in mouth.said] == ["7"]
    assert replies.stop(DEADLINE_S)
    assert replies.dropped == 0


def test_orders_that_waited_long_for_the_database_are_put_back_as_new_ones(monkeypatch: pytest.MonkeyPatch) -> None:
    """A broker counts the hours that we held them, and would have them taken for killers."""
    monkeypatch.setattr(consumer, "HELD_S", 0.3)
    store = FaultyStore()
    hall = Hall(store)

    def away(_: object) -> None:
        if len(hall.graveyard.renewed) < 3:
            raise StoreUnavailable("away")

    store.before = away
    with hall.open():
        hall.send(line("A"))
        await_that(lambda: store.orders() == ["A"])
        await_that(hall.is_empty)
    assert [inbound.body for inbound in hall.graveyard.renewed] == [line("A")] * 3
    assert hall.buried == []


@pytest.mark.parametrize(
    "outcome", [Accepted(order_id="A"), AlreadyKnown(order_id="A"), Refused(order_id=None, errors=())], ids=repr
)
def test_an_outcome_travels_and_comes_back(outcome: Outcome) -> None:
    assert decode_outcome(encode_outcome(outcome)) == outcome


def test_a_message_that_is_too_large_is_not_parsed() -> None:
    opened = open_message(Inbound(queue=INTAKE_QUEUE, body=line("A") + b" " * 3_000_000))
    assert opened.is_unreadable()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@pytest.mark.parametrize("form", ["[{}, {}, {}]", "[{}\n,{}\n,{}\n]", "[\n{},\n{},\n{}\n]\n", "{}\n{}\n{}"])
@pytest.mark.parametrize("indent", [None, 2])
def test_a_message_may_hold_orders_in_every_form(encoding: str, form: str, indent: int | None) -> None:
    text = form.format(*(json.dumps(document(order_id=f"A{number}"), indent=indent) for number in range(3)))
    opened = open_message(Inbound(queue=INTAKE_QUEUE, body=text.encode(encoding)))
    assert [order.order_id for order in opened.orders()] == ["A0", "A1", "A2"]


@pytest.mark.parametrize("body", [b"[]", b"[" * 100_000, b"PK\x03\x04", b"7", b"\x00\xff\xfe"])
def test_a_message_without_any_order_is_one_part_that_is_refused(body: bytes) -> None:
    opened = open_message(Inbound(queue=INTAKE_QUEUE, body=body))
    assert [type(part) for part in opened.parts] == [Refusal]
    assert opened.documents == [body]


# --- the producer ---


@pytest.fixture
def producer(hall: Hall) -> Iterator[OrderProducer]:
    hall.publisher.declare(["ow_reply_producer"])
    answers = hall.broker.consumer(["ow_reply_producer"], on_unreadable=lambda inbound, _: inbound.settle())
    with OrderProducer(BrokerTransport(hall.broker.publisher(), answers, "ow_reply_producer")) as producer:
        yield producer


def test_a_producer_gets_the_order_id_through_the_broker(hall: Hall, producer: OrderProducer) -> None:
    assert producer.submit(document(order_id="A")) == "A"
    assert producer.submit(line("A")) == "A"
    assert hall.store.orders() == ["A"]


def test_a_producer_submits_many(hall: Hall, producer: OrderProducer) -> None:
    orders = [document(order_id=f"A{number}") for number in range(250)]
    outcomes = list(producer.submit_many([*orders, document(total=1), orders[0]]))
    assert [type(outcome) for outcome in outcomes] == [Accepted] * 250 + [Refused, AlreadyKnown]
    assert len(hall.store.orders()) == 250


def test_a_refused_order_is_refused_before_it_travels(hall: Hall, producer: OrderProducer) -> None:
    with pytest.raises(Refusal, match="total"):
        producer.submit(document(total=1))
    with pytest.raises(Refusal, match="JSON"):
        producer.submit("{")
    assert hall.store.appends == 0


def test_another_content_under_the_same_key_is_refused_by_the_other_side(producer: OrderProducer) -> None:
    producer.submit(document())
    with pytest.raises(Refusal, match="different content"):
        producer.submit(document(note="other"))


def test_a_producer_takes_its_queue_for_answers_away(hall: Hall) -> None:
    reply_to = "ow_reply_tmp_1"
    hall.publisher.declare([reply_to])
    answers = hall.broker.consumer([reply_to], on_unreadable=lambda inbound, _: inbound.settle())
    with OrderProducer(BrokerTransport(hall.broker.publisher(), answers, reply_to)) as producer:
        producer.submit(document())
        assert hall.publisher.depth(reply_to) == 0
    assert hall.publisher.depth(reply_to) is None


def test_a_producer_without_an_answer_says_that_a_repeat_is_safe() -> None:
    broker = connect(BrokerSettings(url=f"memory:///{random.randrange(10**9)}"))
    answers = broker.consumer([ANSWERS], on_unreadable=lambda inbound, _: inbound.settle())
    with (
        OrderProducer(BrokerTransport(broker.publisher(), answers, ANSWERS, timeout_s=0.05)) as producer,
        pytest.raises(OutcomeUnknown, match="that is safe"),
    ):
        producer.submit(document())


def test_the_direct_door_waits_for_a_database_that_comes_back_and_not_for_ever() -> None:
    closed: list[bool] = []
    store = FaultyStore()
    store.before = once(StoreUnavailable("restarting"))
    with OrderProducer(DatabaseTransport(new_intake(store), lambda: closed.append(True))) as producer:
        assert producer.submit(document()) == "SHOP-1"
    assert closed == [True]

    class Away:
        def accept(self, batch: Sequence[OrderSubmission]) -> Sequence[Outcome]:
            raise StoreUnavailable("away")

    with pytest.raises(StoreUnavailable):
        OrderProducer(DatabaseTransport(Away(), lambda: None, patience_s=0.0)).submit(document())


def test_long_messages_are_read_a_few_at_a_time() -> None:
    broker = connect(BrokerSettings(url="memory://"))
    consumer = broker.consumer([INTAKE_QUEUE], on_unreadable=Graveyard())
    role = IntakeConsumer(consumer, new_intake(FaultyStore()), Replies(broker.publisher()), Graveyard())
    for _ in range(5):
        role._inbox.put(Inbound(queue=INTAKE_QUEUE, body=b" " * 1_500_000))
    assert [len(role._take()) for _ in range(3)] == [3, 2, 0]
