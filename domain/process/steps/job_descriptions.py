"""Describe an order's job for an operator."""

from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.custom_steps.progress import task_of
from orderwright.domain.process.custom_steps.scheduling import FIRST_TIMER_PART
from orderwright.domain.process.steps.definitions import DEFINITIONS

_CUSTOM_STEP_VERBS = {Step.CUSTOM: "run", Step.UNDO: "undo", Step.EXPIRE: "time out"}
_STEPS_WITHOUT_SUBJECT = {Step.EXPIRE, Step.CANCEL, Step.VOID}
"""The steps whose `part` selects a kind of job, such as `jobs.REFUND_APPROVAL`, and is no parcel number."""


def describe_job(view: OrderView, job: JobKey) -> str:
    """Return a verb phrase that names the job's custom step, parcel, return or edit."""
    parcel = job.part - FIRST_TIMER_PART if job.step is Step.EXPIRE else job.part
    task = task_of(view, parcel, job.ordinal) if job.step in _CUSTOM_STEP_VERBS else None
    if task:
        return f"{_CUSTOM_STEP_VERBS[job.step]} the step {task.label}"
    subject = {Step.RETURN_LABEL: "return", Step.SURCHARGE: "edit"}.get(job.step, "parcel")
    suffix = f" ({subject} {job.part})" if job.part and job.step not in _STEPS_WITHOUT_SUBJECT else ""
    return DEFINITIONS[job.step].description + suffix
