"""The dashboard's labels for statuses, events, form fields and navigation links, and the colors of its badges."""

import re
from collections.abc import Mapping

from orderwright.application.queries.display_formatting import (
    SERVICES,
    STEPS,
    describe_service,
    format_duration,
    spaced,
)
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.job_descriptions import describe_job
from orderwright.domain.process.ordinals import Template, parse_email

__all__ = [
    "ADDRESS",
    "BREAKERS",
    "EDIT_TONES",
    "FULFILLMENTS",
    "NAVIGATION",
    "PAYMENTS",
    "RETURN_ACTIONS",
    "RETURN_TONES",
    "SERVICES",
    "STAGES",
    "STEPS",
    "STEP_ACTIONS",
    "STEP_POINTS",
    "STEP_TONES",
    "TONES",
    "decode_id",
    "describe_job",
    "describe_service",
    "email_description",
    "format_duration",
    "sentence",
    "spaced",
    "status",
]

NAVIGATION: Mapping[str, str] = {
    "attention": "Home",
    "orders": "Orders",
    "warehouse": "Warehouse",
    "pack": "Pack",
    "returns": "Returns",
    "dead_letters": "Dead letters",
    "pipeline": "Pipeline",
    "stock": "Stock",
    "reports": "Reports",
    "outgoing_webhooks": "Webhooks",
    "settings": "Settings",
    "users": "Users",
}
"""Navigation link titles by route name."""
ADDRESS = (
    ("name", "Name", True),
    ("company", "Company", False),
    ("street", "Street", True),
    ("street2", "Address line 2", False),
    ("postal_code", "Postal code", False),
    ("city", "City", True),
    ("region", "Region", False),
    ("country", "Country (two letters)", True),
)
"""(name, label, required) for each field of the address form."""
STAGES: Mapping[str, str] = {
    "placed": "awaiting risk check",
    "approved": "awaiting payment authorization",
    "held": "on hold until an operator releases it",
    "authorized": "awaiting stock allocation",
    "planned": "awaiting a shipping label",
    "labelled": "ready to ship",
    "backordered": "awaiting stock",
    "handed_over": "in transit",
    "delivered": "delivered, not yet closed",
    "cancelling": "cancellation in progress",
    "cancelled": "nothing was delivered",
    "closed": "processing is complete",
}
PAYMENTS = (
    "none",
    "authorized",
    "partially_paid",
    "paid",
    "partially_refunded",
    "refunded",
    "voided",
    "overcharged",
    "unpaid",
    "written_off",
)
FULFILLMENTS = ("unfulfilled", "backordered", "partial", "fulfilled", "delivered", "cancelled")
TONES: Mapping[str, str] = {
    **dict.fromkeys(("paid", "delivered", "fulfilled", "closed", "running"), "success"),
    **dict.fromkeys(
        ("authorized", "planned", "labelled", "picking", "handed_over", "partial", "partially_paid"), "info"
    ),
    **dict.fromkeys(("held", "backordered", "cancelling", "returned", "half_open", "recovering"), "warning"),
    **dict.fromkeys(("unpaid", "overcharged", "lost", "dead", "open", "stopped"), "danger"),
}
"""Badge colors by status. Other statuses are gray."""
RETURN_TONES: Mapping[str, str] = {
    "requested": "warning",
    "approved": "info",
    "received": "warning",
    "settled": "success",
}
EDIT_TONES: Mapping[str, str] = {"pending": "warning", "applied": "success", "refused": "danger"}
RETURN_ACTIONS: Mapping[str, Mapping[str, str]] = {
    "requested": {"approve_return": "Approve", "reject_return": "Reject"},
    "received": {"settle_return": "Settle"},
    "label": {"buy_return_label": "Buy label"},
}
"""Button titles by route name, for each problem in the key of a needs-attention item, such as `return-1-received`."""
STEP_POINTS: Mapping[str, str] = {
    "authorize": "the payment authorization",
    "allocate": "stock allocation",
    "dispatch": "dispatch",
    "close": "the order closes",
}
STEP_TONES: Mapping[str, str] = {
    "done": "success",
    "undoing": "warning",
    **dict.fromkeys(("running", "waiting"), "info"),
    **dict.fromkeys(("refused", "timed_out"), "danger"),
}
STEP_ACTIONS: Mapping[str, Mapping[str, str]] = {
    "undoing": {"skip_step": "Skip undo"},
    **{name: {"complete_step": "Complete", "skip_step": "Skip"} for name in ("planned", "running", "waiting")},
    **{
        name: {"retry_step": "Run again", "complete_step": "Complete", "skip_step": "Skip"}
        for name in ("refused", "timed_out")
    },
}
"""Button titles by route name, for each status of an unfinished custom step."""
BREAKERS: Mapping[str, str] = {
    "closed": "closed: calls allowed",
    "open": "open: calls blocked",
    "half_open": "half-open: probe calls only",
    "recovering": "recovering: resuming gradually",
}
_STATUSES = {
    "handed_over": "shipped",
    "stood_down": "cancelled",
    "sent_anyway": "shipped after cancellation",
    "bounced": "failed",
    "Unknown SKU": "unknown SKU",
}
_EMAILS = {
    Template.SHIPPED: "parcel {parcel} shipped",
    Template.READY_FOR_PICKUP: "parcel {parcel} ready for pickup",
    Template.PLACED: "order confirmation",
    Template.DELAYED: "delay notice",
    Template.REFUNDED: "refund notice",
    Template.CANCELLED: "cancellation notice",
    Template.EDITED: "edit notice",
}
_EVENTS = {
    "HandedOver": "Shipped",
    "StoodDown": "Parcel cancelled",
    "StandDownStarted": "Parcel cancellation started",
    "SentAnyway": "Shipped after cancellation",
    "ShipmentAccepted": "Counted as shipped",
    "AssignmentExtended": "Units added to a parcel",
    "UnitsRestored": "Missing units back in stock",
    "DeliveryWithdrawn": "Delivery outcome withdrawn",
    "EditRefused": "Edit not applied",
    "UnitsAdded": "Units added to the parcel",
    "CustomStepReturned": "Custom step call ended",
    "CustomStepSignaled": "Custom step outcome reported",
    "RefundPromised": "Refund approved",
    "RefundBounced": "Refund failed",
}


def status(name: str) -> str:
    """Return the display name of a stored status."""
    return _STATUSES.get(name) or spaced(name).lower()


def email_description(part: int, ordinal: int) -> str:
    """Describe the customer email that a `notify` job sent."""
    template, number, return_email = parse_email(ordinal)
    if return_email:
        return f"{status(return_email.name)} (return {number})"
    return _EMAILS.get(template, "payment failure notice").format(parcel=part)


def sentence(name: str) -> str:
    """Convert a class name to sentence case: `OrderPlaced` becomes "Order placed"."""
    return _EVENTS.get(name) or re.sub(r"(?<=[a-z])(?=[A-Z])", " ", name).capitalize()
