"""What a decision about a message writes: its event on the letter's own stream, and perhaps the message itself.

A message goes back to the queue that it came from, which its letter remembers; nobody types a queue. One whose queue is none of ours (a
stranger may write any name into a label), or of which only the beginning was kept, cannot be sent as it is.
"""

import ast
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any

from orderwright.application.dead_letters.decision import DecisionContext, Operator, Plan, meta
from orderwright.application.ports.dead_letters import DeadLetterRecord, DeadLetterState
from orderwright.application.ports.messaging import Inbound, Outbound
from orderwright.application.ports.store import AppendRequest
from orderwright.domain.dead_letters import (
    MessageDiscarded,
    MessageEdited,
    MessageRestored,
    MessageRetried,
    letter_stream,
)
from orderwright.domain.errors import CommandRefused

Judge = Callable[[Inbound], str]
"""Reads a message as its consumer would, without doing anything. Returns what would happen; raises `CommandRefused` if it would be refused."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Messages:
    """Decisions about messages of these queues."""

    queues: Collection[str]
    judge: Judge

    def retried(self, letter: DeadLetterRecord, sight: DecisionContext, person: Operator) -> Plan:
        """Send it to where it came from."""
        try:
            message = self.again(letter)
        except CommandRefused as refused:
            return Plan(refused=refused.reason)
        event = MessageRetried(queue=letter.origin, by=person.by, note=person.reason, at=sight.now)
        unit = on_letter(letter, event, "retry", sight, person)
        return Plan(unit=unit, state=DeadLetterState.RETRIED, message=message, words=f"sent to {letter.origin}")

    def again(self, letter: DeadLetterRecord) -> Outbound:
        """The message as it will be sent. Raises `CommandRefused`."""
        if letter.is_erased:
            raise CommandRefused("a person in it was forgotten, and what it said was erased: discard this letter")
        if letter.body is None or not letter.is_whole:
            kept = len(letter.body or b"")
            raise CommandRefused(
                f"only {kept} of its {letter.size} bytes were kept: submit it again, and discard this letter"
            )
        if letter.origin not in self.queues:
            raise CommandRefused(f"it came from {letter.origin!a}, which is no queue of ours")
        return Outbound(
            queue=letter.origin,
            body=letter.body,
            content_type=_content_type(letter),
            message_id=letter.message_id or None,
            correlation_id=_label(letter, "correlation-id"),
            reply_to=_label(letter, "reply-to"),
        )

    def judged(self, letter: DeadLetterRecord) -> str:
        """What its consumer would say. Raises `CommandRefused` if it would be refused again."""
        message = self.again(letter)
        return self.judge(Inbound(queue=message.queue, body=message.body, content_type=message.content_type))


def discarded(letter: DeadLetterRecord, sight: DecisionContext, person: Operator) -> Plan:
    """Nobody will look at it any more."""
    unit = on_letter(letter, MessageDiscarded(by=person.by, note=person.reason, at=sight.now), "discard", sight, person)
    return Plan(unit=unit, state=DeadLetterState.DISCARDED, words="discarded; `restore` takes it back")


def restored(letter: DeadLetterRecord, sight: DecisionContext, person: Operator) -> Plan:
    """The discard is taken back."""
    unit = on_letter(letter, MessageRestored(by=person.by, note=person.reason, at=sight.now), "restore", sight, person)
    return Plan(unit=unit, state=DeadLetterState.OPEN, words="open again")


def edited(letter: DeadLetterRecord, copy: int, sight: DecisionContext, person: Operator) -> AppendRequest:
    """The original is done with; the copy goes on."""
    event = MessageEdited(copy=copy, by=person.by, note=person.reason, at=sight.now)
    return on_letter(letter, event, "edit", sight, person)


def on_letter(
    letter: DeadLetterRecord,
    event: Any,  # noqa: ANN401 - any dead-letter event
    verb: str,
    sight: DecisionContext,
    person: Operator,
) -> AppendRequest:
    """The unit with one event on the letter's stream."""
    stream = letter_stream(letter.id)
    return AppendRequest(
        lock=stream,
        expected={stream: sight.versions.get(stream, 0)},
        events=[(stream, event)],
        meta=meta(letter, verb, person),
    )


def _content_type(letter: DeadLetterRecord) -> str:
    """An edited copy is JSON; anything else goes as it came."""
    if letter.original_of is not None:
        return "application/json"
    told = letter.headers.get("ow-content-type")
    try:
        told = ast.literal_eval(told) if isinstance(told, str) else letter.headers.get("content-type")
    except (ValueError, SyntaxError):
        told = None
    return told if isinstance(told, str) else "application/octet-stream"


def _label(letter: DeadLetterRecord, name: str) -> str | None:
    value = letter.headers.get(name)
    return value if isinstance(value, str) else None
