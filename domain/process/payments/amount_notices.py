"""Decide when the customer gets an email because the amount that is still to pay has changed.

The transaction that changes the amount also stores `AmountNoticePrepared`, so earlier changes never cause an email.
Refunds, returns, claims, withdrawn refunds, payments, edits and cancellations all get a notice, except in these cases:

- The shop has turned `amount_emails` off, or an edit has `notify` off.
- The customer has paid everything. The earlier emails say that a customer who has paid need not do anything.
- Staff write off a bad debt, which does not release the customer from it.
- The email about the edit or the cancellation states the amount, or says that the whole order is cancelled.
- A connected shop emails the customer, or nobody has confirmed that an imported order is still unpaid.
- A replacement collects the cash. Its own emails state that amount.
- Staff record cash on delivery after a parcel has left. That may be the carrier's payout for a customer who has paid.
"""

from orderwright.domain.order import EditRequested
from orderwright.domain.order.prices import kept_units
from orderwright.domain.process.accounts import parcel_cash, payer
from orderwright.domain.process.accounts.balance import outside_account
from orderwright.domain.process.core.context import Changes, Context, after, on_process
from orderwright.domain.process.core.events import AmountNoticePrepared
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments import awaited_payment
from orderwright.domain.process.payments.amount_due import may_have_paid_unrecorded


def prepare_notice(before: OrderView, changes: Changes, context: Context) -> Changes:
    """Return the event that announces the amount to pay after these changes, if the customer needs an email."""
    if before.order.placed is None or not payer.promised(before.placed):
        return ()
    view = after(before, changes)
    if not context.policy.amount_emails or any(not edit.notify for edit in _new_edits(before, view)):
        return ()
    if _decisions(view) == _decisions(before) or not _gets_notices(view):
        return ()
    amount = outside_account(view).awaited
    if amount == outside_account(before).awaited - _newly_collected(before, view) or _may_be_payout(before, view):
        return ()
    is_needless = _has_own_email(before, view) if amount else _ends_without_notice(before, view)
    return () if is_needless else on_process(view, AmountNoticePrepared(amount=view.money(amount), at=context.now))


def is_latest_notice_current(view: OrderView) -> bool:
    """Return whether the order has a notice that may be sent now. A worker never sends an outdated amount."""
    notices = view.process.amount_notices
    if not notices or may_have_paid_unrecorded(view):
        return False
    return notices[-1].amount.amount == outside_account(view).awaited


def _decisions(view: OrderView) -> tuple[object, ...]:
    """Return what has changed the price or paid it. A delivery, which only collects announced cash, is not included."""
    process = view.process
    refunds = (process.outside_refunds, process.outside_withdrawals, process.refund_decisions, view.returns.credits)
    return (*refunds, process.receipts, view.order.edits, view.order.cancellations)


def _gets_notices(view: OrderView) -> bool:
    read = view.process.shop.last_read
    if (read and read.shop_sends_emails) or view.returns.link or payer.reshipped_cash(view):
        return False
    return awaited_payment.is_confirmed(view)


def _newly_collected(before: OrderView, view: OrderView) -> int:
    """Return the cash of the parcels whose delivery these changes prove, as the receipt of a return does."""
    if not before.placed.cash_on_delivery:
        return 0
    awaited = {n: cash for n, cash in parcel_cash.shares(before).items() if payer.is_awaited_parcel(before, n)}
    return sum(cash for number, cash in awaited.items() if parcel_cash.has_arrived(view, number))


def _may_be_payout(before: OrderView, view: OrderView) -> bool:
    receipts = view.process.receipts[len(before.process.receipts) :]
    has_left = any(parcel.handed_over and parcel.warehouse() for parcel in view.fulfillments.values())
    return has_left and any(receipt.instead_of_cash for receipt in receipts)


def _new_edits(before: OrderView, view: OrderView) -> list[EditRequested]:
    applied = {edit.request.number for edit in before.order.edits if edit.applied_at}
    return [edit.request for edit in view.order.edits if edit.applied_at and edit.request.number not in applied]


def _has_own_email(before: OrderView, view: OrderView) -> bool:
    if "amount_changed" in view.placed.letters:  # the shop's own emails about edits and cancellations state no amount
        return False
    return view.order.cancellations > before.order.cancellations or bool(_new_edits(before, view))


def _ends_without_notice(before: OrderView, view: OrderView) -> bool:
    refunds = view.process.outside_refunds[len(before.process.outside_refunds) :]
    is_bad_debt = any(map(awaited_payment.is_write_off, refunds))
    is_paid = view.process.receipts != before.process.receipts
    return is_bad_debt or is_paid or not kept_units(view.placed, view.order.cancelled)
