"""What the shop hands over as its payment token.

pi_...              a payment intent that the customer has confirmed in the shop's checkout
cs_...              the checkout session in which he has paid
cus_.../pm_...      a customer and a means of payment that was stored for him: he is charged without being there
"""

import re
from dataclasses import dataclass

from orderwright.domain.errors import Poison

_HANDED_OVER = re.compile(r"pi_[A-Za-z0-9]+|cs_(?:test_|live_)?[A-Za-z0-9]+")
_STORED = re.compile(r"(cus_\w+)/((?:pm|card|src)_\w+)", re.ASCII)


@dataclass(frozen=True, slots=True)
class Stored:
    customer: str
    method: str


def means_of(token: str) -> Stored | str:
    """Of what was handed over the id. Raises `Poison`, without the token: it may be a secret of some other kind."""
    if stored := _STORED.fullmatch(token):
        return Stored(*stored.groups())
    if _HANDED_OVER.fullmatch(token):
        return token
    raise Poison("the payment token is none that Stripe can be asked about: pi_..., cs_... or cus_.../pm_...")
