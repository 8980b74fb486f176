"""Build an `AppendRequest`, which tells the event store to save an order's new events and update the order's jobs.

Use this module when a change comes from outside the order's normal processing, such as from an operator's command.
`order_runner` builds the requests for normal processing.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from orderwright.application.engine.order_runner import LoadedOrder
from orderwright.application.ports.store import AppendRequest, Meta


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
