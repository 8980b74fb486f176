"""A customer who has paid the import duties gets no ordinary label until a person has decided on it."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import Misconfigured
from orderwright.domain.order import Fee, Service
from orderwright.domain.order.editing import Swap
from orderwright.domain.process import Policy
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.attention_item import ActionName
from orderwright.domain.process.core.warehouse_selection import WarehouseSetup
from orderwright.domain.values import Address, Money
from tests.kit.orders import an_order
from tests.kit.shop.shop import Shop


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        yield shop
        assert shop.violations() == []


def holds(shop, order_id="o1"):
    return list(shop.view(order_id).order.holds)


def labels(shop, order_id="o1"):
    return [parcel.labels for parcel in shop.view(order_id).fulfillments.values()]


def test_only_the_release_of_the_named_hold_buys_an_ordinary_label(shop):
    shop.fill(cup=3, pot=1)
    shop.submit(duties_paid=True)
    [item] = order_items(shop.view("o1"))
    assert "would pay the import duties again" in item.problem
    assert [action.name for action in item.actions[:2]] == [ActionName.REPORT_SHIPPED, ActionName.RELEASE_HOLD]
    shop.do(c.SetParcelDetails("o1", weight_g=500))
    shop.do(c.HoldOrder("o1"))
    shop.do(c.ReleaseOrder("o1", name="OTHER"))
    assert (holds(shop), labels(shop)) == (["duties-1"], [0])
    shop.do(c.ReleaseOrder("o1", name="duties-1"))
    assert (holds(shop), labels(shop)) == ([], [1])
    shop.ship()
    assert shop.view("o1").order.closed == "delivered"


def test_each_parcel_needs_its_own_decision(shop):
    shop.fill(cup=3)
    shop.fill("south", pot=1)
    shop.submit(duties_paid=True)
    assert holds(shop) == ["duties-1", "duties-2"]
    shop.do(c.ShipParcel("o1", parcel=1, tracking="DDP1"))
    assert (holds(shop), labels(shop)) == (["duties-2"], [0, 0])
    shop.do(c.ShipParcel("o1", parcel=2, tracking="DDP2"))
    assert (holds(shop), labels(shop), shop.items()) == ([], [0, 0], [])


def test_a_backorder_is_held_although_the_first_parcel_was_released(shop):
    shop.fill(cup=3)
    shop.submit(duties_paid=True)
    shop.do(c.ReleaseOrder("o1", name="duties-1"))
    shop.ship()
    shop.fill(pot=1)
    assert (holds(shop), labels(shop)) == (["duties-2"], [1, 0])


def test_an_edit_does_not_end_the_hold(shop):
    shop.fill(cup=3, pot=1, jug=1)
    shop.submit(duties_paid=True)
    shop.do(c.EditOrder("o1", swap=[Swap(line=2, sku="jug")]))
    assert holds(shop) == ["duties-1"]
    assert not any(labels(shop))


@pytest.mark.parametrize(("source", "is_held"), [("Shopify", True), ("", False)])
def test_an_earlier_import_and_its_replacement_are_recognized_by_the_fee(shop, source, is_held):
    total = an_order().total
    shop.fill(cup=4, pot=1)
    fees = (Fee(name="Duties", amount=1400),)
    shop.submit(shop=source, fees=fees, total=Money(amount=total.amount + 1400, currency=total.currency))
    assert bool(holds(shop)) == is_held
    shop.do(c.ShipParcel("o1", tracking="DDP1"))
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="delivered"))
    replacement = shop.take_back("o1", {1: 1}, "replace").replacement_id
    assert bool(holds(shop, replacement)) == is_held


def test_a_parcel_that_gets_a_duty_paid_label_is_not_held():
    with closing(Shop(Policy(sender="person", labels_are_duty_paid=True))) as shop:
        shop.fill(cup=3, pot=1)
        shop.submit(duties_paid=True)
        assert (holds(shop), labels(shop)) == ([], [1])
        assert shop.view("o1").fulfillments[1].picking


def test_a_parcel_to_a_country_that_is_not_listed_is_held():
    with closing(Shop(Policy(sender="person", duty_paid_countries=("CA",)))) as shop:
        shop.fill(cup=3, pot=1)
        shop.submit(duties_paid=True)
        assert (holds(shop), labels(shop)) == (["duties-1"], [0])


def test_a_parcel_to_a_listed_country_is_held_only_after_its_address_changes_to_another():
    brazil = Address(name="Test Customer", street="1 Test Street", city="Recife", postal_code="50010-000", country="BR")
    with closing(Shop(Policy(sender="person", duty_paid_countries=(an_order().country,)))) as shop:
        shop.fill(cup=3, pot=1)
        shop.submit(duties_paid=True)
        assert (holds(shop), labels(shop)) == ([], [1])
        shop.do(c.ChangeAddress("o1", address=brazil))
        assert (holds(shop), labels(shop)) == (["duties-1"], [1])


@pytest.mark.parametrize(("text", "value"), [("true", True), ("NO", False), ("NO,", ("NO",)), ("DE, FR", ("DE", "FR"))])
def test_the_setting_is_a_boolean_or_a_list_of_countries(text, value):
    settings, _ = load(environment={"ORDERWRIGHT_EASYPOST_DUTIES_PAID": text})
    assert settings.easypost_duties_paid == value


@pytest.mark.parametrize("value", ["EU", ["DE", "UK"], [["DE"]], 7])
def test_the_setting_refuses_an_unknown_country(value):
    with pytest.raises(Misconfigured, match="easypost_duties_paid"):
        load({"easypost_duties_paid": value}, environment={})


@pytest.mark.parametrize("duty_paid", [False, True])
def test_a_warehouse_that_buys_its_own_labels_gets_no_parcel_before_the_decision(duty_paid):
    policy = Policy(
        labels_are_duty_paid=duty_paid, warehouse_setups={"north": WarehouseSetup(sender="person", buys_label=True)}
    )
    with closing(Shop(policy)) as shop:
        shop.fill(cup=3, pot=1)
        shop.submit(duties_paid=True)
        assert (holds(shop), shop.view("o1").fulfillments[1].picks) == (["duties-1"], 0)
        shop.do(c.ReleaseOrder("o1", name="duties-1"))
        assert shop.view("o1").fulfillments[1].picking


def test_a_store_pickup_is_not_held(shop):
    shop.fill(cup=3, pot=1)
    shop.submit(duties_paid=True, service=Service.PICK_UP)
    assert shop.view("o1").fulfillments[1].picking
