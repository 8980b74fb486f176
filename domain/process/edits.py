"""Decide what happens next to a requested order edit, and how much money it needs."""

from datetime import datetime
from typing import Literal

from msgspec.structs import replace

from orderwright.domain.order import editing
from orderwright.domain.order.events import EditRefusal, EditRequested
from orderwright.domain.payment.surcharge import capture_id
from orderwright.domain.process.capture_amounts import unused_credit, value_ordered, value_paid, value_remaining
from orderwright.domain.process.custom_steps.progress import unrepeatable_step
from orderwright.domain.process.order_view import OrderView, extend
from orderwright.domain.process.payment_balance import unexplained_external_refunds
from orderwright.domain.streams import order_stream


def revision(view: OrderView) -> int:
    """Return a number that grows when the order's goods or address change or a parcel leaves, and at no other time."""
    order = view.order
    edits = len(order.edits) + sum(edit.status != "pending" for edit in order.edits)
    return 1 + edits + order.cancellations + order.address + sum(p.has_left() for p in view.fulfillments.values())


def as_edited(view: OrderView, edit: EditRequested, at: datetime) -> OrderView:
    """Return the view with the edit applied to the order's lines, for calculating amounts. Its parcels are unchanged."""
    return extend(view, order_stream(view.order_id), [editing.apply(view.order, edit, view.handed_over(), at)])


def amount_due(view: OrderView, edit: EditRequested) -> int:
    """Return the value of the goods after the edit, less all that the customer has paid or approved."""
    captures = dict(view.payment.external_captures)
    own = captures.pop(capture_id(view.order_id, edit.number), None)
    view = replace(view, payment=replace(view.payment, external_captures=captures))
    paid = own.amount if own and own.currency == value_ordered(view).currency else 0
    return max(0, _to_collect(as_edited(view, edit, edit.at)) - _approved(view) - paid)


def next_action(view: OrderView) -> Literal["apply", "charge"] | EditRefusal:
    """Return what to do with the pending edit, or why to refuse it. Its parcels must have stopped."""
    edit = view.order.editing
    assert edit is not None  # noqa: S101 - the caller checks it
    if not editing.is_possible(view.order, edit, view.handed_over()) or (edit.lines and unrepeatable_step(view)):
        return "too_late"
    due, surcharge = amount_due(view, edit), view.payment.surcharges.get(edit.number)
    if not due:
        return "apply"
    if surcharge:
        return "charge" if surcharge.status in {"started", "authorized"} else "payment_failed"
    return "charge" if edit.token and due <= edit.due else "payment_changed"


def _to_collect(view: OrderView) -> int:
    return max(0, value_remaining(view).amount - value_paid(view).amount - unused_credit(view))


def _approved(view: OrderView) -> int:
    """Return how much the order's own payment may still collect."""
    payment, value = view.payment, value_ordered(view)
    if payment.authorized is None:
        is_untouched = not (payment.external_captures or payment.open or payment.declined)
        available = value_ordered(view, original=True).amount if is_untouched else 0
    else:
        is_usable = payment.holds_money() and (payment.taken or not (payment.one_capture and payment.drawn_on))
        available = payment.remainder() if is_usable and not payment.closed_by_capture else 0
    return max(_to_collect(view), available - unexplained_external_refunds(view, value.currency))
