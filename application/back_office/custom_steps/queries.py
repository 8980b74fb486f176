"""Describe the custom steps that one order has or lacks, and list the unfinished steps of all open orders."""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from datetime import datetime
from typing import Any

import msgspec

from orderwright.application.back_office.custom_steps.definition import CustomStep
from orderwright.application.back_office.custom_steps.functions import select_steps
from orderwright.application.pipeline.engine.service_messages import reveal_message
from orderwright.application.pipeline.order_views import readable_views
from orderwright.application.pipeline.ports.encryption import Decryptor, KeyStore
from orderwright.application.pipeline.ports.store import EventReader
from orderwright.application.pipeline.queries.open_enum import OpenEnum
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.custom_steps.state import Status
from orderwright.domain.errors import Misconfigured
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.job_meanings import job_key
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.custom_steps import progress
from orderwright.domain.process.custom_steps.progress import Task
from orderwright.domain.process.custom_steps.steps import current_subject
from orderwright.domain.public_model import PublicModel

PAGE_SIZE = 200

FindOrders = Callable[[str, int], Sequence[str]]
"""Given (after, limit), returns the IDs of open orders, in ascending order."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OrderStep(PublicModel):
    """The state of one custom step, for the whole order or for one parcel."""

    order_id: str
    name: str
    before: str
    parcel: int | None
    status: OpenEnum[Status]
    key: str | None
    """The idempotency key that the step's code received. None until the step starts."""
    started_at: datetime | None
    deadline: datetime | None
    reason: str | None
    """Why the step was refused. A reason from `CompleteStep` is shown only with personal data."""
    data: dict[str, Any] | None = field(repr=False)
    """What the step returned. None unless the caller asked for personal data."""


def order_steps(view: OrderView, keys: Decryptor | None = None) -> tuple[OrderStep, ...]:
    """Return the order's steps. They include their data and reported refusals only if `keys` is given."""
    return tuple(_describe(view, task, keys) for task in progress.tasks(view))


def unfinished_steps(store: EventReader, find_orders: FindOrders, after: str = "") -> Iterator[OrderStep]:
    """Yield the steps of open orders that are not finished, starting after the encoded order ID `after`."""
    for view in open_orders(store, find_orders, after):
        yield from (
            _describe(view, task, None) for task in progress.tasks(view) if not progress.is_finished(view, task)
        )


def unfinished_step_rows(store: EventReader, find_orders: FindOrders) -> Iterator[dict[str, Any]]:
    """Yield the fields of each unfinished step, with its `listed_status`."""
    for view in open_orders(store, find_orders):
        for task in progress.tasks(view):
            if not progress.is_finished(view, task):
                yield asdict(_describe(view, task, None)) | {"status": listed_status(view, task)}


def listed_status(view: OrderView, task: Task) -> str:
    """Return the run's status, or `failed` or `undo_failed` if it waits for a job that is a dead letter."""
    status = task.run.status
    if status == "undoing" and not progress.is_undoing(view, task):
        return "undo_failed"
    if status in {"planned", "running"} and progress.has_failed(view, task):
        return "failed"
    return status


def has_step(view: OrderView, name: str) -> bool:
    return any(step.name == name for step in view.process.custom_steps.planned)


def lacks_step(view: OrderView, step: CustomStep, keys: Callable[[], KeyStore | None]) -> bool:
    """Return whether the order was planned without a step that it needs and can still get.

    Raises `ConditionFailed` if the step's `when` fails.
    """
    if not _can_add(view, step):
        return False
    key_store = keys() if step.when else None
    person = key_store.decrypt_person(view.placed.person) if key_store else None
    return bool(select_steps([step], current_subject(view), person))


def with_prefetched_keys(
    views: Iterable[OrderView], steps: Collection[CustomStep], keys: Callable[[], KeyStore]
) -> Iterator[OrderView]:
    """Yield the orders, loading the keys that `lacks_step` needs with one query per page."""
    for page in batches(views, PAGE_SIZE):
        owners = {view.placed.person.owner for view in page for step in steps if step.when and _can_add(view, step)}
        if owners:
            with suppress(Misconfigured):  # `lacks_step` raises it again
                keys().fetch(owners)
        yield from page


def open_orders(store: EventReader, find_orders: FindOrders, after: str = "") -> Iterator[OrderView]:
    """Yield the orders that are still open, reading one page at a time."""
    while order_ids := find_orders(after, PAGE_SIZE):
        yield from (view for view in readable_views(store, order_ids).values() if not view.order.closed)
        after = order_ids[-1]


def step_reason(view: OrderView, task: Task, keys: Decryptor) -> str:
    """Return the decrypted reason that the step's function or an operator gave, or an empty string."""
    call = job_key(view.order_id, task.job(Step.CUSTOM))
    return reveal_message(task.run.reason, view, call, keys) or keys.decrypt_note(task.run.refusal)


def _can_add(view: OrderView, step: CustomStep) -> bool:
    return not (has_step(view, step.name) or progress.awaits_planning(view) or progress.has_passed(view, step.before))


def _describe(view: OrderView, task: Task, keys: Decryptor | None) -> OrderStep:
    run = task.run
    data = None
    if keys and run.data:
        with suppress(msgspec.DecodeError):  # the placeholder of erased data
            data = msgspec.json.decode(keys.decrypt_note(run.data), type=dict[str, Any])
    reason = step_reason(view, task, keys) if keys else run.reason
    return OrderStep(
        order_id=decode_id(view.order_id),
        name=task.step.name,
        before=task.step.before,
        parcel=task.parcel or None,
        status=run.status,
        key=run.started.key if run.started else None,
        started_at=run.started.at if run.started else None,
        deadline=run.started.deadline if run.started else None,
        reason=(reason or None) if run.status == "refused" else None,
        data=data,
    )
