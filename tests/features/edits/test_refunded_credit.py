"""Cash for an edit also covers goods that were already charged, so a cancellation refunds their capture."""

from contextlib import closing

import pytest

from orderwright import CommandRefused
from orderwright import commands as c
from tests.kit.shop.bundles import CUP
from tests.kit.shop.shop import Shop


def test_a_refunded_capture_does_not_count_toward_goods_that_ship_after_their_cancellation():
    with closing(Shop.with_bundle()) as shop:
        shop.fill(cup=1)
        shop.order({"sku": "ebook", "quantity": 1, "amount": 900, "digital": True}, CUP)
        shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="cup", amount=5000)], paid_by="Cash"))
        shop.do(c.CancelOrder("o1", lines={3: 1}))
        assert shop.amounts("refunds") == [900]
        shop.do(c.ShipParcel("o1", parcel=1))
        with pytest.raises(CommandRefused, match="bill the customer another way"):
            shop.do(c.CollectPayment("o1"))
        assert shop.do(c.CollectPayment("o1", how="elsewhere")).effect.settled.amount == 900 + 5000 + 390 - 3800
        assert shop.violations() == []
