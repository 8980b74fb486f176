"""Payment, shipment and stock reports for a range of days, computed from the events."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from orderwright.application.ports.store import EventReader
from orderwright.application.queries.history import committed_head
from orderwright.application.reports.payments import PaymentRow, payment_rows
from orderwright.application.reports.period import Period
from orderwright.application.reports.shipments import ShipmentRow, shipment_rows
from orderwright.application.reports.stock import StockMovementRow, stock_rows


class Report(NamedTuple):
    """A report's columns and the function that reads its rows up to a position."""

    description: str
    columns: Sequence[str]
    read: Callable[[EventReader, Period, int], Iterator[Sequence[object]]]

    def rows(self, store: EventReader, period: Period) -> Iterator[Sequence[object]]:
        """Stream the rows for all events that were committed before this call."""
        return self.read(store, period, committed_head(store))


REPORTS: Mapping[str, Report] = {
    "payments": Report("captures, refunds and chargebacks", PaymentRow._fields, payment_rows),
    "shipments": Report("shipped order lines with tracking numbers", ShipmentRow._fields, shipment_rows),
    "stock": Report("opening stock, movements and closing stock", StockMovementRow._fields, stock_rows),
}
