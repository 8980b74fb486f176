"""Compare the payment provider's record of a payment with Orderwright's record.

The comparison returns the events that bring Orderwright's record up to date.
"""

from collections.abc import Iterator
from datetime import datetime

from orderwright.domain.outside import PaymentState, RefundState
from orderwright.domain.payment.commands import RecordDispute
from orderwright.domain.payment.decider import decide
from orderwright.domain.payment.events import (
    CapturedExternally,
    ExternalRefundFailed,
    FraudAlertClosed,
    FraudAlertOpened,
    PaymentEvent,
    RefundBounced,
    Refunded,
    RefundedExternally,
    VoidedExternally,
)
from orderwright.domain.payment.refund import refund_key
from orderwright.domain.payment.state import APPROVED, Payment
from orderwright.domain.values import Money


def differences(order_id: str, payment: Payment, state: PaymentState, now: datetime) -> Iterator[PaymentEvent]:
    """Yield the events that bring `payment` in line with `state`.

    The caller must fetch `state` from the provider after the latest local payment event. It can still be out of date,
    so a recorded capture or refund stays valid even if the provider does not list it.

    A pending operation may or may not have taken effect, so the amounts that it could have changed are not compared.
    """
    if payment.open is None or payment.open.operation == "refund":
        yield from captures_and_voids(order_id, payment, state, now)
    for refund in sorted(state.refunds, key=lambda refund: not refund.ours):  # a failure precedes its replacement
        yield from _refund(payment, state.reference, refund, now)
    known_refunds = {*payment.external_refunds, *(refund.reference for refund in state.refunds)}
    for dispute in state.disputes:
        command = RecordDispute(
            reference=dispute.reference,
            amount=dispute.amount,
            reason=dispute.reason,
            lost=dispute.lost,
            refund=dispute.refund if dispute.refund in known_refunds else "",
            at=now,
        )
        yield from decide(command, payment)
    yield from _fraud_alerts(payment, state, now)


def _fraud_alerts(payment: Payment, state: PaymentState, now: datetime) -> Iterator[PaymentEvent]:
    for alert in state.fraud_alerts:
        known = payment.fraud_alerts.get(alert.reference)
        if known is None:
            yield FraudAlertOpened(
                payment=state.reference, reference=alert.reference, kind=alert.kind, reason=alert.reason, at=now
            )
        if alert.outcome and not (known and known.outcome):
            yield FraudAlertClosed(reference=alert.reference, outcome=alert.outcome, at=now)
    # Apart from an approval, only a refund, a dispute or the end of the authorization closes a review.
    is_intact = (state.capturable or state.captured.amount) and not (state.refunds or state.disputes)
    listed = {alert.reference for alert in state.fraud_alerts}
    for reference, known in payment.fraud_alerts.items():
        if (known.payment, known.kind, known.outcome) == (state.reference, "review", "") and reference not in listed:
            yield FraudAlertClosed(reference=reference, outcome=APPROVED if is_intact else "reversed", at=now)


def captures_and_voids(order_id: str, payment: Payment, state: PaymentState, now: datetime) -> Iterator[PaymentEvent]:
    """Yield only the differences in the captured and authorized amounts."""
    currency = state.captured.currency
    extra = state.captured.amount - payment.captured_on(state.reference)
    if extra < 0:
        return
    remainder = payment.remainder() if state.reference == payment.reference and not payment.taken else 0
    if extra:
        yield CapturedExternally(
            capture_id=f"{order_id}+e{len(payment.external_captures) + 1}+0",
            payment=state.reference,
            amount=Money(amount=extra, currency=currency),
            from_authorization=min(extra, remainder),
            at=now,
        )
    if remainder > extra and not (state.capturable or state.awaiting_customer or payment.closed_by_capture):
        yield VoidedExternally(
            payment=state.reference,
            amount=Money(amount=remainder - extra, currency=currency),
            expired=state.expired,
            at=now,
        )


def _refund(payment: Payment, reference: str, refund: RefundState, now: datetime) -> Iterator[PaymentEvent]:
    for number, parcel, share in payment.shares():
        if share.reference != refund.reference:
            continue
        key, amount = refund_key(parcel, share), share.amount
        if share.state == "pending" and refund.status != "pending":
            yield Refunded(
                key=key, number=number, fulfillment_id=parcel, reference=refund.reference, amount=amount, at=now
            )
        if share.is_issued() and refund.status == "failed":
            code = refund.code or refund.status
            yield RefundBounced(key=key, number=number, fulfillment_id=parcel, amount=amount, code=code, at=now)
        return
    known = payment.external_refunds.get(refund.reference)
    if refund.ours and known is None:
        return  # its result is still to be recorded, or an operator recorded it under another reference
    if known is None:  # even if it has failed since, so that the result does not depend on the time of the sync
        yield RefundedExternally(payment=reference, reference=refund.reference, amount=refund.amount, at=now)
    if refund.status == "failed" and not (known and known.failed):
        amount = known.amount if known else refund.amount
        yield ExternalRefundFailed(payment=reference, reference=refund.reference, amount=amount, at=now)
