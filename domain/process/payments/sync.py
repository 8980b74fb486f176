"""Record the payment changes that the provider reports, such as a dispute or a refund, and place or release holds.

A "token" is the ID under which the shop submitted a payment, and a "reference" is the provider's ID of that payment.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime

from orderwright.domain import payment as payments
from orderwright.domain.money_formatting import format_money
from orderwright.domain.order import HoldReason, PlaceHold, ReleaseHold
from orderwright.domain.outside import PaymentState
from orderwright.domain.payment.provider_comparison import differences
from orderwright.domain.payment.state import APPROVED
from orderwright.domain.payment.surcharge import capture_without_call
from orderwright.domain.process.core.context import Changes, on_order
from orderwright.domain.process.core.order_view import OrderView, extend
from orderwright.domain.process.payments import fraud_alerts
from orderwright.domain.process.payments.capture_amounts import outstanding_value, value_ordered
from orderwright.domain.streams import payment_stream
from orderwright.domain.values import Money


def compare(view: OrderView, states: Mapping[str, PaymentState], now: datetime) -> Changes:
    """Return the events that follow from the provider's `states`, which are keyed by reference or payment token."""
    before = view.payment
    stream = payment_stream(view.order_id)
    events = list(_captures_of_waiting_edits(view, states, now))
    view = extend(view, stream, events)
    states = {token: state for token, state in states.items() if not _is_being_charged(view, token, state)}
    for state in states.values():
        found = list(differences(view.order_id, view.payment, state, now))
        view = extend(view, stream, found)
        events += found
    # While an operation is pending, keep the earlier list of unused payments. Another sync follows its result.
    unused = before.unused if before.open else tuple(_unused_payments(view, states))
    events.append(payments.PaymentSynced(unused=unused, at=now))
    commands: list[PlaceHold | ReleaseHold] = []
    # Only new money releases a hold, so a payment that keeps being declined cannot cause a loop.
    new_money = view.payment.external_captures != before.external_captures or set(unused) - set(before.unused)
    if new_money and (before.declined or before.capture_failed) and _is_covered(view, unused):
        commands.append(
            ReleaseHold(reason=HoldReason.AWAITING_PAYMENT, note="the customer has paid", by="payment", at=now)
        )
    for reason, note in _holds(view, before, events, _payments_of_edits(view, states)):
        commands.append(PlaceHold(reason=reason, note=note, by="payment", at=now))
    commands += fraud_alerts.hold_changes(view, events, now)
    return ((stream, tuple(events)), *on_order(view, *commands))


def is_explained(view: OrderView, reference: str, captured: int, *, closed: bool) -> bool:
    """Return whether a provider event needs no sync, because it reports the checkout or one of our own operations.

    The event says that the payment `reference` has captured `captured` minor units, and whether it is `closed` to
    further captures. It needs a sync if that is more than is recorded, or if a payment closed that the order needs.
    """
    payment = view.payment
    if reference not in payment.accepted:  # it is none of the order's successful authorizations
        # The first authorization or hold reads the payment anyway, but only that of the current token.
        already_read = payment.authorizations or payment.synced_at
        return not (already_read or view.order.holds or view.order.former_tokens) and view.has_unshipped_goods()
    expected_open = reference == payment.reference and payment.holds_money()
    is_closed_as_planned = payment.taken or payment.closed_by_capture  # by the checkout's capture, or by our final one
    ended_early = closed and expected_open and not is_closed_as_planned
    return captured <= payment.captured_on(reference) and not ended_early


def reverses_payment(payment: payments.Payment, event: object) -> bool:
    """Return whether the event is an open or lost dispute, a refund at the provider or an unapproved fraud alert.

    `payment` includes the event. The refund of a payment that the order rejected for its wrong amount does not count.
    """
    match event:
        case payments.FraudAlertOpened(reference=reference):
            return payment.fraud_alerts[reference].outcome != APPROVED
        case payments.RefundedExternally(reference=reference):
            return not payment.external_refunds[reference].of_rejected
        case payments.Disputed(reference=reference) | payments.DisputeDecided(reference=reference):
            return payment.disputes[reference].lost is not False
        case _:
            return False


def _captures_of_waiting_edits(
    view: OrderView, states: Mapping[str, PaymentState], now: datetime
) -> Iterator[payments.PaymentEvent]:
    """Yield the capture of each edit's payment that a person has captured while the step `surcharge` was waiting."""
    by_reference = {state.reference: state for state in states.values()}
    for number, surcharge in view.payment.surcharges.items():
        state = by_reference.get(surcharge.reference)
        is_waiting = surcharge.status == "authorized" and surcharge.open is None
        if is_waiting and state and state.captured.amount and not state.capturable:
            yield from capture_without_call(
                view.order_id, number, reference=state.reference, amount=state.captured, at=now
            )


def _is_being_charged(view: OrderView, token: str, state: PaymentState) -> bool:
    """Return whether the step `surcharge` has yet to record this payment. Comparing it now would count it twice."""
    payment = view.payment
    edit = view.order.editing
    if state.reference in payment.references() or token in view.order.payment_tokens():
        return False
    if edit is not None and edit.token == token and edit.number not in payment.surcharges:
        return True  # its charge is about to start
    for number, surcharge in payment.surcharges.items():
        if surcharge.is_settled():
            continue
        if state.reference == surcharge.reference or token == view.order.edits[number - 1].request.token:
            return True
    return False


def _payments_of_edits(view: OrderView, states: Mapping[str, PaymentState]) -> set[str]:
    """Return the references of the payments that were made for edits."""
    tokens = {edit.request.token for edit in view.order.edits}
    of_edits = {state.reference for token, state in states.items() if token in tokens}
    of_order = {state.reference for token, state in states.items() if token in view.order.payment_tokens()}
    return (of_edits - of_order) | {item.reference for item in view.payment.surcharges.values() if item.reference}


def _unused_payments(view: OrderView, states: Mapping[str, PaymentState]) -> Iterator[payments.UnusedPayment]:
    """Yield the payments that the order has not accepted, if they are authorized or the customer can still pay."""
    for token, state in states.items():
        if state.reference not in view.payment.accepted and (state.capturable or state.awaiting_customer):
            amount = Money(amount=state.capturable, currency=state.captured.currency)
            yield payments.UnusedPayment(token=token, amount=amount)


def _is_covered(view: OrderView, unused: Sequence[payments.UnusedPayment]) -> bool:
    """Return whether the order can be paid without charging the customer again."""
    due = outstanding_value(view)
    token = view.order.payment_tokens()[-1]
    available = [item.amount.amount for item in unused if (item.token, item.amount.currency) == (token, due.currency)]
    authorized = view.payment.remainder() if view.payment.holds_money() else 0
    return due.amount <= max([authorized, *available])  # the order uses only one authorization at a time


def _holds(
    view: OrderView, before: payments.Payment, events: Sequence[payments.PaymentEvent], of_edits: set[str]
) -> Iterator[tuple[HoldReason, str]]:
    """Yield the reason and the note of each hold that these changes at the provider require."""
    if view.order.is_ending():
        return
    due = outstanding_value(view)
    total = value_ordered(view)
    unshipped = view.has_unshipped_goods()
    captured = Money(
        amount=view.payment.captured_total() + view.payment.captured_externally(total.currency), currency=total.currency
    )
    kept = captured.amount - view.payment.returned_credit(total.currency)  # less the refunds of rejected payments
    # Edits have payments of their own, so compare the other payments with the total before the edits.
    is_overpaid = kept - sum(map(view.payment.captured_on, of_edits)) > value_ordered(view, original=True).amount
    of_pending_edits = [
        item.reference
        for number, item in view.payment.surcharges.items()
        if item.status == "captured" and view.order.edits[number - 1].status == "pending"
    ]
    amounts = f"{format_money(captured)} captured, {format_money(total)} ordered"
    for event in events:
        match event:
            case payments.VoidedExternally(expired=False) if due.amount and not before.lapsed:
                # Staff ended the authorization, so the saved card is not charged without an operator's decision.
                note = f"the authorization was released at the provider: {amounts}, {format_money(due)} still to pay"
                yield HoldReason.AWAITING_PAYMENT, note
            case payments.CapturedExternally() if unshipped and is_overpaid:
                yield HoldReason.PAYMENT_REVIEW, f"overpaid: {amounts}"
            case payments.RefundedExternally() if event.payment in of_pending_edits:
                pass  # the edit is refused unless the rest of its payment covers it
            case payments.RefundedExternally(amount=amount) if unshipped and reverses_payment(view.payment, event):
                note = f"{format_money(amount)} refunded at the provider, {format_money(total)} ordered"
                yield HoldReason.PAYMENT_REVIEW, note
            case payments.Disputed() | payments.DisputeDecided() if unshipped and reverses_payment(view.payment, event):
                yield HoldReason.HIGH_RISK_OF_FRAUD, event.summary()
            case _:
                pass
