"""Compute the changes needed to retry, discard, restore or manually resolve a failed job.

The changes consist of new events and updates to the job queue. This module writes nothing. The caller stores the
changes in one transaction.
"""

from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from orderwright.application.dead_letters.action_types import DecisionContext, Operator, Plan, decision_meta
from orderwright.application.dead_letters.resolution_instructions import custom_step_options
from orderwright.application.engine.append_requests import build_append_request
from orderwright.application.engine.order_runner import LoadedOrder
from orderwright.application.ports.dead_letters import DeadLetterRecord, DeadLetterState
from orderwright.application.ports.store import AppendRequest
from orderwright.domain import process as processes
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView, Policy, StepDiscarded, StepRestored, StepRetried
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.steps.job_descriptions import describe_job
from orderwright.domain.process.steps.manual_resolution import is_rejected_refund
from orderwright.domain.streams import is_stock_stream

Change = tuple[str, Any]


def plan_retry(
    record: DeadLetterRecord, job: JobKey, context: DecisionContext, policy: Policy, operator: Operator
) -> Plan:
    """Plan to reschedule the job and reset its attempt and crash counts. A missing job queue row is recreated."""
    order = context.orders[job.order_id]
    if order.view.order.placed is None:
        return Plan(rejection=f"there is no order {decode_id(job.order_id)}; the dead letter can only be discarded")
    event = StepRetried(
        step=job.step, part=job.part, ordinal=job.ordinal, by=operator.by, note=operator.reason, at=context.now
    )
    request, after = _append_request(record, order, [_on_process(job, event)], "retry", policy, operator, revived=job)
    if job not in after.desired_jobs and not is_rejected_refund(after.view, job):  # a refund may be queued
        return Plan(
            state=DeadLetterState.OBSOLETE,
            rejection="the order no longer needs this step (it has advanced or is being cancelled); marked obsolete",
        )
    return Plan(
        request=request,
        state=DeadLetterState.RETRIED,
        wakeups=_wake_ups(request, job),
        summary=f"{_name(order.view, job)} is due again",
    )


def plan_discard(
    record: DeadLetterRecord, job: JobKey, context: DecisionContext, policy: Policy, operator: Operator
) -> Plan:
    """Plan to discard the job. Its order stays blocked until an operator cancels it or restores the dead letter."""
    event = StepDiscarded(
        step=job.step, part=job.part, ordinal=job.ordinal, by=operator.by, note=operator.reason, at=context.now
    )
    request, _ = _append_request(
        record, context.orders[job.order_id], [_on_process(job, event)], "discard", policy, operator
    )
    view = context.orders[job.order_id].view
    options = custom_step_options(view, job)
    remedy = (
        "cancel the order or restore the dead letter" if view.can_cancel() else "to resume, restore the dead letter"
    )
    if options:
        remedy = f"restore the dead letter, or run {options}"
    return Plan(
        request=request,
        state=DeadLetterState.DISCARDED,
        summary=f"{_name(view, job)} will not be retried; {remedy}",
    )


def plan_restore(
    record: DeadLetterRecord, job: JobKey, context: DecisionContext, policy: Policy, operator: Operator
) -> Plan:
    """Plan to reopen the discarded dead letter."""
    event = StepRestored(
        step=job.step, part=job.part, ordinal=job.ordinal, by=operator.by, note=operator.reason, at=context.now
    )
    request, _ = _append_request(
        record, context.orders[job.order_id], [_on_process(job, event)], "restore", policy, operator
    )
    return Plan(request=request, state=DeadLetterState.OPEN, summary=f"{job} is a dead letter again")


def plan_resolution(
    record: DeadLetterRecord,
    job: JobKey,
    context: DecisionContext,
    policy: Policy,
    operator: Operator,
    changes: Sequence[Change],
) -> Plan:
    """Plan a manual resolution. `changes` record the outcome; `StepDiscarded` records the operator and reason."""
    order = context.orders[job.order_id]
    if order.view.order.placed is None:
        raise CommandRefused(f"there is no order {decode_id(job.order_id)}")
    event = StepDiscarded(
        step=job.step, part=job.part, ordinal=job.ordinal, by=operator.by, note=operator.reason, at=context.now
    )
    request, after = _append_request(record, order, [*changes, _on_process(job, event)], "conclude", policy, operator)
    next_steps = ", ".join(sorted(key.step.value for key in after.desired_jobs)) or "none"
    return Plan(
        request=request,
        state=DeadLetterState.CONCLUDED,
        wakeups=_wake_ups(request),
        summary=f"{job} is resolved; next steps: {next_steps}",
    )


def order_exists(record: DeadLetterRecord, context: DecisionContext) -> bool:
    """Return whether the dead letter is a job of an existing order."""
    return record.run is not None and context.orders[record.run.order_id].view.order.placed is not None


def _append_request(  # noqa: PLR0913 - the parts of an append request
    record: DeadLetterRecord,
    order: LoadedOrder,
    changes: Sequence[Change],
    action: str,
    policy: Policy,
    operator: Operator,
    *,
    revived: JobKey | None = None,
) -> tuple[AppendRequest, LoadedOrder]:
    """Return the append request for these events and the resulting order state."""
    view = order.view
    for stream, event in changes:
        if not is_stock_stream(stream):
            view = processes.extend(view, stream, [event])
    after = LoadedOrder.of(view, policy)
    request = build_append_request(order, after, changes, decision_meta(record, action, operator), {})
    if revived and revived in after.desired_jobs:
        request = replace(request, new_jobs=sorted({*request.new_jobs, after.desired_jobs[revived]}), revived=[revived])
    return request, after


def _name(view: OrderView, job: JobKey) -> str:
    """Return the job's key, and say which custom step it calls."""
    return f"{job} ({describe_job(view, job)})" if job.step in {Step.CUSTOM, Step.UNDO} else str(job)


def _on_process(job: JobKey, event: StepRetried | StepDiscarded | StepRestored) -> Change:
    return processes.process_stream(job.order_id), event


def _wake_ups(request: AppendRequest, job: JobKey | None = None) -> list[tuple[str, str]]:
    due = [(desired.key.step.value, desired.key.order_id) for desired in request.new_jobs if desired.due is None]
    due += [(Step.ALLOCATE.value, order_id) for order_id in request.due_now]
    return due if job is None else [*due, (job.step.value, job.order_id)]
