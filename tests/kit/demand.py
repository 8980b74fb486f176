"""Count the units that order submissions need, in order to stock a warehouse for them."""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any


def demand(orders: Iterable[Mapping[str, Any]]) -> Counter[str]:
    """Return the total ordered quantity per SKU."""
    units: Counter[str] = Counter()
    for order in orders:
        for line in order["lines"]:
            units[line["sku"]] += line["quantity"]
    return units
