"""What Stripe takes at all, so that an order which can never be paid is refused at the door (/currencies#minimum-and-maximum-charge-amounts).

The smallest amount is that of accounts which are paid out in the order's currency. It only matters for a stored card: any other payment was made
before the order came. In which currencies an account may charge depends on its country, and Stripe alone can say it.
"""

from orderwright.domain.errors import CommandRefused, Poison
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.stripe.amounts import step_of, to_stripe
from orderwright.infrastructure.gateways.stripe.payment_token import Stored, means_of

DIGITS = 8
_MORE_DIGITS = {"COP": 12, "HUF": 12, "IDR": 12, "INR": 9, "JPY": 10, "LBP": 14}
_SMALLEST = {
    **dict.fromkeys(("AUD", "BRL", "CAD", "CHF", "EUR", "INR", "JPY", "NZD", "SGD", "USD"), 50),
    **dict.fromkeys(("AED", "MYR", "PLN", "RON"), 200),
    "CZK": 1500,
    "DKK": 250,
    "GBP": 30,
    "HKD": 400,
    "HUF": 17500,
    "MXN": 1000,
    "NOK": 300,
    "SEK": 300,
    "THB": 1000,
}


def insist_on_payable(amount: Money, token: str) -> None:
    """Raises `CommandRefused` for what could only become a dead letter."""
    means, currency = _means(token), amount.currency
    if amount.amount % (step := step_of(currency)):
        raise CommandRefused(f"Stripe takes {currency} only in steps of {step} (minor units)", field="total")
    units = to_stripe(amount)
    if units >= 10 ** _MORE_DIGITS.get(currency, DIGITS):
        raise CommandRefused(f"is more {currency} than Stripe takes in one payment", field="total")
    if isinstance(means, Stored) and units < _SMALLEST.get(currency, 1):
        raise CommandRefused(f"is less {currency} than Stripe charges a card for", field="total")


def _means(token: str) -> Stored | str:
    try:
        return means_of(token)
    except Poison as error:
        raise CommandRefused(str(error), field="payment.token") from None
