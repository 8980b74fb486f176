"""Intake from the broker: any language submits by publishing to `ow_orders`.

A message is one order as JSON, or up to a hundred as JSON lines, whatever its content type. It is acknowledged after the commit and the answer,
so a crash brings it again, and then its orders are known already. With `reply_to` the sender hears of every order: accepted, known or
refused. What cannot be read becomes a dead letter, and so does each order that was refused without anybody to be told: nothing vanishes but
the digits of what held card data.
"""

import json
import re
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from queue import Empty, SimpleQueue
from typing import Protocol

import structlog

from orderwright.application.intake.accept import Outcome, Refused
from orderwright.application.ports.messaging import INTAKE_QUEUE, Consumer, Inbound
from orderwright.application.submission import (
    CARD_DATA,
    MAX_BYTES,
    OrderSubmission,
    Refusal,
    holds_card_number,
    parse_order,
    unreadable,
    without_digits,
)
from orderwright.application.support.backoff import Backoff
from orderwright.application.support.failpoints import reach
from orderwright.application.support.health import HeartbeatPort, NullHeartbeat
from orderwright.application.support.text_files import UnreadableTextError, decoded
from orderwright.domain.errors import BrokerUnavailable, IntakeClosed, StoreUnavailable
from orderwright.workers.intake.replies import Replies, can_answer

log = structlog.get_logger()

MAX_ORDERS = 100
BATCH = 500
BATCH_BYTES = 4_000_000
LOOK_S = 0.2
PAUSE_S = 0.5
PART_S = 3.0
HELD_S = 1_500.0
"""RabbitMQ takes back what is not settled within half an hour, and up to 4.2 counts that as a failure of the message."""

_DECODER = json.JSONDecoder()
_SIGN = re.compile(r"[^\s,]")


class DeadLetters(Protocol):
    """Keeps copies and then settles the message. Raises `BrokerUnavailable`."""

    def __call__(self, inbound: Inbound, reason: str) -> None:
        """Of a message that cannot be read."""

    def refused(self, inbound: Inbound, parts: Mapping[bytes, str]) -> None:
        """Of these parts of a message, each with the reason why it was refused."""

    def afresh(self, inbound: Inbound) -> None:
        """Back into its queue, as a new message."""


class Acceptor(Protocol):
    """What this role needs of the intake."""

    def accept(self, batch: Sequence[OrderSubmission]) -> Sequence[Outcome]: ...


@dataclass(frozen=True, slots=True)
class Opened:
    """A message and the documents in it, each part an order or the reason why it is none."""

    inbound: Inbound
    documents: Sequence[bytes]
    parts: Sequence[OrderSubmission | Refusal]

    def orders(self) -> list[OrderSubmission]:
        return [part for part in self.parts if isinstance(part, OrderSubmission)]

    def is_unreadable(self) -> bool:
        """There is no JSON document in it at all."""
        return all(isinstance(part, Refusal) and part.undecodable for part in self.parts)


class IntakeConsumer:
    """`run` returns when it was stopped."""

    def __init__(
        self,
        consumer: Consumer,
        intake: Acceptor,
        replies: Replies,
        dead_letters: DeadLetters,
        *,
        is_open: Callable[[], bool] = lambda: True,
        pulse: HeartbeatPort | None = None,
    ) -> None:
        self._consumer = consumer
        self._intake = intake
        self._replies = replies
        self._dead_letters = dead_letters
        self._inbox: SimpleQueue[Inbound] = SimpleQueue()
        self._is_open = is_open
        self._is_paused = False
        self._stop = threading.Event()
        self._pulse = pulse or NullHeartbeat()

    def stop(self) -> None:
        """Ask for the end; safe in a signal handler."""
        self._stop.set()

    def run(self) -> bool:
        """Accept until stopped; True if everything ended in time."""
        self._consumer.start(self._inbox.put)
        self._replies.start()
        while not self._stop.is_set():
            self._heed()
            self._serve([open_message(inbound) for inbound in self._take()])
            self._beat(reached=True)
        answered = self._replies.stop(PART_S)
        for inbound in self._rest():
            inbound.release()
        return self._consumer.stop(PART_S) and answered

    def refuse(self, inbound: Inbound, reason: str) -> None:
        """Nobody looks into this message. It is kept as a dead letter, and its sender is told."""
        closed = _closed(inbound, reason)
        self._finish(closed, [_refused(part) for part in closed.parts if isinstance(part, Refusal)])

    def _beat(self, *, reached: bool) -> None:
        """What brings the orders is a part of this role: while it hangs, nothing comes, and that looks like quiet."""
        self._pulse.beat(reached=reached and self._consumer.connected, at=self._consumer.turned_at)

    def _heed(self) -> None:
        """While no orders are taken in they stay in the queue, where they cost nothing and belong to nobody."""
        if self._is_open() == self._is_paused:
            self._is_paused = not self._is_paused
            log.warning("the intake is closed" if self._is_paused else "the intake is open again")
            (self._consumer.pause if self._is_paused else self._consumer.resume)([INTAKE_QUEUE])

    def _take(self) -> list[Inbound]:
        """What is there; waits for the first one only. Its number is bounded by the consumer's prefetch, what is parsed at once by `BATCH_BYTES`."""
        try:
            first = self._inbox.get(timeout=LOOK_S)
        except Empty:
            return []
        taken, size = [first], len(first.body)
        with suppress(Empty):
            while len(taken) < BATCH and size < BATCH_BYTES:
                taken.append(self._inbox.get_nowait())
                size += len(taken[-1].body)
        return taken

    def _rest(self) -> Iterator[Inbound]:
        with suppress(Empty):
            while True:
                yield self._inbox.get_nowait()

    def _serve(self, messages: Sequence[Opened]) -> None:
        backoff = Backoff(within_s=HELD_S)
        outcomes = self._accept([order for message in messages for order in message.orders()], backoff)
        if outcomes is None:
            held = [message.inbound for message in messages]
            if backoff.is_over():
                held += self._rest()
                self._renew(held)
            for inbound in held:
                inbound.release()
            return
        reach("after_accept_before_reply")
        answers = iter(outcomes)
        for message in messages:
            self._finish(
                message, [_refused(part) if isinstance(part, Refusal) else next(answers) for part in message.parts]
            )

    def _accept(self, orders: Sequence[OrderSubmission], backoff: Backoff) -> Sequence[Outcome] | None:
        """None if the intake is closed, or the database was away for long: the broker keeps the messages for whoever comes next."""
        if not orders:
            return []
        while True:
            try:
                return self._intake.accept(orders)
            except IntakeClosed:
                self._heed()
                self._stop.wait(LOOK_S)
                return None
            except StoreUnavailable as error:
                log.warning("orders wait for the database", orders=len(orders), reason=error.reason)
                self._beat(reached=False)
            if backoff.is_over() or self._stop.wait(backoff.next_pause()):
                return None

    def _renew(self, held: Iterable[Inbound]) -> None:
        """Make new messages of them: those that were given out often, because we waited for the database, would be taken for killers."""
        try:
            for inbound in held:
                self._dead_letters.afresh(inbound)
        except BrokerUnavailable as error:
            log.warning("orders that wait for the database go back as they are", reason=error.reason)

    def _finish(self, message: Opened, outcomes: Sequence[Outcome]) -> None:
        self._replies.answer(message.inbound, outcomes, partial(self._conclude, message, outcomes))

    def _conclude(self, message: Opened, outcomes: Sequence[Outcome]) -> None:
        """Whoever is to be told has been: let go of the message."""
        inbound = message.inbound
        told = zip(message.documents, outcomes, strict=True)
        refused = [(document, outcome) for document, outcome in told if isinstance(outcome, Refused)]
        if message.is_unreadable():
            reason = "; ".join(_reason(outcome) for _, outcome in refused)
            self._bury(inbound, partial(self._dead_letters, inbound, reason))
        elif refused and not can_answer(inbound):
            self._bury(inbound, partial(self._dead_letters.refused, inbound, _fit_to_keep(refused)))
        else:
            inbound.settle()

    def _bury(self, inbound: Inbound, keep: Callable[[], None]) -> None:
        try:
            keep()
        except BrokerUnavailable as error:
            log.warning("a dead letter stays in the queue", reason=error.reason)
            self._stop.wait(PAUSE_S)  # never longer: the orders behind it wait as well
            inbound.release()


def open_message(inbound: Inbound) -> Opened:
    """Read a message; one line that is no order does not sink the others."""
    if len(inbound.body) > MAX_BYTES:
        return _closed(inbound, f"is longer than {MAX_BYTES} bytes")
    documents = _documents(inbound.body)
    if len(documents) > MAX_ORDERS:
        return _closed(inbound, f"holds more than {MAX_ORDERS} orders")
    return Opened(inbound, documents, list(_parsed(documents))) if documents else _closed(inbound, "is empty")


def _closed(inbound: Inbound, reason: str) -> Opened:
    """Nobody looks into this one."""
    return Opened(inbound, [inbound.body], [unreadable(reason)])


def _documents(body: bytes) -> Sequence[bytes]:
    """JSON lines if the first line is a whole object; otherwise documents over many lines, one after another or in an array."""
    if not body.strip():
        return []
    try:
        text = decoded(body).strip()
    except UnreadableTextError:
        text = ""  # perhaps one line of many
    first, _, rest = (text.encode() or body.strip()).partition(b"\n")
    if rest and first.rstrip().endswith(b"}") and not first.startswith(b"["):
        return [line for line in (first, *rest.split(b"\n")) if line and not line.isspace()]
    return _in_a_row(text[1:-1] if text.startswith("[") and text.endswith("]") else text) or [body]


def _in_a_row(text: str) -> Sequence[bytes]:
    """The documents as they are written, one more than are taken at most; none if something else is between them."""
    documents: list[bytes] = []
    place = 0
    try:
        while len(documents) <= MAX_ORDERS and (rest := _SIGN.search(text, place)):
            _, place = _DECODER.raw_decode(text, rest.start())
            documents.append(text[rest.start() : place].encode())
    except (ValueError, RecursionError):
        return []
    return documents


def _parsed(documents: Iterable[bytes]) -> Iterator[OrderSubmission | Refusal]:
    for document in documents:
        try:
            yield parse_order(document)
        except Refusal as refusal:
            yield refusal


def _fit_to_keep(refused: Sequence[tuple[bytes, Refused]]) -> dict[bytes, str]:
    """Documents with their reasons, without the digits of card data. Who sends a card once may have done so in a line that nobody could read."""
    with_card = {document for document, outcome in refused if _has_card(outcome)}
    if with_card:
        with_card |= {document for document, _ in refused if holds_card_number(document.decode(errors="replace"))}
    return {
        without_digits(document) if document in with_card else document: _reason(outcome)
        for document, outcome in refused
    }


def _has_card(refused: Refused) -> bool:
    return any(error.reason == CARD_DATA for error in refused.errors)


def _refused(refusal: Refusal) -> Refused:
    return Refused(order_id=refusal.order_id, errors=refusal.errors)


def _reason(refused: Refused) -> str:
    return "; ".join(f"{error.field}: {error.reason}" for error in refused.errors)
