"""The results that `Client` returns."""

from orderwright.application.api.models import (
    ComponentLine,
    DeadLetter,
    Document,
    Hold,
    IncomingStock,
    Order,
    OrderEdit,
    OrderLine,
    Page,
    Parcel,
    Stock,
    StockLevel,
)
from orderwright.application.bundles.models import Bundle, BundleChange, BundleComponent
from orderwright.application.custom_steps.queries import OrderStep
from orderwright.application.customer import Customer
from orderwright.application.projections.order_stages import FulfillmentStatus, OrderStatus, PaymentStatus
from orderwright.application.returns.queries import ReturnEntry, ReturnLine
from orderwright.application.shipping.batch_types import PrintBatch, SkippedParcel

__all__ = [
    "Bundle",
    "BundleChange",
    "BundleComponent",
    "ComponentLine",
    "Customer",
    "DeadLetter",
    "Document",
    "FulfillmentStatus",
    "Hold",
    "IncomingStock",
    "Order",
    "OrderEdit",
    "OrderLine",
    "OrderStatus",
    "OrderStep",
    "Page",
    "Parcel",
    "PaymentStatus",
    "PrintBatch",
    "ReturnEntry",
    "ReturnLine",
    "SkippedParcel",
    "Stock",
    "StockLevel",
]
