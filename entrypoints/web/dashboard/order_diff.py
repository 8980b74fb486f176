"""Compare two states of an order, to show what one event changed."""

from collections.abc import Iterator, Mapping

from orderwright.application.queries.display_formatting import format_money
from orderwright.application.queries.order_detail import OrderDetail
from orderwright.entrypoints.web.dashboard.display_text import spaced, status

_STATUSES = ("stage", "payment", "fulfillment", "risk", "outcome", "cancel_reason")
_AMOUNTS = ("total", "authorized", "voided", "captured", "refunded")
_COUNTS = ("units", "units_backordered", "units_cancelled", "units_shipped", "units_delivered")


def changes(before: OrderDetail | None, after: OrderDetail) -> list[tuple[str, str, str]]:
    """Return (label, old value, new value) for each field that differs. Redacted data stays redacted."""
    old, new = _fields(before) if before else {}, _fields(after)
    return [(label, old.get(label, ""), new.get(label, "")) for label in new | old if old.get(label) != new.get(label)]


def _fields(order: OrderDetail) -> dict[str, str]:
    fields = (*_order_fields(order), *_payment_fields(order), *_parcel_fields(order))
    return {spaced(name).capitalize(): str(value) for name, value in fields if value}


def _order_fields(order: OrderDetail) -> Iterator[tuple[str, object]]:
    summary, person = order.summary, order.person
    yield from ((name, status(value)) for name in _STATUSES if (value := getattr(summary, name)))
    yield from ((name, getattr(summary, name)) for name in _COUNTS)
    yield "holds", ", ".join(map(status, summary.holds))
    yield "cancellation", summary.cancelling and "requested"
    yield "failed steps", ", ".join(spaced(step) for step, _, _ in order.view.process.failed)
    if isinstance(person, Mapping):
        yield "address", ", ".join(filter(None, person["ship_to"].values()))
    else:
        yield "address", f"version {sum('person' in event.data for event in order.events)} ({summary.country})"


def _payment_fields(order: OrderDetail) -> Iterator[tuple[str, object]]:
    summary, payment = order.summary, order.view.payment
    yield from ((name, format_money(value, summary.currency)) for name in _AMOUNTS if (value := getattr(summary, name)))
    yield "payment method", f"version {len(order.view.order.payment_tokens())}"
    yield "pending payment request", payment.open and payment.open.operation
    for number, refund in payment.refunds.items():
        yield f"refund {number}", ", ".join(status(share.state) for share in refund.shares.values())
    for number, dispute in enumerate(payment.disputes.values(), start=1):
        yield f"dispute {number}", {None: "open", True: "lost", False: "won"}[dispute.lost]


def _parcel_fields(order: OrderDetail) -> Iterator[tuple[str, object]]:
    for parcel in order.summary.parcel_details:
        name = f"parcel {parcel['number']}"
        yield name, status(parcel["state"])
        yield from ((f"{name} {field}", parcel.get(field)) for field in ("warehouse", "units", "carrier", "tracking"))
        yield f"{name} pending request", spaced(order.view.fulfillments[parcel["number"]].open or "")
