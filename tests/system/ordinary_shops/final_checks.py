"""The three checks that end each week. A test counts the expected values itself, without Orderwright."""

from collections.abc import Mapping, Sequence
from decimal import Decimal
from typing import NamedTuple

from tests.system.ordinary_shops.installation import Installation


class Money(NamedTuple):
    """What customers paid and what they got back, in cents."""

    received: int
    returned: int


def check_money(shop: Installation, expected: Money, *, ledger: Money) -> None:
    """Compare the provider's ledger and the reports with the expected money, once all paid goods have shipped.

    Without a payment gateway, `ledger` comes from the shop platform, and the payments report must be empty.
    """
    assert ledger == expected

    sales = shop.rows(f"report sales --from {shop.first_day}")
    assert _cents(sales, "total") == expected.received - expected.returned
    assert _cents(sales, "refunded") + _cents(sales, "repaid") == expected.returned

    payments = shop.rows(f"report payments --from {shop.first_day}")
    if shop.runtime.settings.payment_service == "none":
        assert payments == []
    else:
        assert Money(_cents(payments, "captured"), _cents(payments, "refunded")) == expected


def check_stock(shop: Installation, shelf: Mapping[str, int]) -> None:
    """Compare the stock of a shop with one warehouse with the units on its shelf. No order may still claim any."""
    levels = shop.rows("stock show")
    assert {level["sku"]: level["on_hand"] for level in levels} == dict(shelf)
    assert {level["sku"]: level["available"] for level in levels} == dict(shelf)


def check_attention(shop: Installation, expected: Sequence[tuple[str, str]]) -> None:
    """Compare every item that the list has shown, as (order ID or else key, kind). None may still be open."""
    seen = [(order_id or key, item.kind.value) for (order_id, key), item in shop.attention.items()]
    assert seen == list(expected), [item.problem for item in shop.attention.values()]
    assert shop.open_items() == []


def _cents(rows: Sequence[Mapping[str, str | None]], column: str) -> int:
    return int(sum(Decimal(row[column] or 0) for row in rows) * 100)
