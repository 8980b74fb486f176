"""Parse an order's Stripe payment token, which has one of these forms.

pi_...            The ID of a PaymentIntent that the customer confirmed at checkout.
cs_...            The ID of the Checkout Session in which the customer paid.
cus_.../pm_...    A customer ID and the ID of a saved payment method that Orderwright will charge.
"""

import re
from dataclasses import dataclass

from orderwright.domain.errors import unknown_id
from orderwright.domain.redaction import redact_repr

_CHECKOUT_TOKEN = re.compile(r"pi_[A-Za-z0-9]+|cs_(?:test_|live_)?[A-Za-z0-9]+")
_SAVED_METHOD_TOKEN = re.compile(r"(cus_\w+)/((?:pm|card|src)_\w+)", re.ASCII)


@redact_repr("customer", "method")
@dataclass(frozen=True, slots=True)
class SavedMethod:
    customer: str
    method: str
    had_multicapture: bool = False  # the checkout payment that saved the card had it


def parse_token(token: str) -> SavedMethod | str:
    """Return the saved payment method, or the ID of the PaymentIntent or Checkout Session.

    Raises `Poison` for an invalid token. The message omits the token, because it may be a secret.
    """
    if match := _SAVED_METHOD_TOKEN.fullmatch(token):
        return SavedMethod(match[1], match[2])
    if _CHECKOUT_TOKEN.fullmatch(token):
        return token
    raise unknown_id("invalid Stripe payment token: expected pi_..., cs_... or cus_.../pm_...")
