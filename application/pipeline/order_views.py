"""Load orders: read their events and fold them into an `OrderView`. This is the repository of the order."""

from collections.abc import Iterable, Sequence
from itertools import groupby

from orderwright.application.pipeline.ports.store import EventReader, RecordedEvent
from orderwright.domain import process as processes
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.order_view import with_originals
from orderwright.domain.streams import require_order_id

PAGE = 500
"""How many orders to load at once."""


def read_views(store: EventReader, order_ids: Sequence[str]) -> list[OrderView]:
    """Load the current state of these orders."""
    histories = read_histories(store, order_ids)
    return [read_originals(store, view_of(order_id, events)) for order_id, events in histories.items()]


def read_originals(store: EventReader, view: OrderView) -> OrderView:
    """Return the view with the orders that it replaces, if any."""
    return with_originals(view, lambda order_id: view_of(order_id, store.read_orders([order_id])))


def read_histories(store: EventReader, order_ids: Sequence[str]) -> dict[str, list[RecordedEvent]]:
    """Return the events of each order, in the sequence of `order_ids`. An order that does not exist has none."""
    histories: dict[str, list[RecordedEvent]] = {order_id: [] for order_id in order_ids}
    for recorded in store.read_orders(order_ids):
        histories[require_order_id(recorded.stream)].append(recorded)
    return histories


def empty_view(order_id: str) -> OrderView:
    """Return a view without events, which expects the order's streams not to exist."""
    streams = (processes.order_stream, processes.payment_stream, processes.process_stream)
    return OrderView(order_id=order_id, versions={stream(order_id): 0 for stream in streams})


def view_of(order_id: str, events: Iterable[RecordedEvent]) -> OrderView:
    """Fold an order's events into its view."""
    view = empty_view(order_id)
    for stream, stream_events in groupby(events, key=lambda recorded: recorded.stream):
        view = processes.extend(view, stream, [recorded.event for recorded in stream_events])
    return view
