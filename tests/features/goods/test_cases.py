"""Parcels that leave although Orderwright has cancelled or changed them. `o1` has 3 cups and a pot."""

import re
from contextlib import closing
from datetime import date, timedelta

import pytest

from orderwright import commands as c
from orderwright.application.back_office.orders.order_status import describe_status
from orderwright.application.back_office.reconcile.stock import reconcile_stock
from orderwright.application.pipeline.engine.promise_reader import PromiseReader
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.domain.errors import CommandRefused
from orderwright.domain.fulfillment import SentAnyway
from orderwright.domain.order import SettledElsewhere, ShippingPolicy
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.stock.promise_dates import Promise, PromiseRules
from orderwright.domain.values import by_line
from orderwright.entrypoints.cli.exit_codes import error_message
from orderwright.entrypoints.cli.write_commands import describe
from tests.kit.shop.shop import Shop

TOTAL = 4499


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        shop.receive("cup", 3)
        shop.receive("pot", 1)
        yield shop
        assert list(reconcile_stock(shop.store)) == []
        assert [job.key for job in shop.store.runs() if job.state == "dead"] == []


def pick_list(shop, order_id="o1"):
    return {n: dict(by_line(p.units)) for n, p in shop.view(order_id).fulfillments.items() if p.picking}


def write_off(shop, sku, quantity):
    return shop.do(c.AdjustStock("north", sku, -quantity, reason="count"))


def on_hand(shop, warehouse="north"):
    return [shop.stock(sku, warehouse).on_hand for sku in ("cup", "pot")]


def summary(shop):
    return fold_order(sorted(shop.store.read_orders(["o1"]), key=lambda recorded: recorded.position))


def test_a_parcel_that_a_count_missed_replaces_the_new_plan(shop):
    shop.submit()
    shop.receive("cup", 3, "south")
    shop.receive("pot", 1, "south")
    write_off(shop, "cup", 3)
    write_off(shop, "pot", 1)
    assert 1 not in pick_list(shop)

    shop.do(c.ShipParcel("o1", parcel=1, tracking="T1", lines={1: 3, 2: 1}))

    assert pick_list(shop) == {}
    assert (on_hand(shop), on_hand(shop, "south"), shop.stock("cup", "south").allocated) == ([0, 0], [3, 1], 0)
    assert shop.amounts("captures") == [TOTAL]
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="delivered"))
    assert (summary(shop).outcome, summary(shop).fulfillment, summary(shop).parcels) == ("delivered", "delivered", 1)


def test_a_reduced_parcel_with_unknown_contents_holds_the_order_until_they_are_reported(shop):
    shop.submit()
    shop.receive("pot", 1, "south")
    write_off(shop, "pot", 1)
    shop.do(c.ShipParcel("o1", parcel=1, tracking="T1"))
    assert (pick_list(shop), shop.items()) == ({}, ["check-1-1"])

    shop.do(c.ShipParcel("o1", parcel=1, lines={1: 3, 2: 1}))

    assert (pick_list(shop), shop.view("o1").order.holds) == ({}, {})
    assert sum(shop.amounts("captures")) == TOTAL
    assert (on_hand(shop), shop.stock("pot", "south").available()) == ([0, 0], 1)


def test_a_write_off_takes_units_from_the_order_that_has_progressed_least(shop):
    shop.receive("cup", 3)
    shop.receive("pot", 1)
    shop.submit("o1")
    shop.submit("o2")
    shop.do(c.HoldOrder("o1", reason="OTHER"))
    assert write_off(shop, "pot", 1).effect.other_orders == ("o1",)


@pytest.mark.parametrize(
    "report", [c.AdjustStock("north", "cup", -1, reason="count"), c.ReportShortPick("o1", lines={1: 1})]
)
def test_a_ship_complete_order_waits_for_a_missing_unit_and_keeps_its_parcel(shop, report):
    shop.submit(policy=ShippingPolicy.COMPLETE)
    shop.do(report)
    assert pick_list(shop) == {}
    shop.do(c.ReceiveStock("north", "cup", 1, delivery="late"))
    assert pick_list(shop) == {1: {1: 3, 2: 1}}


@pytest.fixture
def sent_anyway(shop):
    shop.submit()
    shop.do(c.CancelOrder("o1", reason="customer"))
    with pytest.raises(CommandRefused, match=r"were cancelled: specify which one you mean \(1"):
        shop.do(c.ShipParcel("o1", tracking="T1"))
    assert shop.do(c.ShipParcel("o1", parcel=1, tracking="T1")).effect.unbilled
    assert (on_hand(shop), shop.items(), shop.amounts("captures")) == ([0, 0], ["unbilled-1"], [])
    return shop


@pytest.mark.parametrize(("how", "captures"), [("again", [TOTAL]), ("elsewhere", []), ("written_off", [])])
def test_staff_can_charge_for_a_cancelled_parcel_that_left(sent_anyway, how, captures):
    sent_anyway.do(c.CollectPayment("o1", how=how))
    assert (sent_anyway.amounts("captures"), sent_anyway.items()) == (captures, [])
    sent_anyway.do(c.RecordDelivery("o1", parcel=1, outcome="delivered"))
    assert summary(sent_anyway).outcome == "delivered"


def test_staff_can_take_back_a_cancelled_parcel_but_not_refund_it(sent_anyway):
    sent_anyway.do(c.CreateReturn("o1"))
    with pytest.raises(CommandRefused, match="has not paid"):
        sent_anyway.do(c.ReceiveReturn("o1", number=1, restock=True, resolution="refund"))
    sent_anyway.do(c.ReceiveReturn("o1", number=1, restock=True, resolution="none"))
    assert (on_hand(sent_anyway), sent_anyway.items()) == ([3, 1], [])


def test_units_that_left_but_belong_to_another_order_are_listed(shop):
    shop.submit("o1")
    shop.do(c.CancelOrder("o1", reason="customer"))
    shop.submit("o2")
    shop.do(c.ShipParcel("o1", parcel=1, tracking="T1"))
    assert shop.items() == ["unbilled-1", "check-1-1"]


def test_other_tracking_data_is_refused_unless_it_is_a_correction(shop):
    shop.submit()
    shop.do(c.ShipParcel("o1", tracking="1ZTYPO", carrier="UPS"))
    assert shop.do(c.ShipParcel("o1", tracking="1ZTYPO")).status == "no_change"
    with pytest.raises(CommandRefused, match="already recorded as shipped with UPS 1ZTYPO"):
        shop.do(c.ShipParcel("o1", tracking="1ZRIGHT"))
    shop.do(c.ShipParcel("o1", tracking="1ZRIGHT", correct=True))
    assert summary(shop).parcel_details[0]["tracking"] == "1ZRIGHT"


def test_a_corrected_delivery_corrects_the_outcome_of_the_closed_order(shop):
    shop.submit()
    shop.ship(outcome="delivered")
    with pytest.raises(CommandRefused, match="already recorded as delivered"):
        shop.do(c.RecordDelivery("o1", parcel=1, outcome="lost"))
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="lost", correct=True))
    assert (summary(shop).outcome, summary(shop).units_delivered, shop.items()) == ("undelivered", 0, ["parcel-1"])


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_written_off_units_that_may_have_been_packed_but_did_not_leave_need_a_stock_check(shop, is_cancelled):
    shop.submit()
    if is_cancelled:
        shop.do(c.CancelOrder("o1", lines={2: 1}))
    shop.do(c.AdjustStock("north", "pot", -1, reason="count"))
    shop.do(c.ShipParcel("o1", parcel=1, tracking="T1", lines={1: 3}))
    assert [item.kind for item in order_items(shop.view("o1"))] == ["stock_check"]


def test_a_label_that_a_cancelled_parcel_left_with_is_not_refunded(shop):
    shop.submit()
    write_off(shop, "cup", 3)
    shop.handler.execute(c.AdjustStock("north", "pot", -1, reason="count"), actor="staff")
    shop.do(c.ShipParcel("o1", parcel=1, lines={1: 3, 2: 1}))
    assert "LabelRefundStarted" not in shop.event_types("o1")


def test_a_parcel_that_an_earlier_version_recorded_is_never_deducted(shop):
    shop.submit()
    shop.do(c.CancelOrder("o1", lines={1: 1}))
    shop.do(c.CancelOrder("o1"))
    stream, sent = "fulfillment-o1+1", SentAnyway(tracking="T1", carrier="", by="staff", at=shop.store.now())
    expected = {stream: shop.view("o1").versions[stream]}
    shop.store.append(
        [AppendRequest(lock="o1", expected=expected, events=[(stream, sent)], meta=Meta(command_id="old"))]
    )
    write_off(shop, "cup", 2)

    for lines in (None, {1: 2, 2: 1}):
        assert not shop.do(c.ShipParcel("o1", parcel=1, lines=lines)).effect.stock
    with pytest.raises(CommandRefused, match="earlier version"):
        shop.do(c.ShipParcel("o1", parcel=1, lines={1: 3, 2: 1}))
    with pytest.raises(CommandRefused, match="nothing to collect"):
        shop.do(c.CollectPayment("o1"))
    assert (on_hand(shop), "unbilled-1" in shop.items()) == ([1, 1], True)


def test_units_that_a_count_wrote_off_before_they_were_reported_need_only_a_dismissal(shop):
    shop.submit()
    shop.do(c.CancelOrder("o1"))
    write_off(shop, "cup", 3)
    shop.do(c.ShipParcel("o1", parcel=1))
    [item] = [item for item in order_items(shop.view("o1")) if item.kind == "stock_check"]
    assert item.command == f"orderwright attention dismiss o1 {item.key} --reason ..."
    assert "shows the units as a write-off" in item.action


def test_an_order_whose_labelled_parcel_waits_for_written_off_units_shows_their_date(shop):
    shop.submit(policy=ShippingPolicy.COMPLETE)
    write_off(shop, "cup", 1)
    shop.do(c.ExpectStock("north", "cup", 1, delivery="PO-8", date=date(2026, 2, 15)))
    view = shop.view("o1")
    [promise] = PromiseReader(shop.store, shop.store.stock, PromiseRules()).promises([view])
    status = describe_status(summary(shop), view, promise, shop.store.runs(), {}, now=shop.store.now())
    assert summary(shop).stage == "labelled"
    assert status.message == "Backordered: 1 unit is out of stock. The stock is expected on 2026-02-15."


def test_the_status_of_a_paid_preorder_names_its_reservation(shop):
    now = shop.store.now()
    paid = (SettledElsewhere(by="PayPal", amount=4499),)
    shop.submit(placed_at=now, not_before=now + timedelta(days=12), settled=paid, payment_token="")
    status = describe_status(summary(shop), shop.view("o1"), Promise(), shop.store.runs(), {}, now=shop.store.now())
    assert status.message.startswith("This paid preorder reserves its units")
    assert status.at == now + timedelta(days=12)


def test_the_status_of_a_cancelled_order_says_that_charged_goods_are_in_transit(sent_anyway):
    def status():
        view = sent_anyway.view("o1")
        store = sent_anyway.store
        return describe_status(summary(sent_anyway), view, Promise(), store.runs(), {}, now=store.now()).message

    sent_anyway.do(c.CollectPayment("o1"))
    assert status() == "The goods are in transit. Orderwright corrects the outcome (cancelled) on delivery."
    sent_anyway.do(c.RecordDelivery("o1", parcel=1, outcome="delivered"))
    assert status() == "Finished (delivered): no further steps."


@pytest.mark.parametrize(
    "report", [c.ShipParcel("o1", tracking="T2"), c.RecordDelivery("o1", parcel=1, outcome="lost")]
)
def test_the_cli_names_the_option_for_a_correction(shop, report):
    shop.submit()
    shop.ship()
    with pytest.raises(CommandRefused) as refusal:
        shop.do(report)
    assert re.match(r"parcel 1 is already .* as a correction.*; --correct", error_message(refusal.value))


def test_the_cli_does_not_advise_charging_for_a_duplicate_shipment(shop):
    shop.submit()
    shop.do(c.ShipParcel("o1", lines={1: 3}))
    shop.do(c.ShipParcel("o1", parcel=2))
    text = describe("shipped", shop.do(c.ShipParcel("o1", parcel=1, lines={1: 3, 2: 1})), dry_run=False)
    assert text.endswith("; decide what happens to the unpaid goods (orderwright attention list)")
    assert order_items(shop.view("o1"))[0].action.startswith("Take the goods back")
