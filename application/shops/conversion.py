"""Convert an order that was read from a shop, and describe a failure without quoting personal data."""

from dataclasses import replace

from orderwright.application.imports.order_conversion import ImportOptions, SkipReason, convert
from orderwright.application.shops.api import OrderSnapshot
from orderwright.application.submission import FieldError, OrderSubmission, Refusal, parse_order
from orderwright.application.submission.parse import encode_order
from orderwright.domain.errors import CommandRefused

_PERSONAL = ("ship_to", "bill_to", "email", "phone", "note", "billing", "shipping.", "shipping_address")


def to_submission(order: OrderSnapshot, options: ImportOptions) -> OrderSubmission:
    """Convert the order whatever its status. Raises `Refusal`."""
    reasons = set() if order.collected else {SkipReason.UNPAID}
    converted = convert(order.exported, replace(options, is_file=False), reasons)
    return parse_order(encode_order(converted.order or {}))


def describe_refusal(refusal: CommandRefused) -> str:
    if isinstance(refusal, Refusal):
        errors = refusal.errors
    else:
        errors = (FieldError(field=refusal.field or "", reason=refusal.reason),)
    return "; ".join(f"{error.field} {_reason(error)}".strip() for error in errors[:3])[:500]


def _reason(error: FieldError) -> str:
    return "is missing or invalid" if error.field.startswith(_PERSONAL) else error.reason


def unreadable_amounts(order: OrderSnapshot) -> str:
    """Return why the order's lines and amounts cannot be read, or an empty string."""
    try:
        order.exported.amounts()
    except CommandRefused as refusal:
        return describe_refusal(refusal)
    return ""
