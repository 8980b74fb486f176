"""Parcels that were sent and are not paid: the gateway refused the capture, or there is no authorization any more.

A person decides how the money comes, or that it does not.
"""

from datetime import datetime

from orderwright.domain import payment as payments
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import HoldReason, ReleaseHold
from orderwright.domain.personal import Note
from orderwright.domain.process.order_view import OrderView, extend, fulfillment_id
from orderwright.domain.process.pricing import parcel_value
from orderwright.domain.process.steps.context import Changes, on_order, on_payment

_NOTHING = "everything that was sent is paid, or will be"


def unpaid(view: OrderView) -> list[int]:
    """The numbers of these parcels."""
    payment = view.payment
    return [
        number
        for number, parcel in sorted(view.fulfillments.items())
        if (key := fulfillment_id(view.order_id, number)) in payment.capture_failed
        or (payment.can_collect_nothing() and parcel.handed_over and not payment.is_paid(key))
    ]


def ask_again(view: OrderView, *, by: str, note: Note, now: datetime) -> Changes:
    """Another authorization, for all that is still to be paid. Raises `CommandRefused`."""
    changes = on_payment(view, payments.AskAgain(at=now))
    if not unpaid(view):
        raise CommandRefused(_NOTHING)
    return changes + _released(view, by, note, now)


def settle(view: OrderView, how: payments.Settlement, *, by: str, note: Note, now: datetime) -> Changes:
    """The gateway need not collect it any more. Raises `CommandRefused` if it has not refused to."""
    if not unpaid(view) and not view.payment.settled:
        raise CommandRefused(_NOTHING)
    changes: Changes = ()
    for number in unpaid(view):
        settled = payments.SettleParcel(
            fulfillment_id=fulfillment_id(view.order_id, number),
            amount=parcel_value(view, number),
            how=how,
            by=by,
            note=note,
            at=now,
        )
        for stream, events in on_payment(view, settled):
            view = extend(view, stream, events)  # type: ignore[arg-type]
            changes += ((stream, events),)
    return changes + _released(view, by, note, now)


def _released(view: OrderView, by: str, note: Note, now: datetime) -> Changes:
    """Nobody has to answer any more."""
    return on_order(view, ReleaseHold(reason=HoldReason.AWAITING_PAYMENT, note=note, by=by, at=now))
