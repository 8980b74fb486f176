"""The results that `Client` returns."""

from orderwright.application.api.models import (
    Customer,
    DeadLetter,
    Document,
    Order,
    OrderLine,
    Page,
    Parcel,
    Stock,
    StockLevel,
)
from orderwright.application.printing.batch_types import PrintBatch, SkippedParcel
from orderwright.application.queries.returns import ReturnEntry, ReturnLine

__all__ = [
    "Customer",
    "DeadLetter",
    "Document",
    "Order",
    "OrderLine",
    "Page",
    "Parcel",
    "PrintBatch",
    "ReturnEntry",
    "ReturnLine",
    "SkippedParcel",
    "Stock",
    "StockLevel",
]
