"""Edited orders whose boxes left with other goods than planned. `o1` has 3 cups (EUR 10) and a pot (EUR 30)."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.domain.errors import CommandRefused
from orderwright.domain.fulfillment import CheckRequested, Fulfillment, UnitsRenumbered
from orderwright.domain.fulfillment.state import evolve
from orderwright.domain.payment import ParcelSettled
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.attention_item import ActionName, Condition
from orderwright.domain.values import Units, add_units
from orderwright.entrypoints.web.dashboard.action_buttons import buttons
from tests.kit.clerk import Clerk
from tests.kit.goods.purchase import by_sku
from tests.kit.orders import NOON
from tests.kit.shop.bundles import sets
from tests.kit.shop.shop import Shop

ALL = {1: 3, 2: 1}
COLLECTIONS = [ActionName.CHARGE_AGAIN, ActionName.RECORD_PAID_ELSEWHERE, ActionName.WRITE_OFF_PAYMENT]


@pytest.fixture
def shop():
    with closing(Shop.with_bundle()) as shop:
        shop.fill(cup=5, pot=1, jug=1)
        yield shop
        assert shop.violations() == []


def actions(shop, key):
    return next(item.actions for item in order_items(shop.view("o1")) if item.key == key)


def names(shop, key):
    return [action.name for action in actions(shop, key)]


def claims(shop):
    offered = [action for item in order_items(shop.view("o1")) for action in item.actions]
    return [by_sku(action.units) for action in offered if action.name is ActionName.RESHIP_PARCEL]


def test_staff_can_report_that_a_shipped_box_had_the_old_unit_and_lacked_the_new_one(shop):
    shop.submit()
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="jug")]))
    shop.do(c.ShipParcel("o1"))
    shop.do(c.ShipParcel("o1", parcel=1, lines=ALL))
    assert (shop.stock("pot").on_hand, claims(shop)) == (0, [{"jug": 1}])
    assert names(shop, "check-1-3")[-1] is ActionName.COUNT_STOCK


def report_the_old_unit_after_a_swap(shop):
    shop.submit()
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="jug")]))
    shop.do(c.ShipParcel("o1"))
    return shop.do(c.ShipParcel("o1", parcel=1, lines=ALL))


def test_old_goods_are_charged_only_after_the_units_that_the_box_lacked_are_refunded(shop):
    assert "lacked 1 x jug, which you must reship or refund" in report_the_old_unit_after_a_swap(shop).notice
    reship, refund, dismiss, _count = actions(shop, "check-1-3")
    assert (reship.name, refund.name, dismiss.name) == ("reship_parcel", "refund_parcel", "dismiss")
    assert (reship.when, refund.when, buttons([refund])[0].arguments["line-3"]) == (None, None, 1)
    assert not set(names(shop, "unbilled-1")) & set(COLLECTIONS)

    claim = c.ResolveParcel("o1", problem="lost", lines={3: 1}, resolution="refund")
    shop.do(claim)
    with pytest.raises(CommandRefused, match="already returned, refunded or replaced"):
        shop.do(claim)
    assert Clerk(shop).work_through("o1") == []
    assert sum(shop.amounts("captures")) - sum(shop.amounts("refunds")) == 4499


def test_dismissing_the_check_of_lacking_units_does_not_recommend_the_charge_for_the_old_goods(shop):
    report_the_old_unit_after_a_swap(shop)
    shop.do(c.DismissItem("o1", item="check-1-3", note="later"))
    assert not set(names(shop, "unbilled-1")) & set(COLLECTIONS)


@pytest.mark.parametrize("is_dismissed", [False, True])
def test_an_unpaid_parcel_is_collected_only_after_the_units_that_it_lacked_are_reshipped(shop, is_dismissed):
    shop.fill(jug=1)
    shop.reject_captures()
    report_the_old_unit_after_a_swap(shop)
    assert ActionName.REFUND_PARCEL not in names(shop, "check-1-3")
    if is_dismissed:
        shop.do(c.DismissItem("o1", item="check-1-3", note="later"))
    [reship] = actions(shop, "unpaid")
    assert (reship.name, buttons([reship])[0].arguments["line-3"]) == ("reship_parcel", 1)
    shop.do(c.ResolveParcel("o1", problem="lost", lines={3: 1}, resolution="replace"))
    assert names(shop, "unpaid") == COLLECTIONS


def test_an_earlier_refund_is_deducted_from_the_recommended_refund_of_units_that_the_box_lacked(shop):
    report_the_old_unit_after_a_swap(shop)
    shop.do(c.RefundOrder("o1", amount=300))
    first = actions(shop, "check-1-3")[0]
    assert (first.name, first.earlier_refunds, first.when) == ("refund_parcel", "deduct", None)


def test_an_added_unit_that_is_charged_later_than_the_rest_of_its_box_can_be_reshipped(shop):
    shop.fill("south", cup=3, pot=1, jug=1)
    shop.submit()
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="jug", quantity=1, amount=700)], paid_by="Cash"))
    shop.do(c.MoveParcel("o1", parcel=1, destination="south"))
    shop.do(c.CancelOrder("o1", lines={3: 1}))
    shop.do(c.ShipParcel("o1", parcel=1, tracking="T1"))
    shop.do(c.CollectPayment("o1", how="elsewhere"))
    [reship] = [action for action in actions(shop, "check-1-1") if action.name is ActionName.RESHIP_PARCEL]
    assert (reship.parcel, by_sku(reship.units)) == (3, {"jug": 1})
    shop.do(c.ResolveParcel("o1", parcel=3, problem="lost", lines={3: 1}, resolution="replace"))
    assert claims(shop) == []
    assert not any(parcel.undelivered for parcel in shop.view("o1").fulfillments.values())


def test_a_first_report_names_the_added_units_that_must_still_ship(shop):
    shop.submit()
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="jug")]))
    assert shop.do(c.ShipParcel("o1", lines=ALL)).notice == "parcel 1 lacked 1 x jug, which the order must still ship"


def test_a_delivered_download_cannot_be_swapped(shop):
    shop.order(
        {"sku": "ebook", "quantity": 1, "amount": 900, "digital": True}, {"sku": "cup", "quantity": 1, "amount": 1}
    )
    result = shop.handler.execute(c.EditOrder("o1", swap=[c.Swap(line=1, sku="jug")]), actor="staff")
    assert "line 1 was delivered as a download" in str(result.refusal)


def test_a_box_that_left_before_it_became_a_bundle_is_listed_with_the_missing_components(shop):
    shop.submit()
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="set")]))
    shop.do(c.ShipParcel("o1", parcel=1, lines=ALL))
    assert claims(shop) == [{"cup": 2}]


@pytest.mark.parametrize("payment", [{"payment": "tok_second"}, {"paid_by": "Cash"}])
def test_a_write_off_does_not_use_the_payment_for_goods_that_must_still_ship(shop, payment):
    shop.submit()
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="urn", amount=9000)], **payment))
    shop.do(c.CancelOrder("o1", lines={1: 3}))
    shop.do(c.ShipParcel("o1", parcel=1, lines=ALL))
    assert not set(names(shop, "unbilled-1")) & set(COLLECTIONS[1:])
    with pytest.raises(CommandRefused, match="paid in advance"):
        shop.do(c.CollectPayment("o1", how="written_off"))
    shop.fill(urn=1)
    shop.ship()
    assert shop.do(c.CollectPayment("o1", how="written_off")).effect.settled.amount == 4000
    assert sum(shop.amounts("captures")) + 6000 * ("paid_by" in payment) == 9499


def test_cash_that_was_paid_back_does_not_count_toward_cancelled_goods(shop):
    shop.submit()
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="pot", amount=5000)], paid_by="Cash"))
    shop.do(c.CancelOrder("o1"))
    shop.do(c.SettleMoneyOwed("o1", item="outside-2000", note="paid back"))
    shop.do(c.ShipParcel("o1", parcel=1))
    assert names(shop, "unbilled-1")[:2] == COLLECTIONS[1:]
    assert shop.do(c.CollectPayment("o1", how="elsewhere")).effect.settled.amount == 6499
    assert settlements(shop) == [(6499, 2000)]


def test_the_refunded_payment_of_an_edit_does_not_count_toward_cancelled_goods(shop):
    shop.submit()
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="pot", amount=5000)], payment="tok_second"))
    shop.do(c.CancelOrder("o1"))
    shop.do(c.ShipParcel("o1", parcel=1))
    assert shop.do(c.CollectPayment("o1", how="elsewhere")).effect.settled.amount == 6499
    assert (settlements(shop), shop.amounts("refunds")) == ([(6499, 2000)], [2000])


def settlements(shop):
    events = [row.event for row in shop.store.read_orders(["o1"])]
    return [(event.amount.amount, event.repaid) for event in events if isinstance(event, ParcelSettled)]


def test_each_unpaid_parcel_advises_the_counts_of_all_because_one_charge_resolves_them(shop):
    shop.fill("south", urn=1)
    shop.order({"sku": "cup", "quantity": 1, "amount": 100}, {"sku": "urn", "quantity": 1, "amount": 100})
    shop.do(c.CancelOrder("o1"))
    shop.do(c.ShipParcel("o1", parcel=1))
    shop.do(c.ShipParcel("o1", parcel=2))
    counts = [(action.warehouse, action.sku) for action in actions(shop, "unbilled-1") if action.warehouse]
    assert counts == [("north", "cup"), ("south", "urn")]


def test_a_download_that_replaces_goods_is_delivered(shop):
    ebook = {"sku": "ebook", "quantity": 1, "amount": 900, "digital": True}
    shop.order(ebook, {"sku": "cup", "quantity": 2, "amount": 2000})
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="ebook", quantity=1)]))
    assert shop.view("o1").order.to_plan() == ()


def test_the_hold_of_a_shipped_order_does_not_advise_a_cancellation(shop):
    shop.submit()
    shop.do(c.HoldOrder("o1"))
    shop.do(c.ShipParcel("o1"))
    assert ActionName.CANCEL_ORDER not in names(shop, "hold-1")


def leave_after_an_addition_and_a_cancellation(shop):
    shop.submit()
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="jug")]))
    shop.do(c.CancelOrder("o1"))
    shop.do(c.ShipParcel("o1", parcel=1))


def test_added_units_of_a_cancelled_parcel_can_be_claimed_only_once_they_are_charged(shop):
    leave_after_an_addition_and_a_cancellation(shop)
    assert claims(shop) == []
    shop.do(c.CollectPayment("o1"))
    assert claims(shop) == [{"jug": 1}]


def test_a_cancelled_parcel_that_leaves_may_still_contain_a_unit_that_was_removed_earlier(shop):
    shop.submit()
    shop.do(c.EditOrder("o1", remove={1: 1}))
    shop.do(c.CancelOrder("o1"))
    shop.do(c.ShipParcel("o1", parcel=1))
    assert names(shop, "check-1-1")[0] is ActionName.REPORT_SHIPPED


def test_added_units_that_never_left_need_not_come_back(shop):
    leave_after_an_addition_and_a_cancellation(shop)
    shop.do(c.CreateReturn("o1", lines={1: 3}, unbilled=True))
    [dismiss] = [action for action in actions(shop, "unbilled-1") if action.when is Condition.PARCEL_LACKED_UNITS]
    shop.do(c.DismissItem("o1", item=dismiss.item, note="the jug was not in the box"))
    assert names(shop, "check-1-2") == [ActionName.DISMISS, ActionName.COUNT_STOCK]


def test_a_removed_unit_does_not_count_as_an_added_one_that_was_refunded(shop):
    shop.submit()
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=0)]))
    shop.do(c.EditOrder("o1", remove={1: 1}))
    shop.do(c.ShipParcel("o1"))
    shop.do(c.ResolveParcel("o1", problem="lost", lines={3: 1}, resolution="refund"))
    shop.do(c.ShipParcel("o1", parcel=1, lines=ALL))
    assert "unbilled-1" in shop.items()


def test_a_claim_for_added_units_does_not_record_the_box_as_lost(shop):
    shop.submit()
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="jug", quantity=1, amount=0)]))
    shop.do(c.EditOrder("o1", remove=ALL))
    shop.do(c.ShipParcel("o1"))
    shop.do(c.ResolveParcel("o1", problem="lost", lines={3: 1}, resolution="refund"))
    shop.do(c.ShipParcel("o1", parcel=1, lines=ALL))
    assert "unbilled-1" in shop.items()


def test_a_count_between_a_write_off_and_the_shipment_of_its_units_puts_the_stock_in_question(shop):
    shop.submit()
    shop.do(c.AdjustStock("north", "pot", -1, reason="count"))
    shop.do(c.HoldOrder("o1"))
    shop.do(c.CountStock("north", "pot", 1, packed_included=True))
    shop.do(c.ShipParcel("o1", parcel=1, lines=ALL))
    assert shop.stock_checks() == [("north", "pot")]


def test_a_box_can_hold_the_rest_of_a_bundle_after_two_edits_have_split_bundles(shop):
    shop.fill(pot=1)
    shop.order(sets(2))
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=1, sku="pot", quantity=1)]))
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=1, sku="cup", quantity=1)]))
    shop.do(c.ShipParcel("o1", parcel=1, lines={2: 1, 3: 1, 4: 1, 5: 1}))
    assert "unbilled-1" in shop.items()


def test_a_renumbered_unit_leaves_only_one_of_the_checks_of_its_line():
    old, new = (Units(line=line, sku="jug", quantity=1) for line in (3, 4))
    check = CheckRequested(cause="addition", units=(old,), at=NOON)
    parcel = Fulfillment(units=add_units([old], [old]), checks=(check, check))
    parcel = evolve(parcel, UnitsRenumbered(before=(old,), after=(new,), at=NOON))
    assert [check.units for check in parcel.checks] == [(new,), (old,)]


def test_undeducted_units_can_be_counted_if_the_stock_includes_only_some(shop):
    shop.submit()
    shop.do(c.CancelOrder("o1"))
    shop.order({"sku": "pot", "quantity": 1, "amount": 100}, order_id="o2")
    shop.do(c.ShipParcel("o1", parcel=1))
    assert names(shop, "check-1-1") == [ActionName.DISMISS, ActionName.WRITE_OFF_STOCK, ActionName.COUNT_STOCK]


def test_goods_that_were_paid_elsewhere_do_not_reduce_the_refund_of_a_later_edit(shop):
    shop.fill("south", urn=1)
    shop.order({"sku": "cup", "quantity": 1, "amount": 1000}, {"sku": "urn", "quantity": 1, "amount": 100})
    shop.do(c.CancelOrder("o1", lines={1: 1}))
    shop.do(c.ShipParcel("o1", parcel=1))
    shop.do(c.CollectPayment("o1", how="elsewhere"))
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="urn", amount=5000)], payment="tok_second"))
    shop.do(c.CancelOrder("o1"))
    assert shop.amounts("refunds") == shop.amounts("captures") != []
