"""An older order keeps its place in the backorder queue when it loses units or repeats a custom step."""

from contextlib import closing

import pytest

from orderwright import StepResult
from orderwright import commands as c
from orderwright.domain.order import ShippingPolicy
from tests.kit.shop.bundles import CUP, SET
from tests.kit.shop.shop import Shop

POT = {"sku": "pot", "quantity": 1, "amount": 3000}


@pytest.fixture
def shop():
    with closing(Shop.with_bundle()) as shop:
        yield shop
        assert shop.violations() == []


@pytest.mark.parametrize(
    "loss", [c.AdjustStock("south", "cup", -2, reason="broken"), c.ReportShortPick("o1", parcel=1, lines={3: 2})]
)
def test_the_rest_of_a_bundle_does_not_go_to_a_newer_order(shop, loss):
    shop.fill("south", cup=2, pot=1)
    shop.order(SET)
    shop.order(POT, order_id="o2")
    shop.do(loss)
    assert shop.parcels("o2") == []
    shop.fill("south", cup=2)
    assert (shop.backorders("o1"), shop.backorders("o2")) == ({}, {1: 1})


def test_an_added_sku_that_is_written_off_keeps_the_place_of_its_edit(shop):
    shop.fill(cup=1, pot=1)
    shop.order(CUP)
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="pot", quantity=1, amount=0)]))
    shop.order(POT, order_id="o2")
    shop.do(c.AdjustStock("north", "pot", -1, reason="broken"))
    shop.fill(pot=1)
    assert (shop.backorders("o1"), shop.backorders("o2")) == ({}, {1: 1})


def test_a_custom_step_that_an_edit_repeats_does_not_free_the_reserved_units():
    with closing(Shop.with_custom_steps()) as shop:
        shop.add_step(result=StepResult.done())
        shop.receive("cup", 3)
        shop.submit(policy=ShippingPolicy.COMPLETE)
        shop.submit("o2")
        shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="vase")]))
        assert len(shop.calls) == 4
        assert shop.view("o2").fulfillments == {}


def test_an_order_reserves_its_units_again_in_the_command_that_completes_its_custom_step():
    with closing(Shop.with_custom_steps()) as shop:
        shop.add_step(when=lambda order: order.country == "AT")
        shop.receive("cup", 3)
        shop.submit()
        address = {"name": "Customer", "street": "Street 1", "city": "Vienna", "postal_code": "1010", "country": "AT"}
        shop.do(c.ChangeAddress("o1", address=address))
        shop.receive("pot", 1)
        shop.work()
        assert shop.stock("pot").available() == 1
        shop.handler.execute(c.CompleteStep("o1", name="erp"), actor="staff")
        assert shop.stock("pot").available() == 0


def test_a_bundle_whose_parts_have_different_places_is_reserved_where_it_is_complete(shop):
    shop.fill("south", cup=2)
    shop.order(CUP | {"quantity": 2})
    shop.order(POT, order_id="o2")
    shop.do(c.EditOrder("o2", swap=[c.Swap(line=1, sku="set")]))
    shop.fill("north", pot=1)
    shop.fill("south", pot=1)
    shop.handler.execute(c.EditOrder("o1", swap=[c.Swap(line=1, sku="pot", quantity=2)]), actor="staff")
    shop.work()
    assert [warehouse for warehouse, _ in shop.parcels("o2")] == ["south"]


def test_an_added_sku_that_is_out_of_stock_joins_the_queue_with_its_edit():
    with closing(Shop.with_custom_steps()) as shop:
        shop.add_step(result=StepResult.done())
        shop.receive("cup", 3)
        shop.receive("pot", 1)
        shop.submit()
        shop.submit("o2")
        shop.replies["run"].append(StepResult.pending())
        shop.do(c.EditOrder("o1", add=[c.NewLine(sku="pot", quantity=1, amount=0)]))
        assert list(shop.stock("pot").backorders) == ["o1", "o2"]
