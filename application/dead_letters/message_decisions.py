"""Plan operator decisions on dead-lettered broker messages: retry, edit, discard and restore.

Each decision appends an event to the dead letter's stream. A retry republishes the message to its recorded origin
queue. It is rejected if the body is truncated or the queue is unknown (a sender can put any name in a header).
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

Validator = Callable[[Inbound], str]
"""Validates a message as its consumer would and describes the effect. Raises `CommandRefused` if it is invalid."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Messages:
    """Validates and retries messages that came from one of `queues`."""

    queues: Collection[str]
    judge: Validator

    def retried(self, record: DeadLetterRecord, context: DecisionContext, operator: Operator) -> Plan:
        """Plan to republish the message to its origin queue."""
        try:
            message = self.again(record)
        except CommandRefused as error:
            return Plan(refused=error.reason)
        event = MessageRetried(queue=record.origin, by=operator.by, note=operator.reason, at=context.now)
        request = _append_request(record, event, "retry", context, operator)
        return Plan(unit=request, state=DeadLetterState.RETRIED, message=message, words=f"sent to {record.origin}")

    def again(self, record: DeadLetterRecord) -> Outbound:
        """Build the message to republish. Raises `CommandRefused` if it cannot be resent."""
        if record.is_erased:
            raise CommandRefused("the message was erased with a customer's personal data: discard this dead letter")
        if record.body is None or not record.is_whole:
            stored = len(record.body or b"")
            raise CommandRefused(
                f"only {stored} of its {record.size} bytes were kept: resubmit it and discard this dead letter"
            )
        if record.origin not in self.queues:
            raise CommandRefused(f"it came from {record.origin!a}, which is not an Orderwright queue")
        return Outbound(
            queue=record.origin,
            body=record.body,
            content_type=_content_type(record),
            message_id=record.message_id or None,
            correlation_id=_header(record, "correlation-id"),
            reply_to=_header(record, "reply-to"),
        )

    def judged(self, record: DeadLetterRecord) -> str:
        """Describe the effect of resending the message. Raises `CommandRefused` if its consumer would reject it."""
        message = self.again(record)
        return self.judge(Inbound(queue=message.queue, body=message.body, content_type=message.content_type))


def discarded(record: DeadLetterRecord, context: DecisionContext, operator: Operator) -> Plan:
    """Plan to discard the dead letter."""
    request = _append_request(
        record, MessageDiscarded(by=operator.by, note=operator.reason, at=context.now), "discard", context, operator
    )
    return Plan(unit=request, state=DeadLetterState.DISCARDED, words="discarded; undo with `dlq restore`")


def restored(record: DeadLetterRecord, context: DecisionContext, operator: Operator) -> Plan:
    """Plan to reopen the discarded dead letter."""
    request = _append_request(
        record, MessageRestored(by=operator.by, note=operator.reason, at=context.now), "restore", context, operator
    )
    return Plan(unit=request, state=DeadLetterState.OPEN, words="reopened")


def edited(record: DeadLetterRecord, copy: int, context: DecisionContext, operator: Operator) -> AppendRequest:
    """Build the append request that marks the original as replaced by its edited copy."""
    event = MessageEdited(copy=copy, by=operator.by, note=operator.reason, at=context.now)
    return _append_request(record, event, "edit", context, operator)


def _append_request(
    record: DeadLetterRecord,
    event: Any,  # noqa: ANN401 - any dead-letter event
    action: str,
    context: DecisionContext,
    operator: Operator,
) -> AppendRequest:
    """Build a request that appends one event to the dead letter's stream."""
    stream = letter_stream(record.id)
    return AppendRequest(
        lock=stream,
        expected={stream: context.versions.get(stream, 0)},
        events=[(stream, event)],
        meta=meta(record, action, operator),
    )


def _content_type(record: DeadLetterRecord) -> str:
    """Return the original content type, or JSON for an edited copy."""
    if record.original_of is not None:
        return "application/json"
    content_type = record.headers.get("ow-content-type")
    try:
        content_type = (
            ast.literal_eval(content_type) if isinstance(content_type, str) else record.headers.get("content-type")
        )
    except (ValueError, SyntaxError):
        content_type = None
    return content_type if isinstance(content_type, str) else "application/octet-stream"


def _header(record: DeadLetterRecord, name: str) -> str | None:
    value = record.headers.get(name)
    return value if isinstance(value, str) else None
