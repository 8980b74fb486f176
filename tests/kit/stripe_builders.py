"""Builders for the payment requests used in Stripe adapter tests."""

from typing import Any

from orderwright.domain.outside import AuthorizePayment, CapturePayment, RefundPayment, VoidPayment
from orderwright.domain.values import Money


def eur(amount: int) -> Money:
    return Money(amount=amount, currency="EUR")


def authorization(token: str, *, amount: int = 1000, ordinal: int = 1, order: str = "A-1") -> AuthorizePayment:
    return AuthorizePayment(key=f"{order}:auth:{ordinal}", order_id=order, amount=eur(amount), token=token)


def capture(payment: str, amount: int = 1000, *, parcel: int = 1, last: bool = False) -> CapturePayment:
    return CapturePayment(key=f"A-1+{parcel}:capture:1", authorization=payment, amount=eur(amount), last=last)


def void(payment: str, **more: Any) -> VoidPayment:
    return VoidPayment(key=more.get("key", "A-1:void:1"), authorization=payment)


def refund(payment: str, amount: int = 1000, *, number: int = 1) -> RefundPayment:
    return RefundPayment(key=f"A-1:refund:{number}", authorization=payment, capture="ch_1", amount=eur(amount))
