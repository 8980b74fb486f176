"""Read stock reservations from their events, so that the result does not wait for the projector."""

from collections.abc import Callable, Iterable, Sequence
from datetime import datetime, timedelta

from orderwright.application.back_office.stock.models import (
    Reservation,
    ReservationLine,
    ReservationStatus,
    ReservedStock,
)
from orderwright.application.pipeline.engine.stock_cache import StockCachePool
from orderwright.application.pipeline.ports.store import StockStore
from orderwright.domain import reservation as events
from orderwright.domain.errors import NotFound
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.core.context import StockBook
from orderwright.domain.process.stock.reservations import streams_of
from orderwright.domain.stock import Stock
from orderwright.domain.streams import stock_stream

STATUSES: dict[type[events.ReservationEvent], ReservationStatus] = {
    events.ReservationPlaced: "open",
    events.ReservationOrdered: "ordered",
    events.ReservationConsumed: "consumed",
    events.ReservationReleased: "released",
    events.ReservationExpired: "expired",
}


class ReservationQuery:
    """Each reference and SKU in an argument is encoded."""

    def __init__(self, *, store: StockStore, now: Callable[[], datetime]) -> None:
        self._store = store
        self._caches = StockCachePool(store, now, save_snapshots=False)

    def get(self, reference: str) -> Reservation:
        """Return a reservation, even if it has ended. Raises `NotFound`."""
        for reservation in self._describe([reference]):
            return reservation
        raise NotFound(f"there is no reservation {decode_id(reference)}")

    def open(self, limit: int) -> list[Reservation]:
        """Return the open reservations that end first."""
        return self._describe(self._store.reservations.open(limit))

    def holding(self, levels: Iterable[Stock], limit: int) -> list[Reservation]:
        """Return the oldest reservations that have units of this stock, including those that orders have taken over."""
        entries = sorted((own.since, reference) for stock in levels for reference, own in stock.reservations.items())
        return self._describe(list(dict.fromkeys(reference for _, reference in entries))[:limit])

    def _describe(self, references: Sequence[str]) -> list[Reservation]:
        latest = self._store.reservations.latest(references)
        last = [latest[reference].event for reference in references if reference in latest]
        streams = streams_of(units for event in last for units in event.units)
        with self._caches.borrow() as cache:
            cache.read(streams, max_age=timedelta(0))
            book = cache.book(streams)
            return [_reservation(event, book) for event in last]


def _reservation(event: events.ReservationEvent, book: StockBook) -> Reservation:
    units = []
    for item in event.units:
        stock = book[stock_stream(item.warehouse, item.sku)]
        if quantity := stock.reserved_for(event.reservation):
            missing = quantity - stock.units_of(event.reservation)
            units.append(
                ReservedStock(warehouse=item.warehouse, sku=decode_id(item.sku), quantity=quantity, missing=missing)
            )
    return Reservation(
        reference=decode_id(event.reservation),
        status=STATUSES[type(event)],
        lines=tuple(ReservationLine(sku=decode_id(line.sku), quantity=line.quantity) for line in event.lines),
        units=tuple(units),
        placed_at=event.since,
        until=event.until,
        updated_at=event.at,
        order_id=decode_id(event.order_id) if isinstance(event, events.ReservationOrdered) else None,
    )
