"""Build the jobs that the scheduling rules return. A job without a due time is due immediately.

A job's ordinal is usually the number of earlier runs of its step plus one, so each new run gets a new `JobKey`.
"""

from datetime import datetime

from orderwright.domain.process.core.job_meanings import Meaning, job_key
from orderwright.domain.process.core.jobs import DesiredJob, JobKey, Step
from orderwright.domain.process.core.order_view import OrderView


def step_job(view: OrderView, step: Step, part: int = 0, ordinal: int = 1, due: datetime | None = None) -> DesiredJob:
    """Return a job. `part` is the number of a parcel, a return or an edit, or 0 for the whole order."""
    return DesiredJob(JobKey(view.order_id, step, part, ordinal), due)


def job_for(view: OrderView, meaning: Meaning, due: datetime | None = None) -> DesiredJob:
    """Return a job of a step that runs several kinds of job. For example, `ApplyEdit` is a `cancel` job."""
    return DesiredJob(job_key(view.order_id, meaning), due)
