"""An order's state with the jobs that it requires."""

from collections.abc import Mapping
from typing import Self

from msgspec import Struct

from orderwright.domain import process as processes
from orderwright.domain.process import OrderView, Policy
from orderwright.domain.process.core.jobs import DesiredJob, JobKey, Step
from orderwright.domain.process.custom_steps.progress import task_of


class LoadedOrder(Struct, frozen=True, kw_only=True):
    """An order's state and the jobs that the process manager requires for it."""

    view: OrderView
    desired_jobs: Mapping[JobKey, DesiredJob]
    traceparent: str = ""

    @classmethod
    def of(cls, view: OrderView, policy: Policy, traceparent: str = "") -> Self:
        """Derive the required jobs from the view."""
        desired_jobs = {desired.key: desired for desired in processes.react(view, policy)}
        return cls(view=view, desired_jobs=desired_jobs, traceparent=traceparent)

    def is_skipped_undo(self, key: JobKey) -> bool:
        """Return whether the job only remains to wait for the end of an undo that an operator has skipped."""
        task = task_of(self.view, key) if key.step is Step.UNDO else None
        return task is not None and task.run.undo_skipped

    def expedited(self, before: Self) -> list[str]:
        """Return this order's ID in a list if its `allocate` job must run now, whenever its row says it is due.

        A waiting order looks at the stock again after it has changed, and after any time in which it had no such job,
        because it then missed the stock that arrived.
        """
        order = self.view.order
        key = JobKey(self.view.order_id, Step.ALLOCATE, 0, before.view.order.plans + 1)
        job, earlier = self.desired_jobs.get(key), before.desired_jobs.get(key)
        if job is None or self.view is before.view:
            return []
        if earlier is None:
            is_due = bool(order.backorders and job.due)
        elif order.backorders:
            is_due = job.due is None or order != before.view.order
        else:
            is_due = job.due is None and earlier.due is not None
        return [self.view.order_id] if is_due else []
