"""Reject a submitted order if Stripe would never accept its total.

This module checks Stripe's minimum and maximum amounts only if Orderwright will charge a saved card. If the customer
paid at checkout, Stripe has already accepted the amount.

See docs.stripe.com/currencies#minimum-and-maximum-charge-amounts.
"""

from orderwright.domain.errors import CommandRefused, Poison
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.stripe.amount_conversion import amount_increment, to_stripe
from orderwright.infrastructure.gateways.stripe.payment_token import SavedMethod, parse_token

DEFAULT_MAX_DIGITS = 12
"""The limit of most card networks. Stripe declines a card whose network has a lower one."""
_MAX_DIGITS = {"LBP": 14}
_MIN_AMOUNTS = {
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
"""These minimums assume that the shop receives its Stripe payouts in the order's currency."""


def validate_payable(amount: Money, token: str) -> None:
    """Raise `CommandRefused` for an amount or token that Stripe would always reject.

    This function does not check whether Stripe supports the currency, because support varies by the account's country.
    """
    payment_method, currency = _validate_token(token), amount.currency
    if amount.amount % (step := amount_increment(currency)):
        raise CommandRefused(
            f"Stripe accepts {currency} only in multiples of {step}, counted in the currency's smallest unit; "
            "round the order total to such a multiple",
            field="total",
        )
    units = to_stripe(amount)
    if not isinstance(payment_method, SavedMethod):
        return
    if units >= 10 ** _MAX_DIGITS.get(currency, DEFAULT_MAX_DIGITS):
        raise CommandRefused(f"the order total exceeds Stripe's maximum charge amount for {currency}", field="total")
    if units < _MIN_AMOUNTS.get(currency, 1):
        raise CommandRefused(f"the order total is below Stripe's minimum charge amount for {currency}", field="total")


def _validate_token(token: str) -> SavedMethod | str:
    try:
        return parse_token(token)
    except Poison as error:
        raise CommandRefused(str(error), field="payment.token") from None
