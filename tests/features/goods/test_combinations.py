"""Goods that left unplanned, combined with Stripe, restores, holds and a warehouse service."""

from contextlib import ExitStack, closing
from datetime import timedelta

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import ShippingPolicy
from orderwright.domain.outside import PickStatus
from orderwright.domain.process import Policy
from orderwright.domain.values import Units, by_line
from tests.kit.shop.restorable import STRIPE
from tests.kit.shop.shop import Shop

TOTAL = 4499


@pytest.fixture
def open_shop():
    """Return a function that starts a shop whose order is on the pick list."""

    def start(payment=None, sender="person", **changes):
        policy = replace(STRIPE if payment else Policy(), sender=sender)
        shop = stack.enter_context(closing(Shop.with_backups(policy, pick_ms=3_600_000)))
        shop.receive("cup", 3)
        shop.receive("pot", 1)
        shop.submit(**changes, **({"payment_token": shop.token(payment)} if payment else {}))
        return shop

    with ExitStack() as stack:
        yield start


def cancel_and_ship(shop, lines=None):
    shop.do(c.CancelOrder("o1", reason="customer", lines=lines))
    shop.do(c.ShipParcel("o1", parcel=1, lines={1: 3, 2: 1}))


def kept(shop):
    received, refunds = shop.at_stripe()
    return sum(received) - sum(refunds)


def test_a_saved_card_is_charged_only_on_request(open_shop):
    shop = open_shop("saved card")
    cancel_and_ship(shop)
    assert kept(shop) == 0
    assert str(shop.do(c.CollectPayment("o1")).effect).endswith("try to charge EUR 44.99")
    assert (kept(shop), shop.items()) == (TOTAL, [])


@pytest.mark.parametrize("payment", ["checkout", "prepaid"])
@pytest.mark.parametrize(("cancelled", "paid"), [(None, 0), ({2: 1}, 1499)])
def test_a_used_payment_leaves_the_goods_unpaid_until_it_is_replaced(open_shop, payment, cancelled, paid):
    shop = open_shop(payment)
    cancel_and_ship(shop, cancelled)
    for _ in range(2):
        assert shop.do(c.CollectPayment("o1")).effect.captured is None
        assert (kept(shop), "unpaid" in shop.items()) == (paid, True)
    shop.do(c.ChangePaymentToken("o1", token=shop.token("saved card")))
    assert (kept(shop), shop.items(), shop.holds()) == (TOTAL, [], [])


@pytest.mark.parametrize("payment", ["saved card", "checkout", "prepaid"])
def test_units_that_a_count_missed_are_paid_once(open_shop, payment):
    shop = open_shop(payment)
    shop.do(c.AdjustStock("north", "pot", -1, reason="count"))
    shop.do(c.ShipParcel("o1", parcel=1))
    shop.do(c.ShipParcel("o1", parcel=1, lines={1: 3, 2: 1}))
    assert (kept(shop), shop.items(), shop.holds()) == (TOTAL, [], [])


@pytest.mark.parametrize(("cancelled", "is_report_lost"), [(None, False), (None, True), ({2: 1}, False)])
def test_recover_keeps_the_charge_for_cancelled_goods(open_shop, cancelled, is_report_lost):
    shop = open_shop("saved card")
    shop.do(c.CancelOrder("o1", reason="customer", lines=cancelled))
    before_report = shop.back_up()
    shop.do(c.ShipParcel("o1", parcel=1, lines={1: 3, 2: 1}))
    after_report = shop.back_up()
    shop.do(c.CollectPayment("o1"))

    shop.restore(before_report if is_report_lost else after_report)
    assert shop.recover()["o1"][0] == "recorded"
    shop.work()

    assert (kept(shop), shop.items(), shop.stock("pot").on_hand) == (TOTAL, [], 0)
    with pytest.raises(CommandRefused, match="nothing to collect"):
        shop.do(c.CollectPayment("o1"))


def test_a_lost_report_of_missed_units_holds_the_order_until_it_is_repeated(open_shop):
    shop, report = open_shop("saved card"), c.ShipParcel("o1", parcel=1, lines={1: 3, 2: 1})
    shop.do(c.AdjustStock("north", "pot", -1, reason="count"))
    shop.do(c.AdjustStock("north", "cup", -3, reason="count"))
    backup = shop.back_up()
    shop.do(report)
    shop.restore(backup)
    assert shop.recover()["o1"][0] == "review"
    shop.do(report)
    shop.release()
    assert (kept(shop), shop.items()) == (TOTAL, [])


@pytest.mark.parametrize("reason", ["OTHER", "INVENTORY_OUT_OF_STOCK"])
def test_a_report_of_the_contents_keeps_the_hold_of_an_operator(open_shop, reason):
    shop = open_shop()
    shop.do(c.AdjustStock("north", "pot", -1, reason="count"))
    shop.do(c.HoldOrder("o1", reason=reason))
    shop.do(c.ShipParcel("o1", parcel=1))
    shop.do(c.ShipParcel("o1", parcel=1, lines={1: 3, 2: 1}))
    assert (shop.amounts("captures"), shop.holds(), shop.items()) == ([1499, 3000], [reason], ["hold-1"])


def test_a_warehouse_service_can_ship_a_parcel_that_it_confirmed_as_cancelled(open_shop):
    shop = open_shop(sender="service")
    assert shop.view("o1").fulfillments[1].pick
    with pytest.raises(CommandRefused, match="awaiting a response"):
        shop.do(c.AdjustStock("north", "pot", -1, reason="count"))
    cancel_and_ship(shop)
    assert (shop.items(), shop.stock("pot").on_hand) == (["unbilled-1"], 0)
    shop.do(c.CollectPayment("o1"))
    assert (shop.amounts("captures"), shop.items(), shop.differences()) == ([TOTAL], [], [])


def test_a_warehouse_service_gets_a_ship_complete_order_again_only_with_all_units(open_shop):
    shop = open_shop(sender="service", policy=ShippingPolicy.COMPLETE)
    warehouse = shop.router.warehouse
    follow = warehouse.follow
    warehouse.follow = lambda _: PickStatus(
        status="short", at=shop.clock.now, missing=(Units(line=2, sku="pot", quantity=1),)
    )
    shop.clock.advance(timedelta(minutes=1))
    shop.work()
    warehouse.follow = follow
    assert (shop.view("o1").fulfillments[1].picking, len(shop.ledger("picks"))) == (False, 1)
    shop.do(c.ReceiveStock("north", "pot", 1, delivery="late"))
    [parcel] = shop.view("o1").fulfillments.values()
    assert (parcel.picking, by_line(parcel.units), len(shop.ledger("picks"))) == (True, {1: 3, 2: 1}, 2)
