"""Convert an order that was read from a shop, and describe a failure without quoting personal data."""

from dataclasses import replace

from orderwright.application.connectors.imports.addresses import GARBLED
from orderwright.application.connectors.imports.order_conversion import (
    ImportOptions,
    ShopOrder,
    SkipReason,
    convert,
    read_service,
)
from orderwright.application.connectors.shops.api import OrderSnapshot
from orderwright.application.pipeline.submission import FieldError, OrderSubmission, Refusal, parse_order
from orderwright.application.pipeline.submission.encoding import encode_order
from orderwright.domain.errors import CommandRefused

_PERSONAL_FIELDS = ("ship_to", "bill_to", "email", "phone", "note", "billing", "shipping.", "shipping_address")


def to_submission(order: OrderSnapshot, options: ImportOptions) -> OrderSubmission:
    """Convert the order whatever its status. Raises `Refusal`."""
    return parse_order(encode_order(_convert(order, options).order or {}))


def conversion_warnings(order: OrderSnapshot, options: ImportOptions) -> list[str]:
    """Return what a file import of this valid order would warn about."""
    return [f"warning: {warning}" for warning in _convert(order, options).warnings]


def service_doubt(order: OrderSnapshot, options: ImportOptions) -> str:
    """Return why the shipping service of this valid order would be a guess and how to settle it, or an empty string."""
    details = order.exported.details()
    if details.pickup or details.delivery:
        return ""
    services = set()
    for method in sorted({details.shipping_method, *details.all_methods}):
        service, is_doubtful = read_service(method, options, has_address=bool(details.ship_to), is_free=False)
        if is_doubtful:
            return f"has the ambiguous shipping method {method[:60]!r}; map it in the shop's setting shipping_methods"
        services.add(service)
    if len(services) > 1:
        return f"has shipping methods for several services ({', '.join(sorted(services))}); keep only one in the shop"
    return ""


def _convert(order: OrderSnapshot, options: ImportOptions) -> ShopOrder:
    is_cash_sale = order.is_paid_on_delivery and order.is_sold_in_person
    was_paid_first = bool(order.paid_at and order.completed_at and order.paid_at < order.completed_at)
    if was_paid_first:  # after a database restore, the connector imports orders that it has completed
        order = replace(order, may_be_completed_by_us=False)
    is_paid = order.collected and (is_cash_sale or not order.assumes_payment())
    reasons = set() if is_paid else {SkipReason.UNPAID}  # these replace the export's own reasons to skip it
    return convert(order.exported, replace(options, is_file=False), reasons)


def describe_refusal(refusal: CommandRefused) -> str:
    if isinstance(refusal, Refusal):
        errors = refusal.errors
    else:
        errors = (FieldError(field=refusal.field or "", reason=refusal.reason),)
    return "; ".join(f"{error.field} {_reason_without_personal_data(error)}".strip() for error in errors[:3])[:500]


def _reason_without_personal_data(error: FieldError) -> str:
    if error.reason.startswith(GARBLED):
        return f"{GARBLED}, such as a question mark before a letter; correct the address in the shop"
    return "is missing or invalid" if error.field.startswith(_PERSONAL_FIELDS) else error.reason


def unreadable_amounts(order: OrderSnapshot) -> str:
    """Return why the order's lines and amounts cannot be read, or an empty string."""
    try:
        order.exported.amounts()
    except CommandRefused as refusal:
        return describe_refusal(refusal)
    return ""
