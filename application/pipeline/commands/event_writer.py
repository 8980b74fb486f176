"""Write the events that a command produced to the event store."""

from collections import Counter
from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from orderwright.application.pipeline.commands.command import Transition
from orderwright.application.pipeline.engine.append_requests import build_append_request
from orderwright.application.pipeline.engine.loaded_order import LoadedOrder
from orderwright.application.pipeline.ports.store import AppendRequest, EventStore, Meta, Transaction
from orderwright.domain.errors import VersionConflict
from orderwright.domain.order import PaymentTokenChanged
from orderwright.domain.process import OrderView, Policy, StepRetried
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.stock import StockBackordered
from orderwright.domain.streams import order_id_of


def request_for(change: Transition, policy: Policy, meta: Meta, stock_versions: Mapping[str, int]) -> AppendRequest:
    """Build the request that stores the events and updates the job queue, provided that no stream has changed."""
    before = LoadedOrder.of(change.before, policy)
    after = LoadedOrder.of(change.after, policy)
    request = build_append_request(before, after, change.events, meta, stock_versions)
    if any(isinstance(event, PaymentTokenChanged) for _, event in change.events):
        request = replace(request, is_checkout=True)  # for example, a customer tries another card after a decline
    # A new job replaces each dead-lettered one that the command retries, which makes its dead letter obsolete.
    retries = {(event.step, event.part, event.ordinal) for event in change.find(StepRetried)}
    jobs = [job for key, job in after.desired_jobs.items() if key.local in retries]
    if not jobs:
        return request
    dropped = {*request.dropped, *(job.key for job in jobs)}
    return replace(request, new_jobs=sorted({*request.new_jobs, *jobs}), dropped=sorted(dropped))


def requests_for(
    change: Transition, linked: Mapping[str, OrderView], policy: Policy, meta: Meta, stock_versions: Mapping[str, int]
) -> list[AppendRequest]:
    """Return the request for the command's order, then one per linked order. Append them in one transaction."""
    new_orders = {order_id for order_id, view in linked.items() if not view.order.placed}

    def owner(stream: str, event: object) -> str | None:
        """Store a new order's queue entries with it, so that no event names the order before its `OrderPlaced`."""
        if isinstance(event, StockBackordered) and event.order_id in new_orders:
            return event.order_id
        return order_id_of(stream)

    own = [(stream, event) for stream, event in change.events if owner(stream, event) not in linked]
    appended = Counter(stream for stream, _ in own)
    requests = [request_for(Transition(change.before, own, change.after), policy, meta, stock_versions)]
    for order_id, view in sorted(linked.items()):
        changes = tuple((stream, (event,)) for stream, event in change.events if owner(stream, event) == order_id)
        versions = {name: stock_versions[name] + appended[name] for name, _ in changes if name in stock_versions}
        linked_meta = replace(meta, command_id=f"linked:{order_id}:{meta.command_id}", correlation_id=order_id)
        requests.append(request_for(Transition.of(view, changes), policy, linked_meta, versions))
    return requests


def append(target: EventStore | Transaction, requests: Sequence[AppendRequest]) -> None:
    """Append the requests. Raise `VersionConflict` if another writer changed a stream or used the key first."""
    for request, result in zip(requests, target.append(requests), strict=True):
        if result.outcome != "appended":
            raise VersionConflict(result.stream or request.lock, expected=result.expected, current=result.current)


def wake_ups_for(requests: Sequence[AppendRequest]) -> list[tuple[str, str]]:
    """Return the step and order ID of each job that the requests make due now."""
    due = [(job.key.step.value, job.key.order_id) for item in requests for job in item.new_jobs if job.due is None]
    return due + [(Step.ALLOCATE.value, order_id) for item in requests for order_id in item.due_now]
