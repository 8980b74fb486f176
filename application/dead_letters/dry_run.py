"""Preview the retry of a dead letter (a failed job or rejected message) without changing anything.

For a failed job, this module simulates the retry on an in-memory copy of the order. The preview shows the request and
the idempotency key that the worker would send to the external service. The preview also says whether the worker would
first ask the service for the result of the previous attempt.

For a rejected message, the preview says whether the message would now pass validation.
"""

from dataclasses import dataclass
from typing import Any

from msgspec import structs

from orderwright.application.dead_letters.message_actions import MessageRetrier
from orderwright.application.ports.dead_letters import DeadLetterRecord
from orderwright.domain import process as processes
from orderwright.domain.errors import CommandRefused, OrderwrightError
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.outside import CallCustomStep
from orderwright.domain.process import OrderView, StepRetried, steps
from orderwright.domain.process.core.jobs import Job, JobKey
from orderwright.domain.process.steps import Context
from orderwright.domain.process.steps.job_descriptions import describe_job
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
    subject = f"{record.origin} ({record.size} bytes)"
    try:
        description = messages.validate(record)
    except CommandRefused as error:
        return DryRunResult(
            letter=record.id, subject=subject, outlook=f"would be rejected again: {error}", would_run=False
        )
    return DryRunResult(letter=record.id, subject=subject, outlook=description, would_run=True)


def dry_run_step(record: DeadLetterRecord, job: JobKey, view: OrderView, context: Context) -> DryRunResult:
    """Apply the retry to the order in memory and predict what the step would do."""
    if view.order.placed is None:
        description = "there is no such order; the dead letter can only be discarded"
        return DryRunResult(letter=record.id, subject=str(job), outlook=description, would_run=False)
    event = StepRetried(step=job.step, part=job.part, ordinal=job.ordinal, by="", note="", at=context.now)
    after = processes.extend(view, processes.process_stream(job.order_id), [event])
    desired_jobs = processes.react(after, context.policy)
    job_names = tuple(
        sorted(f"{desired.key.step.value} {desired.key.part}/{desired.key.ordinal}" for desired in desired_jobs)
    )
    if job not in {desired.key for desired in desired_jobs}:
        description = "the order no longer needs this step; a retry would only mark the dead letter obsolete"
        return DryRunResult(letter=record.id, subject=str(job), outlook=description, would_run=False, wants=job_names)
    return _begin_step(record, job, after, context, job_names)


def _begin_step(
    record: DeadLetterRecord, job: JobKey, view: OrderView, context: Context, desired_jobs: tuple[str, ...]
) -> DryRunResult:
    try:
        result = steps.begin(view, Job(job, 1, 0), context)
    except OrderwrightError as error:
        description = f"would fail again immediately: {error}"
        return DryRunResult(
            letter=record.id, subject=str(job), outlook=description, would_run=False, wants=desired_jobs
        )
    events = tuple(type(event).__name__ for _, stream_events in result.changes for event in stream_events)
    return DryRunResult(
        letter=record.id,
        subject=str(job),
        outlook=f"would {describe_job(view, job)}"
        if isinstance(result.request, CallCustomStep)
        else _describe_result(result, events),
        would_run=True,
        request=_format_request(result.request) if result.request else "",
        key=getattr(result.request, "key", ""),
        inquires_first=result.inquire,
        acts=result.may_resend,
        events=events,
        wants=desired_jobs,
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
    fields = {
        field.name: getattr(request, field.name)
        for field in structs.fields(request)
        if field.name in _NON_PERSONAL_FIELDS
    }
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
