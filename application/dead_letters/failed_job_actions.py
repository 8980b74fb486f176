"""Compute the changes needed to retry, discard, restore or manually resolve a failed job.

The changes consist of new events and updates to the job queue. This module writes nothing. The caller stores the
changes in one transaction.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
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
from orderwright.domain.process import Policy, StepDiscarded, StepRestored, StepRetried
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.steps.job_descriptions import describe_job
from orderwright.domain.process.steps.manual_resolution import is_rejected_refund
from orderwright.domain.streams import is_stock_stream

Change = tuple[str, Any]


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
        if not order_exists(self.record, self.context):
            return Plan(rejection=f"there is no order {decode_id(job.order_id)}; the dead letter can only be discarded")
        request, after = self._append_request("retry", StepRetried)
        if job in after.desired_jobs:
            request = replace(request, new_jobs=sorted({*request.new_jobs, after.desired_jobs[job]}), revived=[job])
        elif not is_rejected_refund(after.view, job):  # a refund may be queued
            return Plan(
                state=DeadLetterState.OBSOLETE,
                rejection="the order no longer needs this step (it has advanced or is being cancelled); marked obsolete",
            )
        wakeups = [*_wake_ups(request), (job.step.value, job.order_id)]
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
        if not order_exists(self.record, self.context):
            raise CommandRefused(f"there is no order {decode_id(self.job.order_id)}")
        request, after = self._append_request("conclude", StepDiscarded, changes)
        request = replace(request, expected={**request.expected, **stock_versions})
        next_steps = ", ".join(sorted(key.step.value for key in after.desired_jobs)) or "none"
        summary = f"{self.job} is resolved; next steps: {next_steps}"
        return Plan(request=request, state=DeadLetterState.CONCLUDED, wakeups=_wake_ups(request), summary=summary)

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
        meta = decision_meta(self.record, action, operator)
        return build_append_request(self._order, after, changes, meta, {}), after

    def _name(self) -> str:
        """Return the job's key, and say which custom step it calls."""
        job = self.job
        return f"{job} ({describe_job(self._order.view, job)})" if job.step in {Step.CUSTOM, Step.UNDO} else str(job)


def order_exists(record: DeadLetterRecord, context: DecisionContext) -> bool:
    """Return whether the dead letter is a job of an existing order."""
    return record.run is not None and context.orders[record.run.order_id].view.order.placed is not None


def _wake_ups(request: AppendRequest) -> list[tuple[str, str]]:
    due = [(desired.key.step.value, desired.key.order_id) for desired in request.new_jobs if desired.due is None]
    due += [(Step.ALLOCATE.value, order_id) for order_id in request.due_now]
    return due
