"""Answers to those who submitted orders through the broker. A message is done with only when its answer is on its way.

So whoever is killed in between leaves the message to the next one, and the sender may hear twice. An answer that cannot be sent is given up
when nobody waits for it any more: the order is stored, and who submits it again is told so.

`reply_to` comes from a stranger. It may have any name but one of the pipeline's own queues, and must exist: otherwise any message could
create queues or put noise into ours.
"""

import threading
from collections.abc import Callable, Sequence
from queue import Empty, Full, Queue
from typing import NamedTuple

import structlog

from orderwright.application.intake.accept import Outcome
from orderwright.application.intake.outcomes import encode_outcome
from orderwright.application.ports.messaging import OURS, REPLIES, Inbound, Outbound, Publisher
from orderwright.application.support.backoff import Backoff
from orderwright.application.support.failpoints import reach

log = structlog.get_logger()

WAITING = 10_000
AT_ONCE = 100
LOOK_S = 0.2
PATIENCE_S = 10.0
"""As long as `OrderProducer` waits for its answer."""


class Answer(NamedTuple):
    """A message on its way out, and what is to be done after it."""

    message: Outbound
    then: Callable[[], None]


def can_answer(inbound: Inbound) -> bool:
    """The message says where to, in a way that we accept."""
    name = inbound.reply_to or ""
    return bool(name) and (name.startswith(REPLIES) or not name.startswith(OURS))


class Replies:
    """Sends from a thread of its own."""

    def __init__(self, publisher: Publisher) -> None:
        self._publisher = publisher
        self._waiting: Queue[Answer] = Queue(maxsize=WAITING)
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, name="replies", daemon=True)
        self._is_away = False
        self.dropped = 0

    def start(self) -> None:
        self._thread.start()

    def stop(self, timeout_s: float) -> bool:
        """Send what waits, as far as the time allows; True if all was tried."""
        self._stop.set()
        self._thread.join(timeout_s)
        return not self._thread.is_alive()

    def answer(self, inbound: Inbound, outcomes: Sequence[Outcome], then: Callable[[], None] | None = None) -> None:
        """One JSON line an order, in the order of the message. Never blocks.

        `then` (by default the message is settled) is called when the answer has been taken or given up; at once if nobody is to be told.
        """
        then = then or inbound.settle
        if not can_answer(inbound) or inbound.reply_to is None:
            then()
            return
        body = b"\n".join(map(encode_outcome, outcomes))
        message = Outbound(queue=inbound.reply_to, body=body, correlation_id=inbound.correlation_id or None)
        try:
            self._waiting.put_nowait(Answer(message, then))
        except Full:
            self.dropped += 1
            then()

    def _run(self) -> None:
        while answers := self._take():
            reach("before_reply")
            self._send([answer.message for answer in answers])
            for answer in answers:
                reach("after_reply_before_ack")
                answer.then()

    def _take(self) -> list[Answer]:
        """At least one; none at the end."""
        answers: list[Answer] = []
        while not answers and not (self._stop.is_set() and self._waiting.empty()):
            try:
                answers.append(self._waiting.get(timeout=LOOK_S))
                while len(answers) < AT_ONCE:
                    answers.append(self._waiting.get_nowait())
            except Empty:
                continue
        return answers

    def _send(self, answers: Sequence[Outbound]) -> None:
        """Try for as long as somebody may wait; once only while the broker stays away."""
        backoff = Backoff(within_s=0.0 if self._is_away else PATIENCE_S)
        while True:
            try:
                homeless = self._publisher.answer(answers)
            except Exception as error:  # noqa: BLE001 - orders wait behind these: this thread must not end
                if backoff.is_over() or self._stop.wait(backoff.next_pause()):
                    self._is_away = True
                    self._drop(answers, str(error))
                    return
            else:
                self._is_away = False
                self._drop(homeless, "nobody takes them: there is no such queue, or it is full")
                return

    def _drop(self, answers: Sequence[Outbound], reason: str) -> None:
        if answers:
            self.dropped += len(answers)
            log.warning("answers to submitters were not sent", count=len(answers), reason=reason)
