"""Test a customer return from the request to the refund."""

from contextlib import closing
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from orderwright import commands as c
from orderwright.application.back_office.orders.flag_shop_change import FlagShopChange
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import SettledElsewhere
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.events import ShopChange
from orderwright.domain.process.core.processing_settings import Policy, ReturnWindow
from orderwright.domain.process.returns.eligibility import return_deadlines, units_within_window
from tests.kit.orders import eur
from tests.kit.payments.scenario import Scenario


def test_single_returns_add_up_to_the_price_and_restock_the_goods(delivered):
    for _ in range(3):
        delivered.take_back("o1", {1: 1})
    assert (sorted(delivered.amounts("refunds")), delivered.stock().on_hand) == ([333, 333, 334], 6)
    with pytest.raises(CommandRefused, match="line 1 has 0 eligible .* already returned, refunded or replaced"):
        delivered.do(c.CreateReturn("o1", lines={1: 1}))


def test_a_request_is_listed_until_it_is_decided_and_a_receipt_until_it_is_settled(delivered):
    delivered.do(c.CreateReturn("o1", approve=False))
    assert delivered.items() == ["return-1-requested"]
    with pytest.raises(CommandRefused, match="approve or reject it first"):
        delivered.do(c.ReceiveReturn("o1", number=1, restock=True))
    delivered.do(c.ApproveReturn("o1", number=1))
    delivered.do(c.ReceiveReturn("o1", number=1, restock=False))
    assert delivered.items() == ["return-1-received"]
    delivered.do(c.SettleReturn("o1", number=1, resolution="refund", fee=500, shipping=True))
    assert (delivered.items(), delivered.amounts("refunds"), delivered.stock().on_hand) == ([], [3999], 3)


def test_a_partial_receipt_refunds_what_arrived_and_frees_the_rest(delivered):
    delivered.do(c.CreateReturn("o1"))
    delivered.do(c.ReceiveReturn("o1", number=1, restock=True, lines={1: 2}, damaged={1: 1}, resolution="refund"))
    assert (delivered.amounts("refunds"), delivered.stock().on_hand) == ([666], 4)
    assert str(delivered.do(c.CreateReturn("o1")).effect) == "1 x cup, 1 x pot"


def test_each_parcel_has_its_own_window_which_staff_can_override(stocked):
    stocked.submit()
    stocked.ship(lines={2: 1})
    stocked.ship(outcome=None)
    stocked.store.clock.advance(timedelta(days=31))
    assert stocked.do(c.CreateReturn("o1", lines={1: 3}))
    with pytest.raises(CommandRefused, match="30 days after delivery has ended for order line 2"):
        stocked.do(c.CreateReturn("o1", lines={2: 1}))
    assert stocked.do(c.CreateReturn("o1", lines={2: 1}, override_window=True))


@pytest.mark.parametrize("returned_earlier", [0, 1])
def test_a_recent_parcel_does_not_reopen_the_window_of_an_older_one(stocked, returned_earlier):
    stocked.submit()
    stocked.ship(lines={1: 2})
    if returned_earlier:
        stocked.take_back("o1", {1: 1})
    stocked.ship(outcome=None)
    stocked.store.clock.advance(timedelta(days=31))
    stocked.do(c.CreateReturn("o1", lines={1: 1}))
    with pytest.raises(CommandRefused, match="has ended for order line 1"):
        stocked.do(c.CreateReturn("o1", lines={1: 1}))


@pytest.mark.parametrize(
    ("zone", "delivered_at", "days", "end"),
    [
        ("Europe/Berlin", "2026-12-29T09:30Z", 14, "2027-01-12T23:59:59.999999+01:00"),
        ("Europe/Berlin", "2026-12-29T23:30Z", 14, "2027-01-13T23:59:59.999999+01:00"),  # already the next day there
        ("America/New_York", "2027-03-02T02:00Z", 14, "2027-03-15T23:59:59.999999-04:00"),  # the clocks change
        ("Europe/Berlin", "2026-12-29T09:30Z", 0, "2026-12-29T09:30Z"),
    ],
)
def test_the_window_ends_at_the_end_of_the_shops_day(zone, delivered_at, days, end):
    window = Policy(return_window=timedelta(days=days), zone=ZoneInfo(zone)).calendar_return_window()
    assert window.end(datetime.fromisoformat(delivered_at)) == datetime.fromisoformat(end)


def test_the_deadline_of_a_line_is_that_of_its_oldest_unit_that_can_still_be_returned(stocked):
    def state(now):
        view = stocked.view("o1")
        return dict(units_within_window(view, window, now)), return_deadlines(view, window, now)

    window = ReturnWindow(days=30)
    stocked.submit()
    stocked.ship(lines={1: 1})
    stocked.store.clock.advance(timedelta(days=10))
    stocked.ship(lines={1: 2})
    stocked.ship(outcome=None)
    first, second = (window.end(stocked.view("o1").fulfillments[number].delivered_at) for number in (1, 2))
    assert state(first) == ({1: 3, 2: 1}, {1: first})
    assert state(first + timedelta.resolution) == ({1: 2, 2: 1}, {1: second})
    assert state(second + timedelta.resolution) == ({2: 1}, {})
    stocked.do(c.CreateReturn("o1", lines={1: 1}))
    assert state(first) == ({1: 2, 2: 1}, {1: second})


def test_an_approved_return_does_not_hide_that_its_parcel_is_lost(stocked):
    stocked.submit()
    stocked.ship(outcome=None)
    stocked.do(c.CreateReturn("o1"))
    stocked.do(c.RecordDelivery("o1", parcel=1, outcome="lost"))
    [item] = order_items(stocked.view("o1"))
    assert (item.key, item.command) == ("parcel-1", "orderwright returns cancel o1 1")
    stocked.do(c.CancelReturn("o1", number=1))
    stocked.do(c.ResolveParcel("o1", resolution="refund"))
    assert stocked.items() == []


def test_a_missing_item_does_not_mark_the_parcel_of_a_return_as_lost(stocked):
    stocked.submit()
    stocked.ship(outcome=None)
    stocked.do(c.CreateReturn("o1", lines={1: 3}))
    stocked.do(c.ResolveParcel("o1", problem="lost", lines={2: 1}, resolution="refund"))
    assert stocked.view("o1").fulfillments[1].under_way()


@pytest.mark.parametrize("warehouse", ["north", "south"])
def test_restocked_units_go_to_a_waiting_order_at_once(delivered, warehouse):
    delivered.submit("o2")
    delivered.submit("waiting")
    assert delivered.take_back("o1", None, warehouse=warehouse).other_orders == ("waiting",)
    assert not delivered.view("waiting").order.to_plan()


def test_goods_cannot_be_restocked_at_an_unknown_warehouse(delivered):
    with pytest.raises(CommandRefused, match="one of north, south"):
        delivered.take_back("o1", None, warehouse="west")


@pytest.mark.parametrize(
    ("earlier", "choice", "refunded"),
    [
        ({"lines": {1: 1}}, "deduct", 333),
        ({"lines": {1: 1}}, "ignore", 667),
        ({"amount": 200}, "deduct", 466),
        ({"amount": 200}, "ignore", 666),
        ({}, "deduct", 0),
    ],
)
def test_the_operator_decides_whether_an_earlier_refund_was_for_the_goods(delivered, earlier, choice, refunded):
    first = delivered.do(c.RefundOrder("o1", **earlier)).effect.refunded.amount
    with pytest.raises(CommandRefused, match="already got money back"):
        delivered.take_back("o1", {1: 2})
    assert delivered.stock().on_hand == 3
    delivered.do(c.ReceiveReturn("o1", number=1, restock=True, resolution="refund", earlier_refunds=choice))
    assert sum(delivered.amounts("refunds")) == first + refunded


def test_an_earlier_refund_is_deducted_only_once(delivered):
    delivered.do(c.RefundOrder("o1", amount=500))
    assert delivered.take_back("o1", {1: 1}, earlier_refunds="deduct").refunded is None
    assert delivered.take_back("o1", {1: 2}, earlier_refunds="deduct").refunded == eur(500)
    assert delivered.take_back("o1", {2: 1}).refunded == eur(3000)


def test_a_refund_above_the_remaining_payment_says_how_to_settle(delivered):
    delivered.do(c.RefundOrder("o1", amount=1000))
    with pytest.raises(CommandRefused, match=r"only EUR 34\.99 .* 'deduct'"):
        delivered.take_back("o1", None, earlier_refunds="ignore")


@pytest.mark.parametrize("resolution", ["refund", "replace"])
def test_a_refund_in_the_shop_must_be_acknowledged(stocked, resolution):
    stocked.submit(settled=(SettledElsewhere(by="Shopify", amount=4499),), payment_token="", shop_order_id="1")
    stocked.ship(outcome=None)
    stocked.do(FlagShopChange("o1", change=ShopChange.CANCELLED))
    for choice in (None, "deduct"):
        with pytest.raises(CommandRefused, match="cancelled in the shop"):
            stocked.do(c.ResolveParcel("o1", problem="lost", resolution=resolution, earlier_refunds=choice))
    assert stocked.do(c.ResolveParcel("o1", problem="lost", resolution=resolution, earlier_refunds="ignore")).applied


def test_the_share_of_a_gift_card_is_listed_as_money_owed(stocked):
    stocked.submit(settled=(SettledElsewhere(by="gift card", amount=4000),))
    stocked.ship()
    effect = stocked.take_back("o1", {2: 1}, fee=100)
    assert (effect.refunded, effect.owed, stocked.items()) == (eur(499), eur(2401), ["outside-2401"])


@pytest.mark.parametrize(
    "other", [{"fee": 1}, {"shipping": True}, {"restock": False}, {"resolution": "replace"}, {"number": 2}]
)
def test_a_key_cannot_be_reused_with_other_terms(delivered, other):
    delivered.do(c.CreateReturn("o1"))
    terms = {"number": 1, "restock": True, "resolution": "refund"}
    delivered.do(c.ReceiveReturn("o1", **terms), key="k")
    assert delivered.do(c.ReceiveReturn("o1", **terms)).status == "no_change"
    with pytest.raises(c.KeyConflict):
        delivered.do(c.ReceiveReturn("o1", **terms | other), key="k")


@pytest.fixture
def stripe():
    """A prepaid order at the fake Stripe. Its cups (EUR 15) have shipped and come back; the pot is backordered."""
    scenario = Scenario({"automatic", "split"}, lambda _line: None)
    with closing(scenario.shop):
        run_actions(scenario, "submit; ship")
        scenario.shop.handler.execute(c.CreateReturn("o1"), actor="staff")
        scenario.shop.handler.execute(c.ReceiveReturn("o1", number=1, restock=True), actor="staff")
        yield scenario


def run_actions(scenario, actions):
    for action in actions.split(";"):
        scenario.step(action)


def settle(scenario, resolution="refund", **terms):
    return scenario.settle_return(resolution=resolution, **terms)


def test_a_refund_at_stripe_that_paid_for_a_return_does_not_also_reduce_a_cancellation(stripe):
    run_actions(stripe, "stripe_refund 1000; poll")
    with pytest.raises(CommandRefused, match=r"EUR 10\.00"):
        settle(stripe)
    assert settle(stripe, earlier_refunds="deduct").effect.refunded == eur(500)
    run_actions(stripe, "cancel; poll; wait 120")
    assert sum(refund["amount"] for refund in stripe.account.all("refund")) == 4500
    assert order_items(stripe.view) == []


@pytest.mark.parametrize("resolution", ["refund", "replace"])
def test_a_dispute_blocks_the_settlement(stripe, resolution):
    run_actions(stripe, "dispute; poll")
    with pytest.raises(CommandRefused, match="disputed"):
        settle(stripe, resolution)
    run_actions(stripe, "decide lost; poll")
    with pytest.raises(CommandRefused, match="refund"):
        settle(stripe, resolution, earlier_refunds="ignore")
    assert settle(stripe, earlier_refunds="deduct").effect.refunded is None


@pytest.mark.parametrize("action", ["dispute", "stripe_refund"])
def test_money_that_is_taken_back_after_an_exchange_holds_the_backordered_replacement(stripe, action):
    settle(stripe, "replace", skus={1: "sold-out"})
    run_actions(stripe, f"{action}; poll")
    assert "check the original order o1" in order_items(stripe.shop.view("o1-R1"))[0].problem


def test_a_failed_refund_at_stripe_that_staff_paid_another_way_is_an_earlier_refund(stripe):
    run_actions(stripe, "stripe_refund 1000; poll; settle_refund failed; poll")
    paid = c.SettleMoneyOwed("o1", item="external_refund-1000", note="bank transfer")
    stripe.shop.handler.execute(paid, actor="staff")
    assert settle(stripe, earlier_refunds="deduct").effect.refunded == eur(500)


def test_a_fee_above_the_refund_is_refused(delivered):
    with pytest.raises(CommandRefused, match=r"fee: the fee must not exceed the refund of EUR 30\.00"):
        delivered.take_back("o1", {2: 1}, fee=3001)
    assert delivered.amounts("refunds") == []
