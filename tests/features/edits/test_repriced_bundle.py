"""One of two pots is swapped for a bundle, so the bundle and the other pot come from the same submitted line."""

from contextlib import closing

from orderwright import commands as c
from tests.kit.goods.purchase import by_sku
from tests.kit.shop.shop import Shop


def test_a_repriced_bundle_does_not_lose_a_component_to_a_backordered_line():
    with closing(Shop.with_bundle()) as shop:
        shop.order({"sku": "pot", "quantity": 2, "amount": 6000}, shipping_policy="ship-partial")
        shop.do(c.EditOrder("o1", swap=[c.Swap(line=1, sku="set", quantity=1)]))
        shop.fill(cup=2, pot=1)
        assert by_sku(shop.view("o1").fulfillments[1].units) == {"cup": 2, "pot": 1}
        shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="set", amount=900)]))
        assert by_sku(shop.view("o1").fulfillments[1].units) == {"cup": 2, "pot": 1}
        assert shop.view("o1").fulfillments[1].checks == ()
        assert shop.violations() == []
