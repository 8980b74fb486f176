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

__all__ = ["Customer", "DeadLetter", "Document", "Order", "OrderLine", "Page", "Parcel", "Stock", "StockLevel"]
