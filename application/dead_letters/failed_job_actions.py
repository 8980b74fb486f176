"""Work out what to store when an operator retries, discards, restores or resolves a failed job.

Each action produces an event for the job's order and a matching job queue update. If the order does not exist, the
operator can only discard the job, and the event goes to a separate stream. If the job's row is missing from the job
queue, a retry recreates the row in the same transaction.
"""

from collections.abc import Sequence
from typing import Any

from orderwright.application.dead_letters.action_types import DecisionContext, Operator, Plan, decision_meta
from orderwright.application.engine.order_runner import LoadedOrder
from orderwright.application.ports.dead_letters import DeadLetterRecord, DeadLetterState
from orderwright.application.ports.store import AppendRequest
from orderwright.domain import process as processes
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import Policy, StepDiscarded, StepRestored, StepRetried
from orderwright.domain.process.jobs import RunKey
from orderwright.domain.process.steps.manual_resolution import is_rejected_refund

Change = tuple[str, Any]


def plan_retry(
    record: DeadLetterRecord, run: RunKey, context: DecisionContext, policy: Policy, operator: Operator
) -> Plan:
    """Plan to reschedule the run and reset its attempt and crash counts."""
    order = context.orders[run.order_id]
    if order.view.order.placed is None:
        return Plan(rejection=f"there is no order {decode_id(run.order_id)}; it can only be discarded")
    event = StepRetried(
        step=run.step, part=run.part, ordinal=run.ordinal, by=operator.by, note=operator.reason, at=context.now
    )
    request, after = _append_request(record, order, [_on_process(run, event)], "retry", policy, operator, revived=run)
    if run not in after.desired_runs and not is_rejected_refund(after.view, run):  # a refund may be queued
        return Plan(
            state=DeadLetterState.OBSOLETE,
            rejection="the order no longer needs this step (it has advanced or is being cancelled); marked obsolete",
        )
    return Plan(
        request=request, state=DeadLetterState.RETRIED, wakeups=_wake_ups(request, run), summary=f"{run} is due again"
    )


def plan_discard(
    record: DeadLetterRecord, run: RunKey, context: DecisionContext, policy: Policy, operator: Operator
) -> Plan:
    """Plan to discard the run. Its order stays blocked until an operator cancels it or restores the dead letter."""
    event = StepDiscarded(
        step=run.step, part=run.part, ordinal=run.ordinal, by=operator.by, note=operator.reason, at=context.now
    )
    request, _ = _append_request(
        record, context.orders[run.order_id], [_on_process(run, event)], "discard", policy, operator
    )
    return Plan(
        request=request,
        state=DeadLetterState.DISCARDED,
        summary=f"{run} will not be retried; cancel the order or restore the dead letter",
    )


def plan_restore(
    record: DeadLetterRecord, run: RunKey, context: DecisionContext, policy: Policy, operator: Operator
) -> Plan:
    """Plan to reopen the discarded dead letter."""
    event = StepRestored(
        step=run.step, part=run.part, ordinal=run.ordinal, by=operator.by, note=operator.reason, at=context.now
    )
    request, _ = _append_request(
        record, context.orders[run.order_id], [_on_process(run, event)], "restore", policy, operator
    )
    return Plan(request=request, state=DeadLetterState.OPEN, summary=f"{run} is a dead letter again")


def plan_resolution(
    record: DeadLetterRecord,
    run: RunKey,
    context: DecisionContext,
    policy: Policy,
    operator: Operator,
    changes: Sequence[Change],
) -> Plan:
    """Plan a manual resolution. `changes` record the outcome; `StepDiscarded` records the operator and reason."""
    order = context.orders[run.order_id]
    if order.view.order.placed is None:
        raise CommandRefused(f"there is no order {decode_id(run.order_id)}")
    event = StepDiscarded(
        step=run.step, part=run.part, ordinal=run.ordinal, by=operator.by, note=operator.reason, at=context.now
    )
    request, after = _append_request(record, order, [*changes, _on_process(run, event)], "conclude", policy, operator)
    next_steps = ", ".join(sorted(key.step.value for key in after.desired_runs)) or "none"
    return Plan(
        request=request,
        state=DeadLetterState.CONCLUDED,
        wakeups=_wake_ups(request),
        summary=f"{run} is resolved; next steps: {next_steps}",
    )


def order_exists(record: DeadLetterRecord, context: DecisionContext) -> bool:
    """Return whether the dead letter is a run of an existing order."""
    return record.run is not None and context.orders[record.run.order_id].view.order.placed is not None


def _append_request(  # noqa: PLR0913 - the parts of an append request
    record: DeadLetterRecord,
    order: LoadedOrder,
    changes: Sequence[Change],
    action: str,
    policy: Policy,
    operator: Operator,
    *,
    revived: RunKey | None = None,
) -> tuple[AppendRequest, LoadedOrder]:
    """Return the append request for these events and the resulting order state."""
    view = order.view
    for stream, event in changes:
        if not stream.startswith("stock-"):
            view = processes.extend(view, stream, [event])
    after = LoadedOrder.of(view, policy)
    request = AppendRequest(
        lock=view.order_id,
        expected={stream: 0 for stream, _ in changes} | dict(order.view.versions),
        events=changes,
        meta=decision_meta(record, action, operator),
        wanted=sorted(
            desired for key, desired in after.desired_runs.items() if key not in order.desired_runs or key == revived
        ),
        dropped=sorted(order.desired_runs.keys() - after.desired_runs.keys()),
        revived=[revived] if revived and revived in after.desired_runs else [],
    )
    return request, after


def _on_process(run: RunKey, event: StepRetried | StepDiscarded | StepRestored) -> Change:
    return processes.process_stream(run.order_id), event


def _wake_ups(request: AppendRequest, run: RunKey | None = None) -> list[tuple[str, str]]:
    due = [(desired.key.step.value, desired.key.order_id) for desired in request.wanted if desired.due is None]
    return due if run is None else [*due, (run.step.value, run.order_id)]
