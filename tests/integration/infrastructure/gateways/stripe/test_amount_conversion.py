"""Conversion between ISO 4217 minor units and Stripe's units."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.errors import Poison
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.stripe.amounts import from_stripe, to_stripe


@pytest.mark.parametrize(
    ("amount", "currency", "expected"),
    [
        (1050, "EUR", 1050),
        (500, "JPY", 500),
        (500, "ISK", 50000),
        (500, "UGX", 50000),
        (1230, "KWD", 1230),
        (50000, "MGA", 500),
        (1050, "HUF", 1050),
    ],
)
def test_amount_is_converted_to_stripe_units(amount: int, currency: str, expected: int) -> None:
    assert to_stripe(Money(amount=amount, currency=currency)) == expected


@pytest.mark.parametrize(("amount", "currency"), [(1234, "KWD"), (50050, "MGA"), (1, "XAU")])
def test_unsupported_amount_raises_poison(amount: int, currency: str) -> None:
    with pytest.raises(Poison, match=currency):
        to_stripe(Money(amount=amount, currency=currency))


@given(amount=st.integers(0, 10**9), currency=st.sampled_from(sorted(EXPONENTS)))
def test_conversion_round_trips(amount: int, currency: str) -> None:
    money = Money(amount=amount * 100, currency=currency)
    assert from_stripe(to_stripe(money), currency.lower()) == money


def test_fraction_of_a_minor_unit_rounds_up() -> None:
    assert from_stripe(50001, "isk") == Money(amount=501, currency="ISK")
