"""Plan an operator's decision on a dead letter (a failed job or rejected message), such as a retry.

A plan consists of new events, and of updates to the job queue or a message to republish. This module writes nothing.
The caller stores the changes in one transaction.
"""

import ast
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any
from uuid import uuid4

from msgspec.structs import replace

from orderwright.application.pipeline.commands.event_writer import wake_ups_for
from orderwright.application.pipeline.dead_letters.resolution_instructions import custom_step_options
from orderwright.application.pipeline.engine.append_requests import build_append_request
from orderwright.application.pipeline.engine.loaded_order import LoadedOrder
from orderwright.application.pipeline.ports.dead_letters import DeadLetterRecord, DeadLetterState
from orderwright.application.pipeline.ports.messaging import BATCH_HEADER, INTAKE_QUEUE, Inbound, Outbound
from orderwright.application.pipeline.ports.outgoing_webhooks import WEBHOOK_QUEUE
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.application.pipeline.queries.job_descriptions import describe_job
from orderwright.domain import process as processes
from orderwright.domain.dead_letter_events import (
    DeadLetterEvent,
    MessageDiscarded,
    MessageEdited,
    MessageRestored,
    MessageRetried,
)
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.personal import Note
from orderwright.domain.process import Policy, StepDiscarded, StepRestored, StepRetried
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.steps.manual_resolution import is_rejected_refund
from orderwright.domain.streams import dead_letter_stream, is_stock_stream

Change = tuple[str, Any]
Validator = Callable[[Inbound], str]
"""Validates a message as its consumer would and describes the effect. Raises `CommandRefused` if it is invalid."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Operator:
    """The operator's name and reason. The stored reason is encrypted with the affected customer's key."""

    by: str
    reason: Note


@dataclass(frozen=True, slots=True, kw_only=True)
class DecisionContext:
    """The state read before a decision: the affected orders and the versions of the dead letters' streams.

    `unreadable` maps each order with events that this version cannot decode to the error.
    """

    now: datetime
    orders: Mapping[str, LoadedOrder]
    versions: Mapping[str, int]
    unreadable: Mapping[str, str] = field(default_factory=dict)

    def has_order(self, record: DeadLetterRecord) -> bool:
        """Return whether the dead letter is a job of an existing order."""
        return record.run is not None and self.orders[record.run.order_id].view.order.placed is not None

    def key_owner(self, record: DeadLetterRecord) -> str:
        """Return the owner of the key that encrypts notes on this dead letter; empty for an unencrypted order."""
        order = self.orders.get(record.run.order_id) if record.run else None
        return order.view.order.placed.person.owner if order and order.view.order.placed else record.owner

    def read_error(self, record: DeadLetterRecord) -> str:
        """Return the error that blocks all decisions on this dead letter, or "" if its order is readable."""
        return self.unreadable.get(record.run.order_id, "") if record.run else ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The effects of a decision: events, the dead letter's new state, a message to publish and wake-ups to send.

    `rejection` holds the reason if the decision is rejected. A rejected plan may still set a state.
    """

    request: AppendRequest | None = None
    state: DeadLetterState | None = None
    message: Outbound | None = None
    wakeups: Sequence[tuple[str, str]] = ()
    summary: str = ""
    rejection: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The result of a decision on one dead letter."""

    letter: int
    done: bool
    message: str


@dataclass(frozen=True, slots=True)
class JobPlanner:
    """Plans an operator's decision on the dead letter of `job`."""

    record: DeadLetterRecord
    job: JobKey
    context: DecisionContext
    policy: Policy
    operator: Operator

    def retry(self) -> Plan:
        """Plan to reschedule the job and reset its attempt and crash counts. A missing job queue row is recreated."""
        job = self.job
        if not self.context.has_order(self.record):
            return Plan(rejection=f"there is no order {decode_id(job.order_id)}; the dead letter can only be discarded")
        request, after = self._append_request("retry", StepRetried)
        if job in after.desired_jobs:
            request = replace(request, new_jobs=sorted({*request.new_jobs, after.desired_jobs[job]}), revived=[job])
        elif not is_rejected_refund(after.view, job):  # a refund may be queued
            return Plan(
                state=DeadLetterState.OBSOLETE,
                rejection="the order no longer needs this step (it has advanced or is being cancelled); marked obsolete",
            )
        wakeups = [*wake_ups_for([request]), (job.step.value, job.order_id)]
        summary = f"{self._name()} is due again"
        return Plan(request=request, state=DeadLetterState.RETRIED, wakeups=wakeups, summary=summary)

    def discard(self) -> Plan:
        """Plan to discard the job. Its order stays blocked until an operator cancels it or restores the dead letter."""
        request, _ = self._append_request("discard", StepDiscarded)
        if options := custom_step_options(self._order.view, self.job):
            remedy = f"restore the dead letter, or run {options}"
        elif self._order.view.can_cancel():
            remedy = "cancel the order or restore the dead letter"
        else:
            remedy = "to resume, restore the dead letter"
        summary = f"{self._name()} will not be retried; {remedy}"
        return Plan(request=request, state=DeadLetterState.DISCARDED, summary=summary)

    def restore(self) -> Plan:
        """Plan to reopen the discarded dead letter."""
        request, _ = self._append_request("restore", StepRestored)
        return Plan(request=request, state=DeadLetterState.OPEN, summary=f"{self.job} is a dead letter again")

    def resolve(self, changes: Sequence[Change], stock_versions: Mapping[str, int]) -> Plan:
        """Plan a manual resolution. `changes` record the outcome; `StepDiscarded` records the operator and reason."""
        if not self.context.has_order(self.record):
            raise CommandRefused(f"there is no order {decode_id(self.job.order_id)}", code="not_found")
        request, after = self._append_request("conclude", StepDiscarded, changes)
        request = replace(request, expected={**request.expected, **stock_versions})
        next_steps = ", ".join(sorted(key.step.value for key in after.desired_jobs)) or "none"
        summary = f"{self.job} is resolved; next steps: {next_steps}"
        return Plan(request=request, state=DeadLetterState.CONCLUDED, wakeups=wake_ups_for([request]), summary=summary)

    @property
    def _order(self) -> LoadedOrder:
        return self.context.orders[self.job.order_id]

    def _append_request(
        self, action: str, kind: type[StepRetried | StepDiscarded | StepRestored], earlier: Sequence[Change] = ()
    ) -> tuple[AppendRequest, LoadedOrder]:
        """Return the request that appends the `earlier` events and one of type `kind`, and the resulting order."""
        order_id, step, part, ordinal = self.job
        operator = self.operator
        decision = kind(
            step=step, part=part, ordinal=ordinal, by=operator.by, note=operator.reason, at=self.context.now
        )
        changes: list[Change] = [*earlier, (processes.process_stream(order_id), decision)]
        view = self._order.view
        for stream, event in changes:
            if not is_stock_stream(stream):
                view = processes.extend(view, stream, [event])
        after = LoadedOrder.of(view, self.policy)
        meta = _decision_meta(self.record, action, operator)
        return build_append_request(self._order, after, changes, meta, {}), after

    def _name(self) -> str:
        """Return the job's key, and say which custom step it calls."""
        job = self.job
        return f"{job} ({describe_job(self._order.view, job)})" if job.step in {Step.CUSTOM, Step.UNDO} else str(job)


@dataclass(frozen=True, slots=True, kw_only=True)
class MessageRetrier:
    """Validates messages that came from one of `queues`, and builds them for a retry.

    It refuses a message whose stored body is truncated or erased, or whose origin is not an Orderwright queue. The
    queue name comes from a message header, so without this check a sender could make Orderwright publish to any queue.
    """

    queues: Collection[str]
    validator: Validator  # checks only the message itself
    previewer: Validator  # also checks it against the stored orders and the settings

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
            headers={BATCH_HEADER: "true"} if record.origin == INTAKE_QUEUE else {},
        )

    def validate(self, record: DeadLetterRecord) -> None:
        """Raise `CommandRefused` if the message is not valid for its queue."""
        self._check(record, self.validator)

    def preview(self, record: DeadLetterRecord) -> str:
        """Describe the effect of resending the message. Raises `CommandRefused` if its consumer would reject it now."""
        return self._check(record, self.previewer)

    def _check(self, record: DeadLetterRecord, validator: Validator) -> str:
        message = self.to_outbound(record)
        if record.origin == WEBHOOK_QUEUE:
            if record.original_of is not None:
                raise CommandRefused(
                    "an outgoing webhook cannot be edited; fix the receiving endpoint, then retry the dead letter "
                    "without changes"
                )
            return f"would send webhook delivery {record.message_id} again"
        return validator(Inbound(queue=message.queue, body=message.body, content_type=message.content_type))


@dataclass(frozen=True, slots=True)
class MessagePlanner:
    """Plans an operator's decision on a rejected message, or on a job whose order does not exist."""

    record: DeadLetterRecord
    context: DecisionContext
    operator: Operator

    def retry(self, messages: MessageRetrier) -> Plan:
        """Plan to republish the message to its origin queue."""
        try:
            message = messages.to_outbound(self.record)
        except CommandRefused as error:
            return Plan(rejection=error.reason)
        event = MessageRetried(queue=message.queue, by=self.operator.by, note=self.operator.reason, at=self.context.now)
        request = self._append_request("retry", event)
        return Plan(request=request, state=DeadLetterState.RETRIED, message=message, summary=f"sent to {message.queue}")

    def discard(self) -> Plan:
        """Plan to discard the dead letter."""
        event = MessageDiscarded(by=self.operator.by, note=self.operator.reason, at=self.context.now)
        request = self._append_request("discard", event)
        return Plan(request=request, state=DeadLetterState.DISCARDED, summary="discarded; undo with `dlq restore`")

    def restore(self) -> Plan:
        """Plan to reopen the discarded dead letter."""
        event = MessageRestored(by=self.operator.by, note=self.operator.reason, at=self.context.now)
        request = self._append_request("restore", event)
        return Plan(request=request, state=DeadLetterState.OPEN, summary="reopened")

    def edit_request(self, copy: int) -> AppendRequest:
        """Build the append request that marks the original as replaced by its edited copy."""
        event = MessageEdited(copy=copy, by=self.operator.by, note=self.operator.reason, at=self.context.now)
        return self._append_request("edit", event)

    def _append_request(self, action: str, event: DeadLetterEvent) -> AppendRequest:
        """Build a request that appends one event to the dead letter's stream."""
        stream = dead_letter_stream(self.record.id)
        return AppendRequest(
            lock=stream,
            expected={stream: self.context.versions.get(stream, 0)},
            events=[(stream, event)],
            meta=_decision_meta(self.record, action, self.operator),
        )


def _decision_meta(record: DeadLetterRecord, action: str, operator: Operator) -> Meta:
    """Build the event metadata for a decision."""
    command_id = f"{action}:letter-{record.id}:{uuid4()}"
    order_id = record.run.order_id if record.run else ""
    return Meta(command_id=command_id, causation_id=command_id, correlation_id=order_id, actor=operator.by)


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
