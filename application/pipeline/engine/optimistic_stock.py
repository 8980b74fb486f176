"""Optimistic concurrency control for stock: validate, under the lock, steps that ran on the cached stock.

Other workers change a popular SKU all the time, so comparing versions would reject most results. But allocations and
shipments of different orders commute while no order waits for the SKU and its units suffice for all of them. After such
events, a result needs only new expected versions. After any other event, the worker runs the steps again under the
lock, so it never runs them more than twice.

Every decision about a backorder queue is made under the lock, because a place in the queue depends on the time and on
the other orders.
"""

from collections import Counter
from collections.abc import Container, Iterable, Mapping, Sequence

from msgspec.structs import replace

from orderwright.application.pipeline.engine.batch_part import Part
from orderwright.application.pipeline.ports.store import AppendRequest, RecordedEvent
from orderwright.domain.process.steps import StockBook
from orderwright.domain.process.stock.backorders import claimed_stock
from orderwright.domain.stock import StockAllocated, StockEvent, StockShipped
from orderwright.domain.streams import split_fulfillment_id


def may_decide_before_lock(part: Part, cached: StockBook) -> bool:
    """Return whether the part's steps may run on the cached stock.

    Each allocation of an untracked SKU also adjusts its stock, so concurrent workers would always have to repeat it.
    Repeating the step of a failed call would spend the retry budget twice.
    """
    if part.linked or any(claimed_stock(order.view) for order in part.orders.values()):
        return False
    if any(isinstance(response, Exception) for inputs in part.inputs.values() for _, response in inputs.responses):
        return False
    stocks = (cached[stream] for stream in part.stock_streams)
    return all(stock.is_tracked and not stock.backorders for stock in stocks)


def has_queue(book: StockBook, streams: Iterable[str]) -> bool:
    """Return whether an order has a place in the backorder queue of one of these streams."""
    return any(book[stream].backorders for stream in streams)


def rebase(
    requests: Sequence[AppendRequest], missed: Sequence[RecordedEvent], locked: StockBook
) -> list[AppendRequest] | None:
    """Apply the requests' stock events to `locked`, and return the requests with current expected versions.

    `missed` has the events of `locked` that the steps did not see. If they invalidate a request, return None and leave
    `locked` unchanged.
    """
    order_ids = {request.lock for request in requests}
    if not all(_allocates_or_ships_other_order(recorded.event, order_ids) for recorded in missed):
        return None
    missed_counts = Counter(recorded.stream for recorded in missed)
    events = [(stream, event) for request in requests for stream, event in request.events if stream in locked]
    if not all(isinstance(event, StockAllocated | StockShipped) for stream, event in events if stream in missed_counts):
        return None
    savepoint = locked.savepoint()
    for stream, event in events:
        locked.apply(stream, [event])
    if any(locked[stream].unallocated() < locked[stream].reserved for stream in missed_counts):
        locked.roll_back(savepoint)
        return None
    return [_with_later_versions(request, missed_counts) for request in requests]


def _allocates_or_ships_other_order(event: StockEvent, order_ids: Container[str]) -> bool:
    """An order can be newer than the cached stock. A step that missed its allocation would deduct no units."""
    if not isinstance(event, StockAllocated | StockShipped):
        return False
    order_id, _ = split_fulfillment_id(event.fulfillment_id)
    return order_id not in order_ids


def _with_later_versions(request: AppendRequest, missed_counts: Mapping[str, int]) -> AppendRequest:
    expected = {stream: version + missed_counts.get(stream, 0) for stream, version in request.expected.items()}
    return replace(request, expected=expected)
