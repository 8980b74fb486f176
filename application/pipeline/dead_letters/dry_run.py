"""Preview the retry of a dead letter (a failed job or rejected message) without changing anything.

For a failed job, this module simulates the retry on an in-memory copy of the order. The preview shows the request and
the idempotency key that the worker would send to the external service. The preview also says whether the worker would
first ask the service for the result of the previous attempt.

For a rejected message, the preview says whether its consumer would now accept it.
"""

from dataclasses import dataclass
from functools import partial
from typing import Any

from msgspec import structs

from orderwright.application.pipeline.dead_letters.decisions import MessageRetrier
from orderwright.application.pipeline.ports.dead_letters import DeadLetterRecord
from orderwright.application.pipeline.queries.job_descriptions import describe_job
from orderwright.domain import process as processes
from orderwright.domain.errors import CommandRefused, OrderwrightError
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.outside import CallCustomStep
from orderwright.domain.process import OrderView, StepRetried, steps
from orderwright.domain.process.core.jobs import Job, JobKey
from orderwright.domain.process.payments.earlier_refunds import awaits_decision
from orderwright.domain.process.steps import Context
from orderwright.domain.values import Money


@dataclass(frozen=True, slots=True, kw_only=True)
class DryRunResult:
    """The predicted effect of a retry. `outlook` is a summary; `wants` lists the jobs that would be scheduled."""

    letter: int
    subject: str
    outlook: str
    would_run: bool
    request: str = ""
    key: str = ""
    inquires_first: bool = False
    acts: bool = True
    events: tuple[str, ...] = ()
    wants: tuple[str, ...] = ()


def dry_run_message(record: DeadLetterRecord, messages: MessageRetrier) -> DryRunResult:
    """Predict whether the message's consumer would accept it now."""
    prediction = partial(DryRunResult, letter=record.id, subject=f"{record.origin} ({record.size} bytes)")
    try:
        return prediction(outlook=messages.preview(record), would_run=True)
    except CommandRefused as error:
        return prediction(outlook=f"would be rejected again: {error}", would_run=False)


def dry_run_step(record: DeadLetterRecord, job: JobKey, view: OrderView, context: Context) -> DryRunResult:
    """Apply the retry to the order in memory and predict what the step would do."""
    prediction = partial(DryRunResult, letter=record.id, subject=str(job))
    if view.order.placed is None:
        return prediction(outlook="there is no such order; the dead letter can only be discarded", would_run=False)
    retried = StepRetried(step=job.step, part=job.part, ordinal=job.ordinal, by="", note="", at=context.now)
    after = processes.extend(view, processes.process_stream(job.order_id), [retried])
    desired_jobs = [desired.key for desired in processes.react(after, context.policy)]
    wants = tuple(sorted(f"{key.step.value} {key.part}/{key.ordinal}" for key in desired_jobs))
    if job not in desired_jobs:
        outlook = "the order no longer needs this step; a retry would only mark the dead letter obsolete"
        return prediction(outlook=outlook, would_run=False, wants=wants)
    try:
        result = steps.begin(after, Job(job, 1, 0), context)
    except OrderwrightError as error:
        return prediction(outlook=f"would fail again immediately: {error}", would_run=False, wants=wants)
    events = tuple(type(event).__name__ for _, stream_events in result.changes for event in stream_events)
    is_custom_step = isinstance(result.request, CallCustomStep)
    outlook = f"would {describe_job(after, job)}" if is_custom_step else _describe_result(result, events)
    if awaits_decision(view, job[1:]):
        outlook = "would pay this refund in full, without deducting the earlier refund that it may repeat"
    return prediction(
        outlook=outlook,
        would_run=True,
        request=_format_request(result.request) if result.request else "",
        key=getattr(result.request, "key", ""),
        inquires_first=result.inquire,
        acts=result.may_resend,
        events=events,
        wants=wants,
    )


def _describe_result(result: steps.StepResult, events: tuple[str, ...]) -> str:
    if result.request is None:
        return f"would run without calling an external service: {', '.join(events) or 'nothing to record yet'}"
    name = type(result.request).__name__
    if not result.may_resend:
        return f"would only look up the status of {name}: the idempotency key may have expired"
    if result.inquire:
        return f"would look up the status of {name} first, and send the request only if the service has no record of it"
    return f"would make the request {name}"


def _format_request(request: Any) -> str:  # noqa: ANN401 - any request
    """Format the request as one line, without personal data."""
    fields = {name: value for name, value in structs.asdict(request).items() if name in _NON_PERSONAL_FIELDS}
    return f"{type(request).__name__}({', '.join(f'{name}={_format_value(value)}' for name, value in fields.items())})"


_NON_PERSONAL_FIELDS = frozenset(
    {
        "order_id",
        "total",
        "country",
        "amount",
        "authorization",
        "fulfillment_id",
        "warehouse",
        "units",
        "tracking",
        "template",
    }
)


def _format_value(value: object) -> str:
    if isinstance(value, Money):
        return f"{value.amount} {value.currency}"
    return ascii(decode_id(value) if isinstance(value, str) else value)[:80]
