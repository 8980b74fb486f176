"""Orders outside Stripe's limits are rejected on submission."""

import pytest

from orderwright.domain.errors import CommandRefused
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.stripe.amounts import validate_payable

CHECKOUT_TOKEN, SAVED_CARD_TOKEN = "pi_1", "cus_1/pm_1"


@pytest.mark.parametrize(
    ("amount", "currency", "token", "message"),
    [
        (1234, "KWD", CHECKOUT_TOKEN, "total: Stripe accepts KWD only in multiples of 10,"),
        (50050, "MGA", CHECKOUT_TOKEN, "total: Stripe accepts MGA only in multiples of 100,"),
        (10**12, "EUR", SAVED_CARD_TOKEN, "total: the order total exceeds Stripe's maximum charge amount for EUR"),
        (10**10, "ISK", SAVED_CARD_TOKEN, "total: the order total exceeds Stripe's maximum charge amount for ISK"),
        (49, "EUR", SAVED_CARD_TOKEN, "total: the order total is below Stripe's minimum charge amount for EUR"),
        (1000, "EUR", "tok_visa", "payment.token: invalid Stripe payment token"),
    ],
)
def test_unpayable_order_is_rejected(amount: int, currency: str, token: str, message: str) -> None:
    with pytest.raises(CommandRefused) as caught:
        validate_payable(Money(amount=amount, currency=currency), token)
    assert str(caught.value).startswith(message)


@pytest.mark.parametrize(
    ("amount", "currency", "token"),
    [
        (1230, "KWD", CHECKOUT_TOKEN),
        (120_000_000, "ARS", CHECKOUT_TOKEN),
        (10**12, "IDR", CHECKOUT_TOKEN),
        (10**12 - 1, "EUR", SAVED_CARD_TOKEN),
        (100_000_000, "JPY", SAVED_CARD_TOKEN),
        (50, "EUR", SAVED_CARD_TOKEN),
        (1, "TRY", SAVED_CARD_TOKEN),
        (1, "EUR", CHECKOUT_TOKEN),
    ],
)
def test_payable_order_is_accepted(amount: int, currency: str, token: str) -> None:
    validate_payable(Money(amount=amount, currency=currency), token)
