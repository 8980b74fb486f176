"""Find orders whose jobs are missing from the job queue, and recreate those jobs.

Jobs can be lost when an operator restores a backup or deletes rows by accident. This module reads an order's events to
determine which jobs the order needs.

Finding and recreating jobs both use constant memory, and both are safe while workers are running. If this module
recreates a job that has just finished, a worker discards the duplicate job.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Protocol

from orderwright.application.pipeline.damaged_orders import omit
from orderwright.application.pipeline.feed.reader import LogReader, Progress
from orderwright.application.pipeline.order_views import PAGE, read_views, readable_views
from orderwright.application.pipeline.ports.store import EventReader, ReservationStore
from orderwright.application.support.diagnostics.failpoints import reach
from orderwright.domain import process as processes
from orderwright.domain.id_encoding import shell_quote_id
from orderwright.domain.order import OrderPlaced
from orderwright.domain.process import OrderView, Policy
from orderwright.domain.process.core.jobs import DesiredJob, JobKey

FindMissing = Callable[[Iterable[JobKey]], Sequence[JobKey]]
"""Returns those of the jobs that have no row in the job queue."""


class JobQueueStore(EventReader, Protocol):
    """The store operations needed to rebuild the job queue."""

    def enqueue_missing(self, jobs: Iterable[DesiredJob]) -> int: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class RebuildResult:
    """Rebuild counts: orders scanned, jobs that should exist (`wanted`) and jobs that had to be inserted.

    `reservations` is the number of stock reservations whose end had to be restored.
    """

    orders: int
    wanted: int
    missing: int
    reservations: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class StuckOrder:
    """An open order that cannot advance. `discarded` is true if an operator discarded its dead letter."""

    order_id: str
    why: str
    discarded: bool = False


def rebuild_job_queue(
    store: JobQueueStore, policy: Policy, *, on_progress: Progress = lambda _done, _total: None
) -> RebuildResult:
    """Insert all missing job queue rows. Idempotent, and safe while workers are running."""
    orders = required = missing = 0
    for views in iter_orders(store, on_progress):
        jobs = [job for view in views for job in _expected_jobs(view, policy)]
        orders, required, missing = orders + len(views), required + len(jobs), missing + store.enqueue_missing(jobs)
    return RebuildResult(orders=orders, wanted=required, missing=missing)


def rebuild_reservation_ends(store: EventReader, reservations: ReservationStore) -> int:
    """Derive the table from which the relay expires reservations. Return how many rows were missing or wrong."""
    pages = LogReader(store, on_damage=omit).pages("reservation", size=PAGE)
    return sum(reservations.repair({recorded.event.reservation for recorded in page}) for page in pages if page)


def audit(
    store: EventReader, policy: Policy, missing: FindMissing, *, on_progress: Progress = lambda _done, _total: None
) -> Iterator[StuckOrder]:
    """Yield open orders that have no jobs or lack a queue row. Check each twice, because it may have just advanced."""
    for views in iter_orders(store, on_progress):
        candidates = _find_stuck(views, policy, missing)
        if candidates:
            yield from find_stuck_orders(store, policy, missing, list(candidates))


def find_stuck_orders(
    store: EventReader, policy: Policy, missing: FindMissing, order_ids: Sequence[str]
) -> Iterable[StuckOrder]:
    """Reload these orders and return those that are stuck."""
    return _find_stuck(read_views(store, order_ids), policy, missing).values()


def iter_orders(store: EventReader, on_progress: Progress) -> Iterator[list[OrderView]]:
    """Yield all orders in pages, oldest first. A damaged order is omitted."""
    log = LogReader(store, on_progress, on_damage=omit)
    for page in log.pages("order", size=PAGE):
        placed = [recorded.event.order_id for recorded in page if isinstance(recorded.event, OrderPlaced)]
        if placed:
            reach("rebuilding_work")
            yield list(readable_views(store, placed).values())
    on_progress(log.end, log.end)


def _expected_jobs(view: OrderView, policy: Policy) -> list[DesiredJob]:
    """Return the jobs that should be queued. Exclude discarded dead letters, which a new row would retry."""
    discarded = view.process.discarded
    return [job for job in processes.react(view, policy) if job.key.local not in discarded]


def _find_stuck(views: Sequence[OrderView], policy: Policy, missing: FindMissing) -> dict[str, StuckOrder]:
    stuck = {view.order_id: _explain_stuck(view, policy) for view in views if processes.is_stuck(view, policy)}
    required = [job.key for view in views for job in _expected_jobs(view, policy)]
    for key in missing(required):
        reason = f"{key} is missing from the job queue: run `orderwright jobs rebuild`"
        stuck.setdefault(key.order_id, StuckOrder(order_id=key.order_id, why=reason))
    return stuck


def _explain_stuck(view: OrderView, policy: Policy) -> StuckOrder:
    """Explain why an order is stuck: it has no next step, or all its jobs were discarded."""
    discarded = sorted(str(job.key) for job in processes.react(view, policy) if job.key.local in view.process.discarded)
    if not discarded:
        return StuckOrder(order_id=view.order_id, why="the order is open but has no next step")
    reason = f"the dead letter of {', '.join(discarded)} was discarded: {recovery_commands(view)}"
    return StuckOrder(order_id=view.order_id, why=reason, discarded=True)


def recovery_commands(view: OrderView) -> str:
    """Return the commands that resume or cancel an order whose dead letter was discarded."""
    restore = f"orderwright dlq restore --all-matching order={view.order_id} --reason ..."
    return f"{restore}, or orderwright orders cancel {shell_quote_id(view.order_id)}" if view.can_cancel() else restore
