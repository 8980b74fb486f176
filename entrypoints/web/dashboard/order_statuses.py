"""An order's two statuses in the words of a shop: payment and delivery. Each is a label and a badge color."""

from collections.abc import Mapping

from orderwright.application.orders.order_status import has_undelivered
from orderwright.application.projections.order_summary import OrderSummary
from orderwright.domain.values import NO_ADDRESS
from orderwright.entrypoints.web.dashboard.display_text import TONES

PAYMENTS: Mapping[str, str] = {
    "none": "payment pending",
    "authorized": "payment approved",
    "partially_paid": "partly paid",
    "paid": "paid",
    "partially_refunded": "partly refunded",
    "refunded": "refunded",
    "voided": "not charged",
    "overcharged": "overcharged",
    "unpaid": "payment failed",
    "written_off": "written off",
}
_STAGES: Mapping[str, tuple[str, str]] = {
    "held": ("on hold", "warning"),
    "labelled": ("to ship", "info"),
    "backordered": ("waiting for stock", "gray"),
    "handed_over": ("in transit", "info"),
    "cancelling": ("cancelling", "gray"),
    "cancelled": ("cancelled", "gray"),
}


def payment(order: OrderSummary) -> tuple[str, str]:
    """Return the payment status. Nothing is pending once the order is closed."""
    status = "voided" if order.outcome and order.payment == "none" else order.payment
    return PAYMENTS[status], TONES.get(status, "gray")


def delivery(order: OrderSummary, service: str = "") -> tuple[str, str]:
    """Return the status of the least advanced goods. The steps before the warehouse's work all count as processing."""
    if order.outcome and any(parcel["state"] == "handed_over" for parcel in order.parcel_details):
        return _STAGES["handed_over"]  # cancelled goods that staff accepted as shipped
    if order.stage in {"delivered", "closed"}:
        if has_undelivered(order.parcel_details):
            return "partly delivered" if order.units_delivered else "not delivered", "warning"
        is_pickup = order.country == NO_ADDRESS.country and order.parcels > 0  # a download has no parcel
        was_ready_for_pickup = any(parcel.get("ready_for_pickup") for parcel in order.parcel_details)
        return "collected" if is_pickup or was_ready_for_pickup else "delivered", "success"
    if order.fulfillment == "partial" and order.stage not in {"held", "cancelling"}:
        return "partly shipped", "info"
    picking = [parcel for parcel in order.parcel_details if parcel["state"] == "picking"]
    is_ready = picking and all(parcel.get("ready_for_pickup") for parcel in picking)
    if order.stage == "labelled" and (is_ready or service == "pick-up"):
        return "ready for pickup" if is_ready else "to prepare", "info"
    return _STAGES.get(order.stage, ("processing", "gray"))
