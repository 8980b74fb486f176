"""A customs declaration states the price after discounts and before tax."""

import pytest
from msgspec.structs import replace

from orderwright.domain.values import OrderLine
from tests.kit.orders import an_order


@pytest.mark.parametrize(
    ("tax", "discount", "values"),
    [(500, 0, [3000, 2000]), (400, 1000, [2400, 1600]), (490, 100, [2940, 1960]), (0, 5000, [3000, 2000])],
)
def test_order_level_tax_is_excluded_also_with_a_discount(tax, discount, values):
    lines = []
    for number, price in enumerate((3000, 2000), start=1):
        share = (tax - discount) * price // 5000
        lines.append(OrderLine(number=number, sku="cup", quantity=1, amount=price + share, share=share))
    order = replace(an_order(), lines=tuple(lines), tax=tax, discount=discount)
    assert list(order.customs_values().values()) == values
