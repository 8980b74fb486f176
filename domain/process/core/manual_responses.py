"""Turn an operator's report about a call with an unknown outcome into a service's response or into events.

If the call succeeded, a function here builds the missing response. If it had no effect, one returns the events.
"""

from typing import cast, get_args

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import outside
from orderwright.domain import payment as payments
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.core.context import Changes, Context, on_box, on_fulfillment, on_payment
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.values import Money

MANUAL = "by hand"
"""The stored carrier or actor of a result that an operator entered."""


def authorized(view: OrderView, _key: JobKey, reference: str, context: Context) -> outside.Answer:
    pending = view.payment.open
    since = pending.started_at if pending else context.now
    expires_at = since + context.policy.authorization_life
    return outside.PaymentAuthorized(reference=reference, amount=_pending_amount(view), expires_at=expires_at)


def captured(view: OrderView, key: JobKey, reference: str, _context: Context) -> outside.Answer:
    amount = view.payment.surcharges[key.part].amount if key.step is Step.SURCHARGE else _pending_amount(view)
    return outside.PaymentCaptured(reference=reference, amount=amount)


def voided(_view: OrderView, _key: JobKey, reference: str, _context: Context) -> outside.Answer:
    return outside.PaymentVoided(reference=reference)


def refunded(view: OrderView, _key: JobKey, reference: str, _context: Context) -> outside.Answer:
    return outside.PaymentRefunded(reference=reference, amount=_pending_amount(view))


def label_bought(view: OrderView, _key: JobKey, reference: str, _context: Context) -> outside.Answer:
    cost = view.money(0)  # stands for an unknown cost
    return outside.LabelWithoutFile(tracking=reference, carrier=MANUAL, cost=cost)


def return_label(view: OrderView, key: JobKey, reference: str, context: Context) -> outside.Answer:
    if purchased := view.returns.require(key.part).label.purchased:  # the pending call refunds a purchased label
        return outside.LabelRefunded(tracking=purchased.tracking)
    return label_bought(view, key, reference, context)


def pick_accepted(_view: OrderView, _key: JobKey, reference: str, _context: Context) -> outside.Answer:
    return outside.PickAccepted(reference=reference)


def stood_down(view: OrderView, key: JobKey, _reference: str, _context: Context) -> outside.Answer:
    return outside.StoodDownManually(reference=view.fulfillments[key.part].pick)


def parcel_accepted(_view: OrderView, _key: JobKey, reference: str, context: Context) -> outside.Answer:
    return outside.ParcelAccepted(scan_id=reference, at=context.now)


def label_refunded(view: OrderView, key: JobKey, _reference: str, _context: Context) -> outside.Answer:
    return outside.LabelRefunded(tracking=view.fulfillments[key.part].tracking or "")


def delivered(_view: OrderView, _key: JobKey, _reference: str, context: Context) -> outside.Answer:
    return outside.ParcelStatus(status="delivered", at=context.now)


def _pending_amount(view: OrderView) -> Money:
    pending = view.payment.open
    return pending.amount if pending and pending.amount else view.placed.total


def payment_not_done(view: OrderView, _key: JobKey, _reference: str, context: Context) -> Changes:
    return on_payment(view, payments.RecordNotDone(at=context.now))


def parcel_not_done(view: OrderView, key: JobKey, _reference: str, context: Context) -> Changes:
    return on_fulfillment(view, key.part, fulfillments.RecordNotDone(at=context.now))


def undelivered(view: OrderView, key: JobKey, fate: str, context: Context) -> Changes:
    if fate not in get_args(fulfillments.Fate):
        raise CommandRefused(
            "the parcel's outcome must be 'lost' or 'returned'; if the parcel is still in transit, do not record an "
            "outcome",
            field="reference",
        )
    command = fulfillments.RecordUndelivered(fate=cast("fulfillments.Fate", fate), at=context.now)
    return on_box(view, key.part, command)
