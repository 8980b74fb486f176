"""The dashboard page of one order: its amounts, its timeline, its past states and the forms that change it.

The page loads the order from the event store. Amounts are in the currency's minor unit, such as cents.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Any, NamedTuple

from orderwright.application.ports.dead_letters import DeadLetterState, Filter, FilterTerm
from orderwright.application.queries.display_formatting import format_money
from orderwright.application.queries.order_detail import OrderDetail, OrderEvent
from orderwright.application.queries.point_in_time import parse_as_of
from orderwright.application.returns.queries import return_entry
from orderwright.application.shipping.commands import DeliveryOutcome
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import OrderPlaced
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.order.events import CancelReason, HoldReason
from orderwright.domain.payment.events import RefundReason
from orderwright.domain.process import OrderView
from orderwright.domain.process.events import StepSucceeded
from orderwright.domain.process.jobs import Step
from orderwright.domain.process.returns import eligibility
from orderwright.domain.process.steps.context import require_placed
from orderwright.domain.process.steps.refunds import refundable_amount, refundable_units
from orderwright.domain.values import by_line
from orderwright.entrypoints.web.dashboard.display_text import email_description, format_duration, spaced, status
from orderwright.entrypoints.web.dashboard.form_parsing import parse_id
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext

MAX_DEAD_LETTERS = 10
EXTERNAL_EVENTS = {
    "CapturedExternally": "Capture",
    "VoidedExternally": "Void",
    "RefundedExternally": "Refund",
    "ExternalRefundFailed": "Failed refund",
}
_STATUSES = ("stage", "payment", "fulfillment", "risk", "outcome", "cancel_reason")
_AMOUNTS = ("total", "authorized", "voided", "captured", "refunded")
_COUNTS = ("units", "units_backordered", "units_cancelled", "units_shipped", "units_delivered")


def show(context: RequestContext, order_id: str) -> Page:
    """Show an order, now or `as_of` an event. Personal data is shown on request and requires the operate role."""
    current, revealed = _load(context, order_id), context.reveals_personal_data()
    as_of = context.query_param("as_of")
    before, order = _past_states(context, current, as_of) if as_of else (None, current)
    view = order.view
    criteria = Filter((FilterTerm("order", (view.order_id,)), FilterTerm("state", (DeadLetterState.OPEN.value,))))
    data = {
        "order": order.summary,
        "detail": order,
        "changes": changes(before, order) if as_of else [],
        "actions": [] if as_of else _possible_actions(order),
        "cancelled": by_line(view.order.cancelled),
        "claimable": [
            number for number in eligibility.shipped_parcels(view) if eligibility.claimable_units(view, number)
        ],
        "return_entries": [return_entry(view, number) for number in view.returns.by_number],
        "breakdown": price_breakdown(require_placed(view)),
        "payments": list(payment_records(order)),
        "tracking_url": context.services.tracking_url,
        "dead_letters": []
        if as_of
        else context.services.dead_letters.page(criteria, limit=MAX_DEAD_LETTERS, newest=True),
        "timeline": list(timeline(current.events)),
        "revealed": revealed,
        "customer": order.person if revealed else None,
    }
    return Page("order.html", data)


def action_form(name: str, context: RequestContext, order_id: str, number: int = 0) -> Page:
    """Show the form of an action on the order, or on its parcel `number`."""
    order = _load(context, order_id)
    data = {
        "order_id": order_id,
        "order": order.summary,
        "number": number,
        "customer": order.person if context.reveals_personal_data() else None,
        "cancellable": form_lines(order, _cancellable_units(order.view)),
        "refundable": form_lines(order, refundable_units(order.view)),
        "refundable_amount": refundable_amount(order.view),
        "shipping": require_placed(order.view).shipping.amount,
        "choices": {"hold": HoldReason, "cancel": CancelReason, "refund": RefundReason, "parcel": DeliveryOutcome},
    }
    return Page(f"forms/{name}.html", data)


def _load(context: RequestContext, order_id: str) -> OrderDetail:
    revealed = context.reveals_personal_data()
    order = context.services.runtime.queries.order_detail.get(parse_id(order_id), personal_data=revealed)
    if revealed:
        context.services.users.log_data_access(context.user.actor, [f"order {order.summary.order_id}"])
    return order


def _past_states(context: RequestContext, current: OrderDetail, as_of: str) -> tuple[OrderDetail | None, OrderDetail]:
    """Return the order before and after its last event up to `as_of`."""
    runtime, revealed = context.services.runtime, context.reveals_personal_data()
    load = partial(runtime.queries.order_detail.get, current.view.order_id, personal_data=revealed)
    after = load(as_of=parse_as_of(as_of, runtime.settings.zone, field="as_of"))
    if len(after.events) > len(current.events):  # an event arrived between the two reads
        after = load(as_of=current.events[-1].recorded.position)
    return load(as_of=after.events[-2].recorded.position) if len(after.events) > 1 else None, after


def _possible_actions(order: OrderDetail) -> list[tuple[str, str]]:
    """Return the route and label of each action that can change the order now."""
    view, is_open = order.view, order.summary.outcome is None
    is_unshipped = is_open and not view.order.is_ending() and bool(_cancellable_units(view))
    actions = (
        ("collect", "Resolve payment", bool(order.unpaid)),
        ("release", "Release", is_open and bool(view.order.holds)),
        ("hold", "Hold", is_unshipped),
        ("address", "Change address", is_unshipped),
        ("cancel", "Cancel", is_unshipped),
        ("create_return", "Create return", bool(eligibility.returnable_units(view))),
        ("refund", "Refund", refundable_amount(view) > 0),
    )
    return [(route, label) for route, label, is_possible in actions if is_possible]


def _cancellable_units(view: OrderView) -> Counter[int]:
    return by_line(open_units(view.order, view.handed_over())) - by_line(view.order.cancelling_units)


def form_lines(order: OrderDetail, quantities: Counter[int]) -> list[dict[str, Any]]:
    """Describe the order lines that a form offers, with their available quantities."""
    return [
        {"number": line.number, "sku": decode_id(line.sku), "name": line.name, "quantity": quantities[line.number]}
        for line in order.lines
        if quantities[line.number]
    ]


def price_breakdown(placed: OrderPlaced) -> list[tuple[str, int]]:
    """Return (label, amount) rows that add up to the total, with the amounts that the shop submitted."""
    subtotal = sum(line.amount - line.share for line in placed.lines)
    charges = [("Shipping", placed.shipping.amount), *((fee.name, fee.amount) for fee in placed.fees)]
    submitted = placed.total.amount - subtotal - placed.tax + placed.discount
    if submitted != sum(amount for _, amount in charges):  # the stored charges include some tax or discount
        charges = [("Shipping and fees" if placed.fees else "Shipping", submitted)]
    adjustments = [row for row in (("Discount", -placed.discount), ("Tax", placed.tax)) if row[1]]
    return [("Subtotal", subtotal), *charges, *adjustments]


def payment_records(order: OrderDetail) -> Iterator[tuple[str, str, int]]:
    """Yield (label, state, amount) for each refund, dispute and payment made outside Orderwright."""
    view = order.view
    for event in order.events:
        if label := EXTERNAL_EVENTS.get(event.type):
            yield label, "at provider", event.recorded.event.amount.amount
    for part in view.order.placed.settled if view.order.placed else ():
        yield f"Paid by {spaced(part.by)}", "", part.amount
    for number, refund in sorted(view.payment.refunds.items()):
        states = sorted({spaced(share.state) for share in refund.shares.values()})
        yield f"Refund {number}", ", ".join(states), refund.amount()
    for dispute in view.payment.disputes.values():
        yield "Dispute", {None: "open", True: "lost", False: "won"}[dispute.lost], dispute.amount.amount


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


class Row(NamedTuple):
    """`duration` is "took ..." if the event ends an external call, and otherwise the time since the previous event."""

    event: OrderEvent
    description: str
    duration: str


def timeline(events: Sequence[OrderEvent]) -> Iterator[Row]:
    """Yield one row per event, oldest first. A request and its result share an idempotency key."""
    started: dict[str, datetime] = {}
    previous = events[0].recorded.recorded_at
    for event in events:
        at, key = event.recorded.recorded_at, event.data.get("key", "")
        if key in started:
            duration = f"took {_format(at - started.pop(key))}"
        else:
            duration = f"+{_format(at - previous)}" if at - previous >= timedelta(milliseconds=1) else ""
        if key and event.type.endswith("Started"):
            started[key] = at
        previous = at
        yield Row(event, _describe(event), duration)


def _format(duration: timedelta) -> str:
    seconds = duration.total_seconds()
    if seconds < 1:
        return f"{seconds * 1000:.0f} ms"
    return f"{seconds:.1f} s" if seconds < 60 else format_duration(seconds)


def _describe(entry: OrderEvent) -> str:
    event = entry.recorded.event
    if isinstance(event, StepSucceeded) and event.step is Step.NOTIFY:
        outcome = f"not sent ({code})" if (code := event.unsent_reason()) else "sent"
        return f"email {outcome}: {email_description(event.part, event.ordinal)}"
    return entry.summary
