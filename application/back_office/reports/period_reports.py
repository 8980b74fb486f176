"""The reports for a range of days, by name. Each has a module with a row type and a function that streams its rows."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from orderwright.application.back_office.reports.movements import MovementRow, movement_rows
from orderwright.application.back_office.reports.payments import PaymentRow, payment_rows
from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.returns import ReturnRow, return_rows
from orderwright.application.back_office.reports.sales import SalesRow, sales_rows
from orderwright.application.back_office.reports.shipments import ShipmentRow, shipment_rows
from orderwright.application.back_office.reports.stock import StockMovementRow, stock_rows
from orderwright.application.pipeline.queries.point_in_time import HistoryStore


class Report(NamedTuple):
    """A report's columns and the function that streams its rows."""

    description: str
    columns: Sequence[str]
    rows: Callable[[HistoryStore, Period], Iterator[Sequence[object]]]


REPORTS: Mapping[str, Report] = {
    "sales": Report("shipments and refunds with tax, country and means of payment", SalesRow._fields, sales_rows),
    "movements": Report(
        "all money received and returned, with its means of payment", MovementRow._fields, movement_rows
    ),
    "payments": Report("the gateway's captures, refunds and chargebacks", PaymentRow._fields, payment_rows),
    "shipments": Report("shipped order lines with tracking numbers", ShipmentRow._fields, shipment_rows),
    "returns": Report("returned, refunded and replaced units", ReturnRow._fields, return_rows),
    "stock": Report("opening stock, movements and closing stock", StockMovementRow._fields, stock_rows),
}
