"""Describe an order's job for an operator."""

from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.custom_steps.progress import FIRST_TIMER_PART, task_of
from orderwright.domain.process.steps.definitions import DEFINITIONS

_CUSTOM_STEP_VERBS = {Step.CUSTOM: "run", Step.UNDO: "undo", Step.EXPIRE: "time out"}
_PART_SUBJECTS = {Step.RETURN_LABEL: "return", Step.SURCHARGE: "edit"}  # otherwise `JobKey.part` numbers a parcel
_STEPS_WITHOUT_SUBJECT = {Step.EXPIRE, Step.CANCEL, Step.VOID}  # their `part` selects a kind of job; see `jobs.py`


def describe_job(view: OrderView, job: JobKey) -> str:
    """Return a verb phrase that names the job's custom step, parcel, return or edit. Part 0 is the whole order."""
    if job.step in _CUSTOM_STEP_VERBS:
        # Holds and authorizations also have `expire` jobs. Their `parcel` is negative, so no custom step matches.
        parcel = job.part - FIRST_TIMER_PART if job.step is Step.EXPIRE else job.part
        if custom_step := task_of(view, parcel, job.ordinal):
            return f"{_CUSTOM_STEP_VERBS[job.step]} the step {custom_step.label}"
    description = DEFINITIONS[job.step].description
    if not job.part or job.step in _STEPS_WITHOUT_SUBJECT:
        return description
    subject = _PART_SUBJECTS.get(job.step, "parcel")
    return f"{description} ({subject} {job.part})"
