"""Find what a customer must pay before a held order ships, and end the hold once that is paid or no longer due.

The customer's email and page, the needs-attention item and `CollectPayment` all read the amount here. Once the hold
ends, the order records an authorization of zero, which needs no gateway call.
"""

from datetime import datetime

from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import HoldReason, PaidElsewhere, ReleaseHold
from orderwright.domain.order.prices import AmountDue
from orderwright.domain.payment import Payment
from orderwright.domain.personal import Note
from orderwright.domain.process.accounts import payer
from orderwright.domain.process.accounts.balance import outside_account, uncharged
from orderwright.domain.process.core.context import Changes, on_order
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments import awaited_payment, cash_on_delivery
from orderwright.domain.process.payments.attention import is_unverified
from orderwright.domain.streams import order_stream
from orderwright.domain.values import Money


def amount_due(view: OrderView) -> AmountDue | None:
    """Return the payment that the order is held for: a transfer, or one that the gateway has declined or ended."""
    if not _is_held_for_payment(view) or not (due := _open_amount(view)):
        return None
    hold = view.order.holds[HoldReason.AWAITING_PAYMENT]
    deadline = hold.until if view.has_unshipped_goods() else None
    return AmountDue(amount=view.money(due), deadline=deadline, has_expired=_has_expired(view.payment, hold.at))


def due_from_customer(view: OrderView) -> AmountDue | None:
    """Return the payment to ask the customer for. Never ask a customer who may have paid already."""
    may_have_paid = is_unverified(view) or HoldReason.RECOVERY in view.order.holds
    is_requested = view.payment.declined or is_held_for_transfer(view)
    return amount_due(view) if is_requested and not may_have_paid else None


def still_to_pay(view: OrderView) -> int:
    """Return the awaited amount for the customer's page, emails and slip, or 0 if the customer may have paid it."""
    if not payer.promised(view.placed) or may_have_paid_unrecorded(view):
        return 0
    return outside_account(view).awaited


def may_have_paid_unrecorded(view: OrderView) -> bool:
    """Return whether a database restore, a change in the shop or an import leaves the awaited amount in doubt."""
    if HoldReason.RECOVERY in view.order.holds or cash_on_delivery.doubt(view):
        return True
    return not awaited_payment.is_confirmed(view)


def due_on_delivery(view: OrderView) -> int:
    """Return the part of `still_to_pay` that the customer pays on receiving the goods."""
    on_delivery = payer.outside_payments(view).on_delivery
    return min(still_to_pay(view), on_delivery) if on_delivery else 0


def due_before_shipping(view: OrderView) -> Money | None:
    """Return the amount that `record_payment` accepts. If all goods have shipped, `unpaid_parcels.py` applies."""
    due = amount_due(view)
    return due.amount if due and view.has_unshipped_goods() else None


def is_held_for_transfer(view: OrderView) -> bool:
    return HoldReason.AWAITING_PAYMENT in view.order.holds and view.placed.wait_for_payment


def expected_transfer(view: OrderView) -> AmountDue | None:
    """Return the transfer that the order waits for until a deadline. Staff need do nothing before it arrives."""
    due = amount_due(view) if is_held_for_transfer(view) else None
    return due if due and due.deadline else None


def recordable_payment(view: OrderView) -> Money | None:
    """Return the amount that staff most likely record as paid elsewhere, or None if they can record none."""
    if due := due_before_shipping(view):
        return due
    limit = awaited_payment.most_receivable(view)
    if not limit:
        return None
    amount = awaited_payment.invoice_in_question(view) or outside_account(view).awaited
    if not amount and (
        view.order.closed == "cancelled" or not view.process.has_recorded_payment()
    ):  # a transfer can still arrive
        amount = limit
    return view.money(amount) if amount else None


def record_awaited_payment(
    view: OrderView, amount: int, *, by: str, note: Note, now: datetime, excess: int | None = None
) -> Changes:
    """Record promised money, and end the hold that waits for it once all has arrived. Raises `CommandRefused`."""
    if view.order.editing and is_held_for_transfer(view):
        raise CommandRefused(
            "an edit is changing the amount due; try again when it has finished", code="operation_pending"
        )
    changes = awaited_payment.receive(view, amount, by=by, note=note, now=now, excess=excess)
    if is_held_for_transfer(view) and amount >= _open_amount(view) and not view.order.is_ending():
        changes += on_order(view, ReleaseHold(reason=HoldReason.AWAITING_PAYMENT, note="", by=by, at=now))
    return changes


def record_payment(view: OrderView, amount: Money, *, by: str, note: Note, now: datetime) -> Changes:
    """Record that the customer paid the amount due outside the gateway, and end the hold. Raises `CommandRefused`."""
    if view.order.cancelling or view.order.editing:
        raise CommandRefused(
            "a cancellation or an edit is changing the amount due; try again when it has finished",
            code="operation_pending",
        )
    paid = PaidElsewhere(amount=amount, by=by, note=note, at=now)
    release = ReleaseHold(reason=HoldReason.AWAITING_PAYMENT, note="", by=by, at=now)
    return ((order_stream(view.order_id), (paid,)), *on_order(view, release))


def release_if_nothing_due(view: OrderView, now: datetime) -> Changes:
    """End the hold if the money that the shop has, such as a gift card payment, covers the remaining goods."""
    if not _is_held_for_payment(view) or is_unverified(view) or _open_amount(view):
        return ()
    return on_order(view, ReleaseHold(reason=HoldReason.AWAITING_PAYMENT, note="nothing is due", by="payment", at=now))


def _open_amount(view: OrderView) -> int:
    return outside_account(view).awaited if is_held_for_transfer(view) else uncharged(view)


def _is_held_for_payment(view: OrderView) -> bool:
    has_failed = view.payment.declined is not None or view.payment.can_collect_nothing()
    return is_held_for_transfer(view) or (has_failed and HoldReason.AWAITING_PAYMENT in view.order.holds)


def _has_expired(payment: Payment, held_at: datetime) -> bool:
    """Return whether the payment failed because an authorization that the customer had given ran out of time."""
    if payment.decline_codes.get(payment.authorizations) == "authorization_expired":
        return True
    is_first_renewal = payment.declined is not None and payment.authorizations - 1 not in payment.decline_codes
    if not is_first_renewal or payment.expires_at is None:
        return False
    # A single-use authorization is captured before its last parcel only because it is about to expire.
    return held_at >= payment.expires_at or (payment.one_use and payment.closed_by_capture)
