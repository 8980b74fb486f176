"""Orderwright's labels cannot request cash on delivery, so it buys none for a parcel that must collect it."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process import Policy
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.payments.cash_on_delivery import amount_to_collect, payment_on_delivery
from orderwright.entrypoints.bootstrap.process_config import policy
from tests.kit.shop.bundles import CUP, SHIPPING
from tests.kit.shop.shop import Shop

DUE = CUP["amount"] + SHIPPING


@pytest.fixture
def shop():
    with closing(Shop(Policy(sender="person", labels_omit_cash=True))) as shop:
        shop.fill(cup=5)
        yield shop
        assert shop.violations() == []


def order(shop):
    shop.order(CUP, payment=None, settled=[{"by": "Cash on delivery", "amount": DUE}], cash_on_delivery=DUE)


def state(shop, order_id="o1"):
    """Return the order's holds, and how many labels Orderwright has requested for it."""
    view = shop.view(order_id)
    return list(view.order.holds), sum(parcel.labels for parcel in view.fulfillments.values())


@pytest.mark.parametrize(
    ("carrier", "omits"), [("easypost", True), ("https://carrier.example", True), ("manual", False)]
)
def test_the_rule_applies_to_each_carrier_service_that_sells_labels(carrier, omits):
    assert policy(load({"carrier_service": carrier}, environment={})[0]).labels_omit_cash == omits


@pytest.mark.parametrize(("database", "omits"), [({"database_url": "postgresql:///shop"}, True), ({}, False)])
def test_the_rule_applies_to_the_carrier_behind_the_gateway_except_in_development(database, omits):
    settings, *_ = load({"gateway_url": "https://services.example", **database}, environment={})
    assert policy(settings).labels_omit_cash == omits


def test_staff_get_the_parcel_without_a_label_and_report_their_own(shop):
    order(shop)
    assert (state(shop), shop.items()) == (([], 0), [])
    payment = payment_on_delivery(shop.view("o1"), 1)
    assert (payment.amount.amount, payment.lacks_label) == (DUE, True)
    shop.do(c.ShipParcel("o1", tracking="CASH1"))
    shop.advance(days=60)
    assert balance(shop.view("o1")).awaited == DUE
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="delivered"))
    assert balance(shop.view("o1")).awaited == 0


def test_a_paid_order_still_gets_its_label(shop):
    shop.order(CUP)
    assert state(shop) == ([], 1)


def test_a_moved_parcel_gets_no_label(shop):
    order(shop)
    shop.fill("south", cup=1)
    shop.do(c.MoveParcel("o1", parcel=1, destination="south"))
    assert state(shop) == ([], 0)


def test_a_replacement_gets_no_label_and_its_slip_has_the_amount(shop):
    order(shop)
    shop.ship(outcome="returned")
    shop.do(c.ResolveParcel("o1", resolution="replace"))
    assert state(shop, "o1-R1") == ([], 0)
    assert amount_to_collect(shop.view("o1-R1"), 1).amount == DUE


def test_a_parcel_that_staff_do_not_ship_is_held(shop):
    shop.restart(sender="carrier")
    order(shop)
    assert state(shop) == (["cash-1"], 0)
    [item] = order_items(shop.view("o1"))
    assert "would not collect the cash on delivery" in item.problem
    with pytest.raises(CommandRefused) as raised:
        shop.do(c.ReleaseOrder("o1", name="cash-1"))
    assert raised.value.code == "confirmation_required"
    shop.do(c.CollectPayment("o1", how="elsewhere", amount=DUE))
    shop.do(c.ReleaseOrder("o1", name="cash-1"))
    assert state(shop) == ([], 1)


def test_reporting_a_held_parcel_with_another_label_ends_its_hold(shop):
    shop.restart(sender="carrier")
    order(shop)
    shop.do(c.ShipParcel("o1", tracking="CASH1", confirm=True))
    assert state(shop) == ([], 0)


def test_an_older_parcel_keeps_its_warning_and_is_held_before_it_gets_another_label(shop):
    shop.restart(labels_omit_cash=False)
    order(shop)
    shop.restart(labels_omit_cash=True)
    assert payment_on_delivery(shop.view("o1"), 1).has_bought_label
    address = c.Address(name="Customer", street="Street 2", city="Oslo", country="NO")
    shop.do(c.ChangeAddress("o1", address=address))
    assert state(shop) == (["cash-1"], 1)


def test_a_parcel_with_an_older_label_is_held_before_the_carrier_gets_it(shop):
    shop.restart(sender="carrier", labels_omit_cash=False)
    shop.workers.clear()
    shop.worker(steps=frozenset(Step) - {Step.HAND_OVER})
    with pytest.raises(AssertionError):  # the handover stays due, so the shop does not become idle
        order(shop)
    assert (state(shop), shop.view("o1").handed_over()) == (([], 1), set())
    shop.restart(sender="carrier", labels_omit_cash=True)
    shop.advance(hours=1)
    assert state(shop) == (["cash-1"], 1)
