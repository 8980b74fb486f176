"""Record promised money when it arrives, and ask staff about it if a debt to the customer depends on the answer."""

from collections.abc import Iterator
from datetime import datetime

from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.prices import kept_units
from orderwright.domain.payment.events import RefundReason
from orderwright.domain.personal import Note
from orderwright.domain.process.accounts import parcel_cash, payer
from orderwright.domain.process.accounts.balance import outside_account
from orderwright.domain.process.core.attention_item import Action, ActionName, Condition, Item, Kind
from orderwright.domain.process.core.context import Changes
from orderwright.domain.process.core.events import AwaitedPaymentReceived, OutsideRefundApproved
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.streams import process_stream
from orderwright.domain.text import Text

_INVOICE_KEY = "invoice-"  # followed by the sum of all amounts by which the invoice has fallen


def most_receivable(view: OrderView) -> int:
    """Return the most that staff can record without confirming an excess. It includes the whole original invoice."""
    payments = payer.outside_payments(view)
    return 0 if payments.is_reported else payments.invoiced + payments.on_delivery


def receive(view: OrderView, amount: int, *, by: str, note: Note, now: datetime, excess: int | None = None) -> Changes:
    """Record a payment, which counts toward an invoice before cash on delivery. Raises `CommandRefused`."""
    _check_amount(view, amount, excess=excess)
    cash = payer.outside_payments(view).on_delivery
    open_invoice = outside_account(view).awaited - cash
    instead_of_cash = min(cash, max(0, amount - open_invoice))
    ended = [number for number in view.fulfillments if not payer.is_awaited_parcel(view, number)]
    event = AwaitedPaymentReceived(
        amount=view.money(amount),
        instead_of_cash=instead_of_cash,
        ended_parcels=tuple(ended) if instead_of_cash else (),
        by=by,
        note=note,
        at=now,
    )
    return ((process_stream(view.order_id), (event,)),)


def invoice_in_question(view: OrderView) -> int:
    """Return the invoice that the customer may have paid before its price fell, or 0 if staff have answered that."""
    payments = payer.outside_payments(view)
    # Staff must record the payment that an order waits for, but a database restore can lose that record.
    is_known_unpaid = view.placed.wait_for_payment and not (view.handed_over() or view.process.recovery.checks)
    if not payments.invoiced or payments.is_reported or view.process.has_recorded_payment() or is_known_unpaid:
        return 0
    keys = [key.removeprefix(_INVOICE_KEY) for key in view.process.dismissed if key.startswith(_INVOICE_KEY)]
    answered = max(0, max(map(int, keys), default=0) - _raised_again(view))
    return payments.invoiced - answered if outside_account(view).also_owed_if_paid > answered else 0


def invoice_question_key(view: OrderView) -> str | None:
    """Return the key whose dismissal says that a lowered invoice is not paid. It is valid even if no item asks."""
    if not invoice_in_question(view):
        return None
    return f"{_INVOICE_KEY}{outside_account(view).also_owed_if_paid + _raised_again(view)}"


def is_write_off(refund: OutsideRefundApproved) -> bool:
    """Return whether the refund has the options with which staff write off a bad debt."""
    return refund.by_choice and refund.by_amount and refund.reason == RefundReason.OTHER


def is_confirmed(view: OrderView) -> bool:
    """Return whether the order, its shop or staff have said that the awaited money is still open."""
    is_answered = view.process.has_recorded_payment() or any(
        key.startswith(_INVOICE_KEY) for key in view.process.dismissed
    )
    return is_answered or payer.is_promise_certain(view)


def question_items(view: OrderView) -> Iterator[Item]:
    """Ask whether promised money has arrived, if the shop would then owe some of it."""
    surplus = payer.unreported_surplus_cash(view)
    for number, cash in surplus.items():
        yield _cash_item(view, number, cash)
    reshipped = payer.reshipped_cash(view)
    if not (reshipped or (view.placed.settled and most_receivable(view))):
        return
    also_owed_if_paid = outside_account(view).also_owed_if_paid
    question = invoice_question_key(view)
    if question and _needs_answer(view):
        yield _invoice_item(view, question, invoice_in_question(view))
    elif also_owed_if_paid:
        for number, amount in parcel_cash.shares(view).items():
            has_shipped = number and view.fulfillments[number].handed_over
            if amount and has_shipped and number not in surplus and payer.is_awaited_parcel(view, number):
                yield _cash_item(view, number, also_owed_if_paid)
        for key, cash in reshipped.items():
            yield _reshipped_item(view, key, cash, also_owed_if_paid)


def _needs_answer(view: OrderView) -> bool:
    """Return whether only a question can establish that a lowered invoice was paid.

    While an invoice is listed as unpaid, staff record its payment there, which also lists any debt. That does not suffice
    for an import, or if a database restore may have lost the record. A write-off says that it was not paid.
    """
    account = outside_account(view)
    process = view.process
    if account.awaited > payer.outside_payments(view).on_delivery:
        return bool(process.recovery.checks) or not payer.is_promise_certain(view)
    if not process.outside_refunds:
        return True
    last = process.outside_refunds[-1]
    may_be_withdrawn = any(withdrawal.at >= last.at for withdrawal in process.outside_withdrawals)
    is_written_off = is_write_off(last) and account.credited >= last.amount.amount
    return may_be_withdrawn or not is_written_off


def _check_amount(view: OrderView, amount: int, *, excess: int | None) -> None:
    """Raise `CommandRefused` unless the amount was promised, or staff confirm exactly its part beyond the open amount."""
    limit = most_receivable(view)
    awaited = outside_account(view).awaited
    actual = max(0, amount - awaited)
    if excess is None and amount > limit:
        advice = Text("pay back the other ", view.money(amount - limit), " yourself")
        if payer.can_record_excess(view):
            advice = Text("confirm the other ", view.money(actual), " as the excess, which is then listed as owed")
        paid = Text("; if the customer paid ", view.money(amount), " with ", view.money(awaited), " still to pay, ")
        raise CommandRefused(Text("you can record at most ", view.money(limit), paid, advice), field="amount")
    if excess not in {None, actual}:
        raise CommandRefused(
            Text(
                view.money(awaited),
                " is still to pay, so the excess would be ",
                view.money(actual),
                "; check that this payment is not recorded yet",
            ),
            field="excess",
        )


def _raised_again(view: OrderView) -> int:
    """Return by how much edits and withdrawn refunds have reversed earlier reductions of the price."""
    added = sum(max(0, edit.increase - edit.request.due) for edit in view.order.edits if edit.applied_at)
    return added + sum(event.amount.amount for event in view.process.outside_withdrawals)


def _invoice_item(view: OrderView, key: str, invoice: int) -> Item:
    amount = view.money(invoice)
    cause = "The price has fallen" if kept_units(view.placed, view.order.cancelled) else "The order is cancelled"
    return Item(
        kind=Kind.PAYMENT_CHECK,
        key=key,
        tag="paid or not?",
        problem=Text(cause, ", and it is unknown whether the customer has paid ", amount),
        action="If so, record the payment, which lists what you owe. If not, dismiss this item and repay nothing.",
        actions=(
            Action(ActionName.RECORD_PAID_ELSEWHERE, view.order_id, amount=amount, when=Condition.PAID_ELSEWHERE),
            Action(ActionName.DISMISS, view.order_id, item=key, when=Condition.NOT_PAID),
        ),
        amount=amount,
    )


def _cash_item(view: OrderView, number: int, refund: int) -> Item:
    outcomes = (ActionName.RECORD_DELIVERED, ActionName.RECORD_RETURNED, ActionName.RECORD_LOST)
    return Item(
        kind=Kind.PAYMENT_CHECK,
        key=f"cash-{number}",
        tag="refund awaits cash",
        problem=Text("A refund of ", view.money(refund), f" is owed only if parcel {number} collects its cash"),
        action="Do not repay it yet. Update the parcel's delivery status when you know it.",
        actions=tuple(Action(name, view.order_id, parcel=number) for name in outcomes),
        amount=view.money(refund),
    )


def _reshipped_item(view: OrderView, key: str, cash: int, refund: int) -> Item:
    amount = view.money(refund)
    if payer.is_reported_reshipment(view, key):
        advice = "Update the delivery status of the replacement's parcel when you know it."
        action = Action(ActionName.SHOW_ORDER, view.order_id)
    else:
        advice = "Once the replacement is delivered, dismiss this item, which lists what you owe."
        action = Action(ActionName.DISMISS, view.order_id, item=key)
    return Item(
        kind=Kind.PAYMENT_CHECK,
        key=key,
        tag="refund awaits cash",
        problem=Text("A refund of ", amount, " is owed only if the replacement collects ", view.money(cash)),
        action=f"Do not repay it yet. {advice}",
        actions=(action,),
        amount=amount,
    )
