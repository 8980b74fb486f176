"""Build an `AppendRequest`, which tells the event store to save an order's new events and update the order's jobs.

Use this module when a change comes from outside the order's normal processing, such as from an operator's command.
`order_runner` builds the requests for normal processing.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from orderwright.application.pipeline.engine.loaded_order import LoadedOrder
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.context import Context, after
from orderwright.domain.process.stock import backorders


def build_append_request(
    before: LoadedOrder,
    after: LoadedOrder,
    events: Sequence[tuple[str, Any]],
    meta: Meta,
    other_versions: Mapping[str, int],
) -> AppendRequest:
    """Return a request that stores the events and updates the jobs. `other_versions` adds version checks."""
    # The store replaces a job unless it is running. A skipped undo thus no longer waits for its circuit breaker.
    replaced = {key for key, job in before.desired_jobs.items() if after.is_skipped_undo(key) and job.dependency}
    kept = (before.desired_jobs.keys() & after.desired_jobs.keys()) - replaced
    return AppendRequest(
        lock=before.view.order_id,
        expected={stream: 0 for stream, _ in events} | dict(before.view.versions) | dict(other_versions),
        events=events,
        meta=meta,
        new_jobs=sorted(job for key, job in after.desired_jobs.items() if key not in kept),
        dropped=sorted(before.desired_jobs.keys() - kept),
        due_now=after.expedited(before),
    )


def with_claims(request: AppendRequest, view: OrderView, context: Context) -> AppendRequest:
    """Add what the request's events do to the order's claims on stock, and wake the orders that gain from that."""
    mark = context.stock.savepoint()
    changed = after(view, tuple((stream, (event,)) for stream, event in request.events))
    changes = backorders.update_claims(view, changed, context)
    versions = {stream: context.stock.version(stream) - len(events) for stream, events in changes}
    return replace(
        request,
        expected=versions | dict(request.expected),
        events=[*request.events, *((stream, event) for stream, events in changes for event in events)],
        due_now=list(dict.fromkeys([*request.due_now, *context.stock.newly_fillable_orders(mark)])),
    )
