"""Convert amounts between ISO 4217 minor units, such as cents, and the units of Stripe's API.

The units are the same for most currencies. Unlike ISO 4217, Stripe uses two decimal places for the currencies ISK and
UGX, and zero decimal places for MGA. If a currency has three decimal places, Stripe requires the amount's last digit to
be 0. See docs.stripe.com/currencies.
"""

from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.errors import Poison
from orderwright.domain.values import Money

_STRIPE_EXPONENTS = {"ISK": 2, "UGX": 2, "MGA": 0}


def to_stripe(money: Money) -> int:
    """Convert to Stripe's units. Raise `Poison` if Stripe cannot represent the amount."""
    iso_scale, stripe_scale = _scales(money.currency)
    if money.amount % amount_increment(money.currency):
        raise Poison(f"Stripe does not accept {money.amount} {money.currency} (minor units): the amount must end in 0")
    return money.amount * stripe_scale // iso_scale


def amount_increment(currency: str) -> int:
    """Return the smallest increment that Stripe accepts, in ISO minor units."""
    iso_scale, stripe_scale = _scales(currency)
    return 10 if EXPONENTS[currency] == 3 else max(1, iso_scale // stripe_scale)


def from_stripe(amount: int, currency: str) -> Money:
    """Convert from Stripe's units. A fraction of a minor unit rounds up, so that it shows as a mismatch."""
    iso_scale, stripe_scale = _scales(currency.upper())
    whole, remainder = divmod(amount * iso_scale, stripe_scale)
    return Money(amount=whole + bool(remainder), currency=currency.upper())


def _scales(currency: str) -> tuple[int, int]:
    """Return the number of ISO minor units and of Stripe units in one major unit."""
    if currency not in EXPONENTS:
        raise Poison(f"unsupported currency: {currency}")
    exponent = EXPONENTS[currency]
    return int(10**exponent), int(10 ** _STRIPE_EXPONENTS.get(currency, exponent))
