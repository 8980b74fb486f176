"""Work out what to store and publish when an operator retries, edits, discards or restores a rejected message.

Each action produces an event. A retry also republishes the message to its original queue. This module refuses a retry
in these cases:

- The stored message body is truncated or erased.
- The original queue is not an Orderwright queue. The queue name comes from a message header, so without this check a
  sender could make Orderwright publish to any queue.
"""

import ast
from collections.abc import Callable, Collection
from dataclasses import dataclass

from orderwright.application.dead_letters.action_types import DecisionContext, Operator, Plan, decision_meta
from orderwright.application.ports.dead_letters import DeadLetterRecord, DeadLetterState
from orderwright.application.ports.messaging import Inbound, Outbound
from orderwright.application.ports.outgoing_webhooks import WEBHOOK_QUEUE
from orderwright.application.ports.store import AppendRequest
from orderwright.domain import dead_letter_events as events
from orderwright.domain.errors import CommandRefused
from orderwright.domain.streams import dead_letter_stream

Validator = Callable[[Inbound], str]
"""Validates a message as its consumer would and describes the effect. Raises `CommandRefused` if it is invalid."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MessageRetrier:
    """Validates and retries messages that came from one of `queues`."""

    queues: Collection[str]
    validator: Validator

    def plan_retry(self, record: DeadLetterRecord, context: DecisionContext, operator: Operator) -> Plan:
        """Plan to republish the message to its origin queue."""
        try:
            message = self.to_outbound(record)
        except CommandRefused as error:
            return Plan(rejection=error.reason)
        event = events.MessageRetried(queue=record.origin, by=operator.by, note=operator.reason, at=context.now)
        request = _append_request(record, event, "retry", context, operator)
        return Plan(request=request, state=DeadLetterState.RETRIED, message=message, summary=f"sent to {record.origin}")

    def to_outbound(self, record: DeadLetterRecord) -> Outbound:
        """Build the message to republish. Raises `CommandRefused` if it cannot be resent."""
        if record.is_erased:
            raise CommandRefused(
                "the message was erased because it contained a customer's personal data (GDPR erasure), so it "
                "cannot be retried: discard this dead letter"
            )
        if record.body is None or not record.has_full_body:
            stored = len(record.body or b"")
            raise CommandRefused(
                f"cannot retry the message, because the stored copy is truncated: only {stored} of {record.size} "
                "message bytes were kept. Send the complete message again from its source, then discard this dead "
                "letter"
            )
        is_webhook = record.origin == WEBHOOK_QUEUE and record.message_id.isdecimal()
        if record.origin not in self.queues and not is_webhook:
            raise CommandRefused(
                f"the message came from {record.origin!a}, which is not an Orderwright queue, so it cannot be retried"
            )
        return Outbound(
            queue=record.origin,
            body=record.body,
            content_type=_content_type(record),
            message_id=record.message_id or None,
            correlation_id=_header(record, "correlation-id"),
            reply_to=_header(record, "reply-to"),
        )

    def validate(self, record: DeadLetterRecord) -> str:
        """Describe the effect of resending the message. Raises `CommandRefused` if its consumer would reject it."""
        message = self.to_outbound(record)
        if record.origin == WEBHOOK_QUEUE:
            if record.original_of is not None:
                raise CommandRefused(
                    "an outgoing webhook cannot be edited; fix the receiving endpoint, then retry the dead letter "
                    "without changes"
                )
            return f"would send webhook delivery {record.message_id} again"
        return self.validator(Inbound(queue=message.queue, body=message.body, content_type=message.content_type))


def plan_discard(record: DeadLetterRecord, context: DecisionContext, operator: Operator) -> Plan:
    """Plan to discard the dead letter."""
    event = events.MessageDiscarded(by=operator.by, note=operator.reason, at=context.now)
    request = _append_request(record, event, "discard", context, operator)
    return Plan(request=request, state=DeadLetterState.DISCARDED, summary="discarded; undo with `dlq restore`")


def plan_restore(record: DeadLetterRecord, context: DecisionContext, operator: Operator) -> Plan:
    """Plan to reopen the discarded dead letter."""
    event = events.MessageRestored(by=operator.by, note=operator.reason, at=context.now)
    request = _append_request(record, event, "restore", context, operator)
    return Plan(request=request, state=DeadLetterState.OPEN, summary="reopened")


def edit_request(record: DeadLetterRecord, copy: int, context: DecisionContext, operator: Operator) -> AppendRequest:
    """Build the append request that marks the original as replaced by its edited copy."""
    event = events.MessageEdited(copy=copy, by=operator.by, note=operator.reason, at=context.now)
    return _append_request(record, event, "edit", context, operator)


def _append_request(
    record: DeadLetterRecord, event: events.DeadLetterEvent, action: str, context: DecisionContext, operator: Operator
) -> AppendRequest:
    """Build a request that appends one event to the dead letter's stream."""
    stream = dead_letter_stream(record.id)
    return AppendRequest(
        lock=stream,
        expected={stream: context.versions.get(stream, 0)},
        events=[(stream, event)],
        meta=decision_meta(record, action, operator),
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
