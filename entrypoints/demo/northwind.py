"""Convert the orders in the Northwind sample database (dated 1996 to 1998) to order submissions for the demo.

Northwind stores prices as decimals without a currency, and discounts as fractions. This module treats the prices as US
dollars. It applies each order line's discount, then rounds the line total half up to whole cents. See
`data/northwind/NOTICE.md` for the license of the data.
"""

from collections.abc import Iterator, Mapping
from decimal import ROUND_HALF_UP, Decimal
from importlib.resources import files
from typing import Any

import orjson

CURRENCY = "USD"

_COUNTRIES = {
    "Argentina": "AR",
    "Austria": "AT",
    "Belgium": "BE",
    "Brazil": "BR",
    "Canada": "CA",
    "Denmark": "DK",
    "Finland": "FI",
    "France": "FR",
    "Germany": "DE",
    "Ireland": "IE",
    "Italy": "IT",
    "Mexico": "MX",
    "Norway": "NO",
    "Poland": "PL",
    "Portugal": "PT",
    "Spain": "ES",
    "Sweden": "SE",
    "Switzerland": "CH",
    "UK": "GB",
    "USA": "US",
    "Venezuela": "VE",
}


def submissions() -> Iterator[dict[str, Any]]:
    """Yield the 830 orders as dictionaries."""
    with (files("orderwright.entrypoints.demo") / "data" / "northwind" / "orders.jsonl").open("rb") as lines:
        for line in lines:
            yield _submission(orjson.loads(line))


def _submission(order: Mapping[str, Any]) -> dict[str, Any]:
    lines = [_line(line) for line in order["lines"]]
    shipping = _cents(Decimal(order["freight"]))
    return {
        "order_id": f"NW-{order['order_id']}",
        "customer_id": order["customer"]["id"],
        "currency": CURRENCY,
        "lines": lines,
        "shipping": shipping,
        "total": sum(line["amount"] for line in lines) + shipping,
        "ship_to": _ship_to(order["ship_to"]),
        "payment": {"token": f"tok_{order['customer']['id']}"},
    }


def _line(line: Mapping[str, Any]) -> dict[str, Any]:
    price = Decimal(line["unit_price"]) * line["quantity"] * (1 - Decimal(line["discount"]))
    return {
        "sku": f"NW-{line['product_id']}",
        "name": line["product_name"],
        "quantity": line["quantity"],
        "amount": _cents(price),
    }


def _ship_to(address: Mapping[str, Any]) -> dict[str, Any]:
    """Convert an address, omitting an empty region or postal code."""
    optional = {name: address[name] for name in ("region", "postal_code") if address[name]}
    country = _COUNTRIES[address["country"]]
    return {
        "name": address["name"],
        "street": address["address"],
        "city": address["city"],
        **optional,
        "country": country,
    }


def _cents(amount: Decimal) -> int:
    return int((amount * 100).to_integral_value(rounding=ROUND_HALF_UP))
