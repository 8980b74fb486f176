"""Decide what a signal from a person or another system does to a custom step. Raises `CommandRefused`."""

from datetime import datetime

from orderwright.domain.custom_steps.events import CustomStepWithdrawn
from orderwright.domain.custom_steps.state import Run
from orderwright.domain.errors import CommandRefused, NotFound
from orderwright.domain.personal import Note
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.custom_steps import progress
from orderwright.domain.process.custom_steps.progress import Task


def find_parcel(view: OrderView, name: str, parcel: int | None) -> int:
    """Return the parcel that a signal refers to, or 0 for the whole order."""
    planned = {step.name: step for step in view.process.custom_steps.planned}
    if name not in planned:
        if parcel is None and view.order.risk is None:  # the steps are not planned yet, or are planned again
            return 0
        raise NotFound(f"the order has no step {name!r}; its steps: {', '.join(planned) or 'none'}", field="name")
    if planned[name].before != "dispatch":
        if parcel is not None:
            raise CommandRefused(f"the step {name} belongs to the whole order; omit the parcel", field="parcel")
        return 0
    parcels = progress.physical_parcels(view)
    if parcel is None:
        # A repeated signal for one parcel must never complete the parcel that replaced it.
        if len(parcels) > 1:
            numbers = ", ".join(map(str, parcels))
            raise CommandRefused(
                f"the step {name} runs for each parcel; choose one of {numbers}", field="parcel", code="parcel_required"
            )
        return parcels[0] if parcels else 0
    if parcel not in parcels:
        raise NotFound(f"the order has no parcel {parcel}", field="parcel")
    return parcel


def parse_key(view: OrderView, name: str, key: str) -> tuple[int, int]:
    """Return the parcel and the run number in a step's idempotency key."""
    prefix, _, number = key.rpartition(":")
    for task in progress.tasks(view):
        is_own = task.step.name == name and progress.step_key(view, task).rpartition(":")[0] == prefix
        if is_own and number in map(str, range(1, task.run.number + 1)):
            return task.parcel, int(number)
    raise NotFound(f"the step {name} of this order has no such key", field="step_key")


def find_task(view: OrderView, name: str, parcel: int) -> Task | None:
    return next((task for task in progress.tasks(view) if (task.step.name, task.parcel) == (name, parcel)), None)


def obsolete_reason(view: OrderView, name: str, parcel: int) -> str:
    """Return why the step no longer takes a result, or an empty string if it does."""
    task = find_task(view, name, parcel)
    run = view.process.custom_steps.run(name, parcel)
    is_cancelling = view.order.cancelling and view.order.is_ending() and not view.handed_over()
    if is_cancelling or progress.is_cancelled(view, parcel) or run.status == "cancelled":
        return f"{'the parcel' if parcel else 'the order'} is cancelled"
    if run.status == "undoing" or (task and progress.withdrawal_cause(view, task)):
        return "this run of the step was withdrawn, and the step will run again"
    if task is None and (parcel or view.order.closed):
        return "the parcel has shipped" if parcel else "the order is closed"
    return ""


def outcome_of(run: Run) -> str:
    """Return the status that the run has, or will have because of an early signal."""
    return "done" if run.signaled_early and run.status in {"planned", "running"} else run.status


def task_to_retry(view: OrderView, name: str, parcel: int) -> Task:
    task = find_task(view, name, parcel)
    if task is None or task.run.status not in {"refused", "timed_out"}:
        status = view.process.custom_steps.run(name, parcel).status
        advice = "; use `orderwright steps repeat`" if status in {"done", "skipped"} else ""
        if task and progress.has_failed(view, task):
            raise CommandRefused(f"the step {name} has failed with an error; use `orderwright dlq retry`")
        raise CommandRefused(
            f"only a refused or timed-out step can run again, and the status of {name} is {status}{advice}"
        )
    return task


def task_to_repeat(view: OrderView, name: str, parcel: int) -> Task:
    task = find_task(view, name, parcel)
    if task is None or task.run.status not in {"done", "skipped"}:
        raise CommandRefused(f"only a step that is done or skipped can be repeated, and {name} is not finished")
    return task


def unrepeatable_reason(view: OrderView, task: Task) -> str:
    """Return why it is too late to repeat a finished step, or an empty string."""
    if view.order.closed:
        return "the order is closed"
    if task.parcel:
        return "the parcel has shipped" if progress.may_have_left(view, task.parcel) else ""
    has_shipped = any(progress.may_have_left(view, number) for number in progress.physical_parcels(view))
    if has_shipped and _needs_undo(task) and task.step.before != "close":
        return "goods have shipped, so the step can no longer be undone"
    return ""


def run_again(view: OrderView, task: Task, *, by: str, note: Note, at: datetime) -> CustomStepWithdrawn:
    """Withdraw the run, so that the step runs again with a new key."""
    name = task.step.name
    if progress.is_calling(view, task):
        or_skip = "" if progress.is_finished(view, task) else ", or skip the step"
        raise CommandRefused(f"a worker is still calling the step {name}; wait for the result{or_skip}")
    return CustomStepWithdrawn(
        name=name, parcel=task.parcel, cause="retried", needs_undo=_needs_undo(task), by=by, note=note, at=at
    )


def _needs_undo(task: Task) -> bool:
    return task.step.has_undo and task.run.started is not None
