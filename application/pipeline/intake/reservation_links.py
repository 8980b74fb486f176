"""Give new orders the stock reservations that they name, in the commit that stores them.

That changes no stock and takes no stock lock. The append checks the reservation's version, so an order cannot get a
reservation that expires, or goes to another order, at the same moment.
"""

from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import TYPE_CHECKING

from msgspec.structs import replace

from orderwright.application.pipeline.engine.stock_cache import StockCachePool
from orderwright.application.pipeline.ports.store import AppendRequest
from orderwright.domain import order as orders
from orderwright.domain.process import OrderView, Policy
from orderwright.domain.process.core.context import Context
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.process.stock import reservations
from orderwright.domain.reservation import ReservationPlaced

if TYPE_CHECKING:
    from orderwright.application.pipeline.engine.batch_processor import TransactionalStore


class ReservationLinks:
    """Thread-safe."""

    def __init__(self, store: "TransactionalStore", policy: Policy, warehouses: Sequence[str]) -> None:
        self._stock = store.stock
        self._caches = StockCachePool(store.stock, store.now)
        self._policy = policy
        self._warehouses = tuple(Warehouse(id=name) for name in warehouses)

    def add(self, requests: Mapping[int, AppendRequest], references: Mapping[int, str]) -> dict[int, AppendRequest]:
        """Return the requests that have a reference under their key, each with the events of its link."""
        latest = self._stock.reservations.latest(references.values())
        unclaimed = {name: row for name, row in latest.items() if isinstance(row.event, ReservationPlaced)}
        streams = reservations.streams_of(units for row in unclaimed.values() for units in row.event.units)
        linked = {}
        with self._caches.borrow() as cache:
            cache.read(streams, max_age=timedelta(0))  # it must include the reservations
            book = cache.book(streams)
            for index, reference in references.items():
                request, row = requests[index], unclaimed.pop(reference, None)
                _, placed = request.events[0]
                view = OrderView(order_id=placed.order_id, order=orders.DECIDER.fold([placed]), versions={})
                context = Context(now=placed.placed_at, policy=self._policy, warehouses=self._warehouses, stock=book)
                changes = reservations.link(view, reference, row.event if row else None, request.meta.actor, context)
                linked[index] = replace(
                    request,
                    expected={**request.expected, row.stream: row.version} if row else request.expected,
                    events=[*request.events, *((stream, event) for stream, events in changes for event in events)],
                )
        return linked
