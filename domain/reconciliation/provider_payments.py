"""Compare the payment totals that Orderwright recorded for an order with those from the payment provider's API."""

from dataclasses import dataclass
from datetime import datetime, timedelta

from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.payment import Payment
from orderwright.domain.reconciliation.ledgers import Difference, format_utc
from orderwright.domain.values import Money, format_money


@dataclass(frozen=True, slots=True, kw_only=True)
class ProviderPayment:
    """A payment at the provider. Amounts are minor units, and `refunded` includes pending refunds.

    `order_id` is the encoded ID of the order that the payment is tagged with, if any. In a currency that Orderwright
    does not know, the amounts have the provider's own units.
    """

    reference: str
    order_id: str
    currency: str
    capturable: int  # still authorized
    captured: int
    refunded: int
    disputed: bool
    at: datetime


def compare(
    actual: ProviderPayment,
    order_id: str,
    payment: Payment,
    *,
    now: datetime,
    grace_period: timedelta,
    others_disputed: int = 0,
) -> Difference | None:
    """Return the difference, if any. A payment or operation younger than `grace_period` may still be recorded.

    A recorded dispute does not name its payment, so `others_disputed` counts the order's other disputed payments.
    """
    reference = actual.reference
    has_money = actual.capturable or actual.captured > actual.refunded
    if actual.currency not in EXPONENTS:
        if not has_money:
            return None
        here = "not compared"
        there = f"a payment in the unknown currency {actual.currency}"
        return Difference(kind="unknown here", order_id=decode_id(order_id), subject=reference, here=here, there=there)

    waiting_surcharges = [item.reference for item in payment.unsettled_surcharges() if not item.open]  # no pending call
    if reference in waiting_surcharges and actual.capturable and not actual.captured:
        return None  # the authorized payment of an edit is captured once the order's hold ends

    pending = [(payment.open.operation, payment.open.started_at)] if payment.open else []
    if reference in payment.references():  # the order has used this payment
        captured = payment.captured_on(reference)
        refunded = payment.refunded_on(reference)
        amounts_match = captured == actual.captured and refunded == actual.refunded
        kind = _status_mismatch(actual, payment, others_disputed) if amounts_match else "another amount"
        here = _describe(actual.currency, captured, refunded)
    else:
        kind = "unknown here" if has_money and now - actual.at >= grace_period else ""
        here = "no payment has this reference"
        surcharges = payment.unsettled_surcharges()  # any of them may turn out to be this payment
        pending += [(item.open or "capture", item.open_since or now) for item in surcharges]
    has_recent_operation = any(now - since < grace_period for _, since in pending)
    if not kind or has_recent_operation:
        return None

    for operation, since in pending:
        kind = "unanswered here"
        here += f"; {operation} open since {format_utc(since)}"
    there = _describe(actual.currency, actual.captured, actual.refunded)
    if actual.capturable:
        there += f", {format_money(Money(amount=actual.capturable, currency=actual.currency))} authorized"
    return Difference(kind=kind, order_id=decode_id(order_id), subject=reference, here=here, there=there)


def _status_mismatch(actual: ProviderPayment, payment: Payment, others_disputed: int) -> str:
    """Return the kind of difference in the disputes or the authorization, or an empty string if there is none."""
    if actual.disputed and len(payment.disputes) <= others_disputed:
        return "disputed there"
    in_use = actual.reference == payment.reference and payment.remainder() > 0 and not payment.void_failed
    if actual.capturable and not in_use:
        return "still authorized there"
    is_released = not (actual.capturable or actual.captured)
    if in_use and is_released and not payment.lapsed:  # `lapsed`: Orderwright already knows that it is unusable
        return "released there"
    return ""


def _describe(currency: str, captured: int, refunded: int) -> str:
    captured_text = format_money(Money(amount=captured, currency=currency))
    refunded_text = format_money(Money(amount=refunded, currency=currency))
    return f"{captured_text} captured, {refunded_text} refunded"
