"""Scheduling rules for custom steps: when a step is called, undone and timed out."""

from collections.abc import Iterator

from orderwright.domain.custom_steps.planned_step import POINTS
from orderwright.domain.process.core.jobs import DesiredJob, JobKey, Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.custom_steps.progress import Task, blocks, is_calling, tasks, withdrawal_cause

FIRST_TIMER_PART = 2
"""The `part` of a step's `expire` job is this plus the parcel's number. Holds and authorizations use 0 and 1."""


def dependency_name(step_name: str) -> str:
    """Return the name of a custom step's circuit breaker and call pool."""
    return f"step:{step_name}"


def custom_step_jobs(view: OrderView, *, can_close: bool, has_owed_surplus: bool) -> Iterator[DesiredJob]:
    """Yield the jobs of the order's custom steps.

    `can_close` says whether only these steps keep the order open. `has_owed_surplus` says whether surplus is about to
    replace the same unshipped units.
    """
    for task in tasks(view):
        run = task.run
        cause = withdrawal_cause(view, task)
        # Unlike `is_calling`, this also holds for a dead letter: an operator can retry a call whose result still counts.
        needs_result = run.calling and not cause and run.status in {"running", "timed_out"}
        # Only a job that calls the shop's code (`calls`) waits for the step's circuit breaker.
        if needs_result or is_calling(view, task):
            yield _job(view, task, Step.CUSTOM, calls=task.step.has_run)
        elif cause or run.status == "undoing":
            yield _job(view, task, Step.UNDO, calls=task.step.has_undo and not run.undo_skipped)
        elif run.status == "planned" and _can_start(view, task, can_close=can_close, has_owed_surplus=has_owed_surplus):
            yield _job(view, task, Step.CUSTOM, calls=task.step.has_run)
        is_timed = run.status in {"running", "waiting"} and not (cause or view.order.cancelling)
        if is_timed and run.started and run.started.deadline:
            key = JobKey(view.order_id, Step.EXPIRE, FIRST_TIMER_PART + task.parcel, task.ordinal)
            yield DesiredJob(key, run.started.deadline)


def _job(view: OrderView, task: Task, step: Step, *, calls: bool) -> DesiredJob:
    key = JobKey(view.order_id, step, task.parcel, task.ordinal)
    return DesiredJob(key, dependency=dependency_name(task.step.name) if calls else "")


def _can_start(view: OrderView, task: Task, *, can_close: bool, has_owed_surplus: bool) -> bool:
    """Return whether all earlier steps have finished, and nothing is stopping or changing the order."""
    order = view.order
    payment = view.payment
    point = task.step.before
    if point != POINTS[0] and blocks(view, POINTS[POINTS.index(point) - 1], task.parcel):
        return False
    if point == "close":
        return can_close
    surcharge_awaits_step = order.editing is not None and bool(order.editing.token) and point == "authorize"
    is_changing = order.cancelling or (order.editing and not surcharge_awaits_step)
    if order.holds or is_changing or payment.needs_sync() or has_owed_surplus:
        return False
    if order.risk is None and view.has_unshipped_goods():
        return False
    # A step before `allocate` follows the authorization, unless the order is already past that point.
    return point != "allocate" or payment.authorized is not None or order.plans > 0
