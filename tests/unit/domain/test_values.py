"""Amounts are displayed with the decimal places of their currency."""

from orderwright.domain.values import Money, format_money


def test_amounts_use_the_decimal_places_of_their_currency() -> None:
    amounts = [Money(amount=1250, currency=currency) for currency in ("EUR", "JPY", "KWD")]
    assert [format_money(amount) for amount in amounts] == ["EUR 12.50", "JPY 1250", "KWD 1.250"]
