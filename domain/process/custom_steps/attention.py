"""The needs-attention items for custom steps that were refused or timed out."""

from collections.abc import Iterator

from orderwright.domain.process.core.attention_item import Action, ActionName, Item, Kind
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.custom_steps import progress


def stopped_step_items(view: OrderView) -> Iterator[Item]:
    for task in progress.tasks(view):
        run = task.run
        if run.status in {"refused", "timed_out"} and not progress.withdrawal_cause(view, task):
            outcome = "timed out" if run.status == "timed_out" else "was refused"
            names = (ActionName.RETRY_STEP, ActionName.COMPLETE_STEP, ActionName.SKIP_STEP)
            or_cancel = ", or cancel the order" if view.can_cancel() else ""
            key = progress.step_key(view, task)
            actions = [Action(name, view.order_id, step=task.step.name, parcel=task.parcel, item=key) for name in names]
            yield Item(
                kind=Kind.CUSTOM_STEP,
                key=item_key(task),
                tag=f"step {task.label} {run.status.replace('_', ' ')}",
                problem=f"The step {task.label} {outcome}" + (f": {run.reason}" if run.reason else ""),
                action=f"Fix the cause and run the step again. You can also complete or skip it{or_cancel}.",
                actions=tuple(actions),
            )


def item_key(task: progress.Task) -> str:
    """Return the key of the item about a step that was refused or timed out."""
    return f"step-{task.step.name}-{task.parcel}-{task.run.number}-{task.run.status}"
