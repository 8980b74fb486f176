"""Check that each unit of a transfer was booked once: at a warehouse, in transit, or as lost.

A transfer moves stock between warehouses under a delivery ID. The origin records `StockTransferred`. The destination
records `StockExpected`, and then `StockReceived` or `IncomingStockCancelled`. It records the same for a supplier's
delivery, but without an origin. A "count" is a physical count of the shelves, which corrects the stock on hand.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from orderwright.domain import stock as stocks
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.reconciliation.ledgers import Difference
from orderwright.domain.streams import stock_stream, warehouse_and_sku

RETENTION = timedelta(days=31)
"""A finished transfer is forgotten after this time without an event, which bounds the memory."""
_DeliveryEvent = stocks.StockReceived | stocks.StockExpected | stocks.IncomingStockCancelled | stocks.StockTransferred


@dataclass(slots=True, kw_only=True)
class _Totals:
    """One SKU of a transfer. `excess` units were received under its ID although they were not in transit.

    `unreceived` is what the origin sent and nobody received, and must equal what the destinations have `in_transit`.
    `booked_at` is when the units left or were last booked back at the origin. `changed_at` is the latest event's time.
    """

    origin: str
    booked_at: datetime
    changed_at: datetime
    unreceived: int = 0
    in_transit: Counter[str] = field(default_factory=Counter)
    lost: int = 0
    excess: int = 0

    def is_finished(self) -> bool:
        return not self.excess and not self.unreceived and not self.in_transit.total()

    def problem(self, counted_at: datetime | None) -> tuple[str, str] | None:
        """Return the kind and the description of a difference, given the time of the origin's latest count.

        A count corrects what the origin has booked wrongly. It therefore excuses an excess if it follows `booked_at`,
        and a wrong total if it follows the whole transfer. It excuses neither while units are in transit.
        """
        in_transit = self.in_transit.total()
        is_counted_since_booking = counted_at is not None and counted_at >= self.booked_at
        is_counted_since_end = counted_at is not None and counted_at >= self.changed_at and not in_transit
        if self.unreceived != in_transit and not is_counted_since_end:
            return "transfer total", f"{self.unreceived} sent and not received"
        if self.excess and in_transit:
            return "received but in transit", f"{self.excess} received elsewhere"
        if self.excess and not is_counted_since_booking:
            return "transfer surplus", f"{self.excess} more booked than sent"
        return None


@dataclass(slots=True)
class TransferReconciler:
    """Replays the `BookingEvent`s in global order. Transfers are keyed by SKU and delivery ID.

    A supplier's delivery can have the same ID as a transfer, and its receipts must not count as an excess. The
    reconciler therefore keeps a hash of its stream and ID, so memory grows by one integer per SKU of such a delivery.
    """

    _transfers: dict[tuple[str, str], _Totals] = field(default_factory=dict)
    _with_excess: defaultdict[str, list[_Totals]] = field(default_factory=lambda: defaultdict(list))  # by SKU
    _supplier_hashes: set[int] = field(default_factory=set)
    _counted_at: dict[str, datetime] = field(default_factory=dict)  # the latest count, by stream
    _pruned_at: datetime | None = None

    def read(self, stream: str, event: stocks.BookingEvent) -> None:
        warehouse, sku = warehouse_and_sku(stream)
        self._prune(event.at)
        if isinstance(event, stocks.StockCounted):
            self._counted_at[stream] = event.counted_at
        elif isinstance(event, stocks.StockAdjusted):
            self._write_off(sku, -event.quantity)  # does nothing if the adjustment adds units
        elif not isinstance(event, stocks.StockCountRequested | stocks.StockTrackingChanged):
            self._read_delivery(stream, warehouse, sku, event)

    def differences(self) -> Iterator[tuple[tuple[str, str], Difference]]:
        """Yield each difference with its transfer's key."""
        for (sku, delivery), totals in sorted(self._transfers.items()):
            stream = stock_stream(totals.origin, sku)
            problem = totals.problem(self._counted_at.get(stream))
            if problem is None:
                continue
            kind, booked = problem
            subject = f"{decode_id(stream)} {delivery}"
            in_transit = f"{totals.in_transit.total()} in transit"
            yield (sku, delivery), Difference(kind=kind, subject=subject, here=booked, there=in_transit)

    def _read_delivery(self, stream: str, warehouse: str, sku: str, event: _DeliveryEvent) -> None:
        """Update the totals of the event's transfer, or else remember that the delivery is a supplier's."""
        totals = self._transfers.get((sku, event.delivery))
        origin = _origin(warehouse, event)
        if totals is None and origin:
            totals = _Totals(origin=origin, booked_at=event.at, changed_at=event.at)
            self._transfers[sku, event.delivery] = totals
        is_from_supplier = isinstance(event, stocks.StockExpected) and not origin
        if totals is None or is_from_supplier:
            self._supplier_hashes.add(hash((stream, event.delivery)))
            return
        totals.changed_at = event.at
        match event:
            case stocks.StockTransferred():  # a negative quantity takes units back
                totals.unreceived += event.quantity
                totals.lost = max(0, totals.lost - max(0, event.quantity))  # lost units have turned up
            case stocks.StockExpected():
                totals.in_transit[warehouse] = event.outstanding
            case stocks.IncomingStockCancelled():  # the units are lost, or else back at the origin
                units = totals.in_transit.pop(warehouse, 0)
                if event.lost:
                    totals.lost += units
                elif units:
                    totals.booked_at = event.at
            case stocks.StockReceived():  # `transferred` is the part of `quantity` that was in transit
                totals.unreceived -= event.transferred
                totals.in_transit[warehouse] = max(0, totals.in_transit[warehouse] - event.quantity)
                not_in_transit = event.quantity - event.transferred
                if hash((stream, event.delivery)) not in self._supplier_hashes:
                    self._add_excess(sku, totals, not_in_transit)
                if warehouse == totals.origin and not_in_transit > 0:  # the origin books the units back
                    totals.booked_at = event.at

    def _add_excess(self, sku: str, totals: _Totals, units: int) -> None:
        """Count an excess, except for lost units. Earlier releases received those without reversing the write-off."""
        found = min(units, totals.lost)
        totals.lost -= found
        if units > found and not totals.excess:
            self._with_excess[sku].append(totals)
        totals.excess += units - found

    def _write_off(self, sku: str, units: int) -> None:
        """Reduce the SKU's excess units, newest first, because the write-off may have corrected them."""
        transfers = self._with_excess.get(sku)
        while transfers and units > 0:
            corrected = min(units, transfers[-1].excess)
            transfers[-1].excess -= corrected
            units -= corrected
            if not transfers[-1].excess:
                transfers.pop()

    def _prune(self, now: datetime) -> None:
        if self._pruned_at is None or now - self._pruned_at > RETENTION:
            self._pruned_at = now
            self._transfers = {
                key: totals
                for key, totals in self._transfers.items()
                if not totals.is_finished() or now - totals.changed_at <= RETENTION
            }


def _origin(warehouse: str, event: _DeliveryEvent) -> str:
    """Return the warehouse that sent a transfer, or an empty string if the event does not name one."""
    if isinstance(event, stocks.StockTransferred):
        return warehouse
    return event.origin if isinstance(event, stocks.StockExpected) else ""
