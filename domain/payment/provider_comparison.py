"""Compare the provider's record of one authorization (`state`) with Orderwright's record of the order's `payment`."""

from collections.abc import Iterator
from datetime import datetime

from orderwright.domain.outside import PaymentState, RefundState
from orderwright.domain.payment import events
from orderwright.domain.payment.commands import RecordDispute
from orderwright.domain.payment.refund import refund_key
from orderwright.domain.payment.state import APPROVED, Payment
from orderwright.domain.values import Money


def differences(order_id: str, payment: Payment, state: PaymentState, now: datetime) -> Iterator[events.PaymentEvent]:
    """Yield the events that bring `payment` in line with `state`.

    The caller must fetch `state` from the provider after the latest local payment event. It can still be out of date,
    so a recorded capture or refund stays valid even if the provider does not list it.

    A pending operation may or may not have taken effect, so the amounts that it could have changed are not compared.
    """
    if payment.open is None or payment.open.operation == "refund":
        yield from captures_and_voids(order_id, payment, state, now)
    # Orderwright's own refunds come first, so that a failure is recorded before the external refund that replaces it.
    for refund in sorted(state.refunds, key=lambda refund: not refund.ours):
        yield from _refund(payment, state.reference, refund, now)
    known_refunds = {*payment.external_refunds, *(refund.reference for refund in state.refunds)}
    for dispute in state.disputes:
        command = RecordDispute(
            reference=dispute.reference,
            amount=dispute.amount,
            reason=dispute.reason,
            lost=dispute.lost,
            payment=state.reference,
            refund=dispute.refund if dispute.refund in known_refunds else "",  # else the dispute counts instead
            at=now,
        )
        yield from command.decide(payment)
    yield from _fraud_alerts(payment, state, now)


def expiry_estimates(payment: Payment, state: PaymentState, now: datetime) -> Iterator[events.PaymentEvent]:
    """Yield the estimated expiry of the current authorization, unless it is already recorded as an estimate."""
    is_recorded = payment.expiry_estimated and payment.expires_at == state.estimated_expiry
    if state.estimated_expiry and state.reference == payment.reference and payment.holds_money() and not is_recorded:
        yield events.AuthorizationExpiryEstimated(expires_at=state.estimated_expiry, at=now)


def _fraud_alerts(payment: Payment, state: PaymentState, now: datetime) -> Iterator[events.PaymentEvent]:
    """Open and close alerts as the provider lists them. A review that it no longer lists has ended."""
    for alert in state.fraud_alerts:
        known = payment.fraud_alerts.get(alert.reference)
        if known is None:
            yield events.FraudAlertOpened(
                payment=state.reference, reference=alert.reference, kind=alert.kind, reason=alert.reason, at=now
            )
        was_closed = known and known.outcome
        if alert.outcome and not was_closed:
            yield events.FraudAlertClosed(reference=alert.reference, outcome=alert.outcome, at=now)
    # Apart from an approval, only a refund, a dispute or the end of the authorization closes a review.
    has_money = state.capturable or state.captured.amount  # `capturable` is the amount that is still authorized
    is_intact = has_money and not (state.refunds or state.disputes)
    listed = {alert.reference for alert in state.fraud_alerts}
    for reference, known in payment.fraud_alerts.items():
        is_open_review = known.kind == "review" and not known.outcome
        if is_open_review and known.payment == state.reference and reference not in listed:
            yield events.FraudAlertClosed(reference=reference, outcome=APPROVED if is_intact else "reversed", at=now)


def captures_and_voids(
    order_id: str, payment: Payment, state: PaymentState, now: datetime
) -> Iterator[events.PaymentEvent]:
    """Yield the capture or void that was made at the provider, if its captured or authorized amount differs."""
    currency = state.captured.currency
    unrecorded = state.captured.amount - payment.captured_on(state.reference)
    if unrecorded < 0:  # the provider's state is out of date
        return
    is_current_authorization = state.reference == payment.reference and not payment.taken  # not a prepayment
    remainder = payment.remainder() if is_current_authorization else 0
    if unrecorded:
        yield events.CapturedExternally(
            capture_id=f"{order_id}+e{len(payment.external_captures) + 1}+0",  # a fulfillment ID of no parcel
            payment=state.reference,
            amount=Money(amount=unrecorded, currency=currency),
            from_authorization=min(unrecorded, remainder),
            at=now,
        )
    has_ended = not (state.capturable or state.awaiting_customer)  # nothing is authorized, and nobody can still pay
    if remainder > unrecorded and has_ended and not payment.closed_by_capture:
        yield events.VoidedExternally(
            payment=state.reference,
            amount=Money(amount=remainder - unrecorded, currency=currency),
            expired=state.expired,
            at=now,
        )


def _refund(payment: Payment, reference: str, refund: RefundState, now: datetime) -> Iterator[events.PaymentEvent]:
    """Yield the changes of one refund on the authorization `reference`: a share of an approved refund, or external.

    A pending share that has failed is recorded as refunded and then as bounced.
    """
    for number, parcel, share in payment.shares():
        if share.reference != refund.reference:
            continue
        key = refund_key(parcel, share)
        amount = share.amount
        if share.state == "pending" and refund.status != "pending":
            yield events.Refunded(
                key=key, number=number, fulfillment_id=parcel, reference=refund.reference, amount=amount, at=now
            )
        if share.is_issued() and refund.status == "failed":
            code = refund.code or refund.status
            yield events.RefundBounced(key=key, number=number, fulfillment_id=parcel, amount=amount, code=code, at=now)
        return
    known = payment.external_refunds.get(refund.reference)
    if refund.ours and known is None:
        return  # its result is still to be recorded, or an operator recorded it under another reference
    if known is None:  # even if it has failed since, so that the result does not depend on the time of the sync
        yield events.RefundedExternally(payment=reference, reference=refund.reference, amount=refund.amount, at=now)
    had_failed = known and known.failed
    if refund.status == "failed" and not had_failed:
        amount = known.amount if known else refund.amount
        yield events.ExternalRefundFailed(payment=reference, reference=refund.reference, amount=amount, at=now)
