"""A count misses a packed parcel, and the order then stops waiting for one of the two written-off cups."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.domain.process.attention.order_problems import order_items
from tests.kit.shop.bundles import CUP
from tests.kit.shop.shop import Shop


@pytest.mark.parametrize("removal", [c.EditOrder("o1", remove={1: 1}), c.CancelOrder("o1", lines={1: 1})])
def test_a_written_off_unit_stays_in_question_when_only_another_is_restored(removal):
    with closing(Shop.with_bundle()) as shop:
        shop.fill(cup=3)
        shop.order(CUP | {"quantity": 3}, shipping_policy="ship-complete")
        shop.do(c.AdjustStock("north", "cup", -2, reason="count"))
        shop.do(removal)
        shop.fill(cup=1)
        shop.do(c.ShipParcel("o1", parcel=1))
        assert any("may have contained" in item.problem for item in order_items(shop.view("o1")))
        shop.do(c.ShipParcel("o1", parcel=1, lines={1: 3}))
        assert "unbilled-1" in shop.items()
        assert shop.violations() == []
