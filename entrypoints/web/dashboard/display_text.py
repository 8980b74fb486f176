"""The dashboard's labels for statuses, events, form fields and navigation links, and the colors of its badges."""

import re
from collections import Counter
from collections.abc import Iterable, Mapping

from orderwright.application.back_office.orders.order_status import has_undelivered
from orderwright.application.pipeline.projections.order_summary import OrderSummary
from orderwright.application.pipeline.projections.query_interface import Problem
from orderwright.application.pipeline.queries.display_formatting import STEPS, describe_service, in_words, spaced
from orderwright.application.pipeline.queries.job_descriptions import describe_job, describe_key
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order.events import CancelReason, SettledElsewhere
from orderwright.domain.outside_text import PLACEHOLDER, code_of
from orderwright.domain.process import OrderView
from orderwright.domain.process.accounts import payer
from orderwright.domain.process.core.attention_item import Kind
from orderwright.domain.text import Text, join, parts_of
from orderwright.domain.town_line import town_line
from orderwright.domain.values import NO_ADDRESS

__all__ = [
    "PLACEHOLDER",
    "STEPS",
    "code_of",
    "decode_id",
    "describe_job",
    "describe_key",
    "describe_service",
    "in_words",
    "spaced",
    "town_line",
]  # templates use these imported names

SHOP_PAGES: Mapping[str, str] = {
    "attention": "Home",
    "orders": "Orders",
    "warehouse": "Warehouse",
    "pack": "Pack",
    "returns": "Returns",
    "stock": "Stock",
    "reports": "Reports",
}
SYSTEM_PAGES: Mapping[str, str] = {
    "dead_letters": "Dead letters",
    "pipeline": "Pipeline",
    "outgoing_webhooks": "Webhooks",
    "settings": "Settings",
    "users": "Users",
}
NAVIGATION: Mapping[str, str] = {**SHOP_PAGES, **SYSTEM_PAGES}
"""Navigation link titles by route name."""
JOB_STATES: Mapping[str, str] = {"ready": "planned", "running": "in progress", "dead": "failed"}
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
PAYMENTS: Mapping[str, str] = {
    "none": "payment pending",
    "authorized": "payment approved",
    "awaiting_payment": "awaiting payment",
    "partially_paid": "partly paid",
    "paid": "paid",
    "partially_refunded": "partly refunded",
    "refunded": "refunded",
    "voided": "not charged",
    "overcharged": "overcharged",
    "unpaid": "payment failed",
    "written_off": "written off",
}
TONES: Mapping[str, str] = {
    **dict.fromkeys(("paid", "delivered", "closed", "running"), "success"),
    **dict.fromkeys(("authorized", "planned", "labelled", "picking", "awaiting_payment", "partially_paid"), "info"),
    **dict.fromkeys(("returned", "half_open", "recovering"), "warning"),
    **dict.fromkeys(("unpaid", "overcharged", "lost", "dead", "open", "stopped"), "danger"),
}
"""Badge colors by status. Other statuses are gray."""
RETURN_TONES: Mapping[str, str] = {
    "requested": "warning",
    "approved": "info",
    "received": "warning",
    "settled": "success",
}
REFUND_PARTS: Mapping[str, str] = {
    "failed": "could not be refunded",
    "owed": "not yet refunded",
    "credited": "set off against the amount due",
    "kept": "kept by the shop",
    "deducted": "covered by an earlier refund",
}
"""The words after each amount of a `RefundOutcome`, unless they are its name."""
EDIT_TONES: Mapping[str, str] = {"pending": "warning", "applied": "success", "refused": "danger"}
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
}
_DELIVERY_BADGES: Mapping[str, tuple[str, str]] = {
    "held": ("on hold", "warning"),
    "labelled": ("to ship", "accent"),
    "backordered": ("waiting for stock", "gray"),
    "handed_over": ("in transit", "gray"),
    "cancelling": ("cancelling", "gray"),
    "cancelled": ("cancelled", "gray"),
}
_CANCEL_REASONS = {
    CancelReason.CUSTOMER: "the customer's request",
    CancelReason.DECLINED: "payment declined",
    CancelReason.FRAUD: "suspected fraud",
    CancelReason.INVENTORY: "out of stock",
    CancelReason.STAFF: "the shop's decision",
    CancelReason.EXPIRED: "no reply or payment in time",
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
    "RiskAssessed": "Fraud risk assessed",
    "FulfillmentPlanned": "Shipment planned",
    "FulfillmentCreated": "Parcel planned",
    "AssignmentReduced": "Units removed from a parcel",
    "AuthorizationStarted": "Payment authorization requested",
    "Authorized": "Payment authorized",
    "CaptureStarted": "Payment capture requested",
    "Captured": "Payment captured",
    "VoidStarted": "Payment release requested",
    "Voided": "Payment released",
    "LabelStarted": "Label requested",
    "PickStarted": "Pick requested",
    "HandOverStarted": "Carrier handover requested",
    "HandOverRefused": "Carrier handover refused",
    "StandDownRefused": "Parcel cancellation refused",
    "TrackingNamed": "Tracking number entered",
    "ReturnLabelCallStarted": "Return label requested",
    "AttentionDismissed": "Problem dismissed",
    "StepSucceeded": "Done",
    "StepFailed": "Failed",
    "StepRetried": "Retried",
    "StepDiscarded": "Failure discarded",
    "StepRestored": "Failure reopened",
}
_ACTORS = {
    "auto-approval": "Orderwright",
    "web": "A staff member",
    "cli": "An operator",
    "customer": "The customer",
    "shop": "The shop",
    "import": "The shop",
}
_FIELDS = {
    "part": "Delivery note number",
    "at": "Time",
    "scope": "Choice",
    "correct": "Correction",
    "weight_g": "Weight",
    "size_cm": "Size",
}
_KINDS = {Kind.DEAD_LETTER: "Failed step", Kind.DISCARDED: "Discarded failure", Kind.BREAKER: "Service problem"}


def status(name: str) -> str:
    """Return the display name of a stored status."""
    if isinstance(name, CancelReason):
        return _CANCEL_REASONS.get(name, name.value)
    return _STATUSES.get(name) or spaced(name).lower()


def entered_choice(value: str) -> str:
    """Return the label that a form shows for a submitted reason or problem."""
    return status(CancelReason(value) if value in _CANCEL_REASONS else value)


def means_of_payment(view: OrderView, part: SettledElsewhere) -> str:
    """Return the words that follow "paid", such as "by gift card"."""
    return part.by if part.by == "elsewhere" else f"by {spaced(payer.means_of_payment(view, part))}"


def refunds_through_shop(view: OrderView) -> bool:
    """Return whether a connected shop took the payment and so pays the refunds. Staff repay an invoice or cash."""
    is_paid_later = payer.promised(view.placed) or view.placed.cash_on_delivery
    return payer.repayments(view).is_reported and not is_paid_later


def payment_status(order: OrderSummary) -> str:
    """Return the status for pages and exports. Before the payment step, it reflects money outside the gateway."""
    if order.payment == "none" and order.awaited:
        return "partially_paid" if order.paid else "awaiting_payment"
    return "paid" if order.payment == "none" and order.paid >= order.total else order.payment


def payment_badge(order: OrderSummary) -> tuple[str, str]:
    """Return the label and color of the payment status."""
    if not (order.total or order.paid or order.awaited):
        return "no charge", "gray"
    name = payment_status(order)
    return PAYMENTS[name], TONES.get(name, "gray")


def delivery_badge(order: OrderSummary, service: str = "") -> tuple[str, str]:
    """Return the label and color for the least advanced goods. Steps before the warehouse's work count as processing."""
    is_shipped = order.fulfillment in {"fulfilled", "delivered"}  # a hold or a cancellation cannot stop these goods
    is_in_transit = any(parcel["state"] == "handed_over" for parcel in order.parcel_details)
    if is_in_transit and (is_shipped or order.outcome):  # staff can accept a closed order's cancelled goods as shipped
        return _DELIVERY_BADGES["handed_over"]
    if order.stage in {"delivered", "closed"} or (is_shipped and not order.outcome):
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
        return ("ready for pickup", "info") if is_ready else ("to prepare", "accent")
    return _DELIVERY_BADGES.get(order.stage, ("processing", "gray"))


def actor_name(actor: str) -> str:
    """Return the name of an event's actor for people, such as `ada` for `web:ada`."""
    kind, _, name = actor.partition(":")
    if name and kind in {"web", "cli"}:
        return name
    return f"The API client {name}" if name and kind == "api" else _ACTORS.get(kind, actor)


def field_label(key: str) -> str:
    """Name a form's field in the summary of its errors: `line_1_sku` becomes "Line 1 SKU"."""
    if " " in key:  # a stock command names the SKU and the warehouse instead
        return key
    words = _FIELDS.get(key) or re.sub("[-_.]", " ", key).capitalize()
    return re.sub(r"(?i)\b(sku|id)(?=s?\b)", lambda match: match[0].upper(), words)


def kind_label(kind: Kind) -> str:
    """Return the name of a kind of problem for shop staff. The CLI keeps the technical terms of the runbook."""
    return _KINDS.get(kind, kind.label)


def problem_tags(problems: Iterable[Problem]) -> str:
    """Return the short forms of an order's problems for the order list. Equal ones appear once, with their number."""
    tags = Counter(map(_problem_tag, problems))
    return join(", ", (tag if count == 1 else Text(tag, f" ({count} problems)") for tag, count in tags.items()))


def _problem_tag(problem: Problem) -> str:
    if problem.step:
        return f"could not {in_words(describe_key(problem.step, problem.part, problem.ordinal, problem.name))}"
    if problem.kind == Kind.HOLD and problem.name:
        return f"hold: {in_words(re.sub('^shop-(?=[0-9])', 'shop change ', problem.name)).lower()}"
    return Text(*(in_words(part) if isinstance(part, str) else part for part in parts_of(problem.tag)))


def without_placeholder(text: str) -> str:
    """Say in words that a service's message is not shown."""
    return text.replace(PLACEHOLDER, "the message is hidden, because it may contain personal data")


def sentence(name: str) -> str:
    """Convert a class name to sentence case: `OrderPlaced` becomes "Order placed"."""
    return _EVENTS.get(name) or re.sub(r"(?<=[a-z])(?=[A-Z])", " ", name).capitalize()
