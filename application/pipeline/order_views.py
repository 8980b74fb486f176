"""Load orders: read their events and fold them into an `OrderView`. This is the repository of the order.

`read_each` gives a result or a named failure for each order. The `readable` functions build on it, and omit the damaged
orders as `damaged_orders` describes. The other functions raise `DamagedOrder`.
"""

from collections.abc import Callable, Iterable, Sequence
from itertools import groupby
from typing import NamedTuple, TypeVar

from orderwright.application.pipeline.damaged_orders import DamagedOrder, IncompleteRead, omit
from orderwright.application.pipeline.ports.store import NO_STREAM, EventReader, RecordedEvent
from orderwright.domain import process as processes
from orderwright.domain.errors import DamagedKey
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.order_view import with_originals
from orderwright.domain.streams import category_of, require_order_id

T = TypeVar("T")

PAGE = 500
"""How many orders to load at once."""


class History(NamedTuple):
    """An order's events, and the view that they fold into."""

    view: OrderView
    events: list[RecordedEvent]

    @classmethod
    def of(cls, order_id: str, events: list[RecordedEvent]) -> "History":
        return cls(view_of(order_id, events), events)


def read_views(store: EventReader, order_ids: Sequence[str]) -> list[OrderView]:
    """Load the current state of these orders."""
    histories = read_histories(store, order_ids)
    return [read_originals(store, view_of(order_id, events)) for order_id, events in histories.items()]


def read_originals(store: EventReader, view: OrderView) -> OrderView:
    """Return the view with the orders that it replaces, if any."""
    return with_originals(view, lambda order_id: view_of(order_id, store.read_orders([order_id])))


def read_histories(store: EventReader, order_ids: Sequence[str]) -> dict[str, list[RecordedEvent]]:
    """Return the events of each order, in the sequence of `order_ids`. An order that does not exist has none."""
    return _by_order(order_ids, store.read_orders(order_ids))


def read_each(
    store: EventReader,
    order_ids: Iterable[str],
    build: Callable[[str, list[RecordedEvent]], T],
    *,
    streams: Iterable[str] | None = None,
) -> dict[str, T | DamagedOrder]:
    """Return for each order what `build` makes of its ID and events, such as its view, or why it cannot be read.

    With `streams`, read only these streams of the orders.
    """
    order_ids = list(order_ids)
    if not order_ids:
        return {}
    results: dict[str, T | DamagedOrder] = {}
    try:
        events = store.read_orders(order_ids) if streams is None else store.read(dict.fromkeys(streams, NO_STREAM))
        failures = {}
    except IncompleteRead as error:
        events = error.events
        failures = {failure.order_id: failure for failure in reversed(error.failures)}
    for order_id, history in _by_order(order_ids, events).items():
        try:
            results[order_id] = failures.get(order_id) or _build(build, order_id, history)
        except DamagedOrder as error:  # it can also name a related order
            results[order_id] = error if error.order_id == order_id else DamagedOrder(order_id, str(error))
    return results


def readable(
    store: EventReader,
    order_ids: Iterable[str],
    build: Callable[[str, list[RecordedEvent]], T],
    *,
    streams: Iterable[str] | None = None,
) -> dict[str, T]:
    """Like `read_each`, but omit the damaged orders."""
    results = {}
    for order_id, result in read_each(store, order_ids, build, streams=streams).items():
        if isinstance(result, DamagedOrder):
            omit(result)
        else:
            results[order_id] = result
    return results


def readable_views(store: EventReader, order_ids: Iterable[str]) -> dict[str, OrderView]:
    """Load the current state of these orders by ID, and omit the damaged ones."""
    return readable(store, order_ids, lambda order_id, events: read_originals(store, view_of(order_id, events)))


def order_exists(store: EventReader, order_id: str) -> bool:
    """Return whether an order has this ID, even a damaged one."""
    return bool(read_each(store, [order_id], lambda _, events: events)[order_id])


def empty_view(order_id: str) -> OrderView:
    """Return a view without events, which expects the order's streams not to exist."""
    streams = (processes.order_stream, processes.payment_stream, processes.process_stream)
    return OrderView(order_id=order_id, versions={stream(order_id): 0 for stream in streams})


def view_of(order_id: str, events: Iterable[RecordedEvent]) -> OrderView:
    """Fold an order's events into its view. Raises `DamagedOrder` if they contradict each other."""
    view = empty_view(order_id)
    for stream, stream_events in groupby(events, key=lambda recorded: recorded.stream):
        applied = [recorded.event for recorded in stream_events]
        try:
            view = processes.extend(view, stream, applied)
        except Exception as error:  # noqa: BLE001 - the fold is pure, so its input is the cause
            cause = f"its {category_of(stream)} events cannot be applied ({type(error).__name__})"
            raise DamagedOrder(order_id, cause) from None  # the error can quote event data
    return view


def _build(build: Callable[[str, list[RecordedEvent]], T], order_id: str, history: list[RecordedEvent]) -> T:
    try:
        return build(order_id, history)
    except DamagedKey as error:
        raise DamagedOrder(order_id, str(error)) from None
    except Exception:
        view_of(order_id, history)  # raises `DamagedOrder` if the events are the cause, and not a defect or an outage
        raise


def _by_order(order_ids: Sequence[str], events: Iterable[RecordedEvent]) -> dict[str, list[RecordedEvent]]:
    histories: dict[str, list[RecordedEvent]] = {order_id: [] for order_id in order_ids}
    for recorded in events:
        histories[require_order_id(recorded.stream)].append(recorded)
    return histories
