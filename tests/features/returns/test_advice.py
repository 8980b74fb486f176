"""Following the advice on a lost parcel or a return compensates the customer once."""

from contextlib import closing
from random import Random

import pytest

from orderwright import commands as c
from orderwright.application.back_office.orders.flag_shop_change import FlagShopChange
from orderwright.domain import outside
from orderwright.domain.errors import CommandRefused, Poison
from orderwright.domain.order import SettledElsewhere
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.attention_item import Condition
from orderwright.domain.process.core.events import ShopChange
from orderwright.domain.values import by_line
from orderwright.entrypoints.cli.needs_attention import command_lines, item_row
from tests.kit.clerk import Clerk, Facts
from tests.kit.example_edits import TOKEN
from tests.kit.shop.shop import Shop


class UnrelatedRefund(Facts):
    def is_true(self, action):
        return action.when is Condition.UNRELATED_REFUND


class LackedUnits(Facts):
    def is_true(self, action):
        return action.when is Condition.PARCEL_LACKED_UNITS


def test_an_earlier_refund_is_deducted_from_that_of_a_lost_parcel(lost):
    lost.do(c.RefundOrder("o1", amount=300))
    assert Clerk(lost).work_through("o1") == []
    assert lost.amounts("refunds") == [300, 4199]


def test_an_unrelated_refund_is_not_deducted(stocked):
    stocked.submit()
    stocked.ship(outcome="lost", lines={1: 3})
    stocked.ship()
    stocked.do(c.RefundOrder("o1", amount=300))
    assert Clerk(stocked, UnrelatedRefund()).work_through("o1") == []
    assert stocked.amounts("refunds") == [300, 1000]


def test_the_cli_prints_a_deduction_that_applies_in_either_case_with_and_without_its_condition(lost):
    lost.do(c.RefundOrder("o1", amount=300))
    [item] = order_items(lost.view("o1"))
    conditional = f"{item.command}  # if {Condition.UNRELATED_REFUND.clause}"
    assert command_lines(item_row(item))[:2] == [item.command, conditional]


def test_a_total_loss_refunds_the_rest_of_the_payment_after_an_unrelated_refund(lost):
    lost.do(c.RefundOrder("o1", amount=300))
    assert Clerk(lost, UnrelatedRefund()).work_through("o1") == []
    assert lost.amounts("refunds") == [300, 4199]


@pytest.mark.parametrize("seed", range(6))
def test_the_refunded_units_of_a_lost_parcel_are_neither_refunded_again_nor_reshipped(lost, seed):
    lost.do(c.RefundOrder("o1", lines={1: 1}))
    assert Clerk(lost, random=Random(seed)).work_through("o1") == []
    replacement = lost.view("o1-R1").order.placed
    resent = [(line.sku, line.quantity) for line in replacement.lines] if replacement else []
    assert (sum(lost.amounts("refunds")), resent) in [(4499, []), (333, [("cup", 2), ("pot", 1)])]


def test_an_earlier_refund_is_deducted_from_that_of_a_return(delivered):
    delivered.do(c.RefundOrder("o1", amount=300))
    delivered.do(c.CreateReturn("o1", lines={2: 1}))
    delivered.do(c.ReceiveReturn("o1", number=1, restock=True))
    assert Clerk(delivered).work_through("o1") == []
    assert delivered.amounts("refunds") == [300, 2700]


def test_a_lost_parcel_that_the_shop_may_have_refunded_is_compensated_only_if_that_refund_is_unrelated(stocked):
    stocked.submit(settled=(SettledElsewhere(by="Shopify", amount=4499),), payment_token="", shop_order_id="1")
    stocked.ship(outcome="lost")
    stocked.do(FlagShopChange("o1", change=ShopChange.PARTIALLY_REFUNDED))
    [item] = Clerk(stocked).work_through("o1", kinds={"undelivered"})
    assert item.actions[0].name == "show_order"
    assert Clerk(stocked, UnrelatedRefund()).work_through("o1", kinds={"undelivered"}) == []


def test_a_refund_with_an_unknown_outcome_is_not_paid_in_another_way():
    with closing(Shop()) as shop:
        shop.receive("cup", 3)
        shop.receive("pot", 1)
        shop.submit()
        shop.ship()
        shop.world.faults[outside.RefundPayment] = [Poison("unreadable response")]
        shop.do(c.RefundOrder("o1", amount=300))
        [item] = order_items(shop.view("o1"))
    assert [action.name for action in item.actions] == ["review_failed_refunds"]


def test_added_units_that_were_reshipped_are_not_offered_again(stocked):
    stocked.submit()
    stocked.do(c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=2, amount=600)], paid_by="Cash"))
    stocked.do(c.ShipParcel("o1", parcel=1))

    def offered():
        [item] = order_items(stocked.view("o1"))
        return [by_line(action.units) for action in item.actions if action.when is Condition.PARCEL_LACKED_UNITS]

    reship = c.ResolveParcel("o1", problem="lost", resolution="replace", lines={3: 1})
    assert offered() == [{3: 2}, {3: 2}]
    stocked.do(reship)
    assert offered() == [{3: 1}, {3: 1}]
    stocked.do(reship)
    assert offered() == []


@pytest.mark.parametrize("earlier", [{"amount": 300}, {"lines": {3: 1}}])
def test_an_earlier_refund_is_deducted_from_that_of_units_that_a_parcel_lacked(stocked, earlier):
    stocked.submit()
    stocked.do(c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=2, amount=600)], payment=TOKEN))
    stocked.do(c.ShipParcel("o1", parcel=1))
    stocked.do(c.RefundOrder("o1", **earlier))
    assert Clerk(stocked, LackedUnits()).work_through("o1") == []
    assert sum(stocked.amounts("refunds")) == 600


def ship_and_collect(shop, how):
    shop.submit()
    shop.do(c.CancelOrder("o1"))
    shop.do(c.ShipParcel("o1", parcel=1))
    shop.do(c.CollectPayment("o1", how=how))


def receive_return(shop, order_id="o1"):
    shop.do(c.CreateReturn(order_id, lines={2: 1}))
    shop.do(c.ReceiveReturn(order_id, number=1, restock=True))


def action_names(shop, kind):
    return [action.name for item in order_items(shop.view("o1")) if item.kind == kind for action in item.actions]


@pytest.mark.parametrize("how", ["elsewhere", "written_off"])
def test_a_return_of_goods_that_were_not_captured_is_settled_without_a_refund(stocked, how):
    ship_and_collect(stocked, how)
    receive_return(stocked)
    assert action_names(stocked, "return") == ["close_return", "exchange_return"]
    assert Clerk(stocked).work_through("o1") == []


def test_a_lost_parcel_that_was_written_off_is_not_refunded(stocked):
    ship_and_collect(stocked, "written_off")
    stocked.do(c.RecordDelivery("o1", parcel=1, outcome="lost"))
    assert action_names(stocked, "undelivered") == ["dismiss", "reship_parcel"]
    assert Clerk(stocked).work_through("o1") == []


def test_a_returned_replacement_of_goods_that_were_paid_elsewhere_is_settled_without_a_refund(stocked):
    ship_and_collect(stocked, "elsewhere")
    stocked.take_back("o1", {2: 1}, resolution="replace")
    stocked.ship("o1-R1")
    receive_return(stocked, "o1-R1")
    assert Clerk(stocked).work_through("o1-R1") == []


def test_a_return_of_unpaid_goods_waits_for_their_payment(stocked):
    stocked.submit()
    stocked.reject_captures()
    stocked.ship()
    receive_return(stocked)
    assert action_names(stocked, "return")[0] == "show_order"


class GoodsAreBack(Facts):
    def __init__(self, *others):
        self.conditions = {Condition.GOODS_ARE_BACK, *others}

    def is_true(self, action):
        return action.when in self.conditions


@pytest.mark.parametrize("seed", range(6))
@pytest.mark.parametrize("earlier", [0, 300])
def test_the_goods_of_a_returned_parcel_are_restocked_once(stocked, seed, earlier):
    stocked.submit()
    stocked.ship(outcome="returned")
    if earlier:
        stocked.do(c.RefundOrder("o1", amount=earlier))
    assert Clerk(stocked, GoodsAreBack(), Random(seed)).work_through("o1") == []
    is_reshipped = stocked.view("o1-R1").order.placed is not None
    assert (stocked.stock("cup").on_hand, sum(stocked.amounts("refunds"))) == (6, 0 if is_reshipped else 4499)
    with pytest.raises(CommandRefused):
        stocked.do(c.ResolveParcel("o1", resolution="none", restock=True))


def test_a_returned_parcel_is_restocked_and_refunded_in_full_after_an_unrelated_refund(stocked):
    stocked.submit()
    stocked.ship(outcome="returned", lines={1: 3})
    stocked.ship()
    stocked.do(c.RefundOrder("o1", amount=300))
    facts = GoodsAreBack(Condition.UNRELATED_REFUND, Condition.UNRELATED_REFUND_AND_GOODS_BACK)
    assert Clerk(stocked, facts).work_through("o1") == []
    assert (stocked.stock("cup").on_hand, stocked.amounts("refunds")) == (6, [300, 1000])


def test_a_returned_parcel_that_was_written_off_is_restocked_without_a_refund(stocked):
    ship_and_collect(stocked, "written_off")
    stocked.do(c.RecordDelivery("o1", parcel=1, outcome="returned"))
    clerk = Clerk(stocked, GoodsAreBack())
    assert clerk.work_through("o1") == []
    [(action, _)] = clerk.done
    assert action.command == "orderwright parcels close o1 --parcel 1 --line 1:3 --line 2:1 --restock"
    assert (stocked.stock("cup").on_hand, stocked.amounts("refunds")) == (6, [])


@pytest.mark.parametrize(("outcome", "facts"), [("returned", Facts()), ("lost", GoodsAreBack())])
def test_goods_that_are_not_back_are_not_restocked(stocked, outcome, facts):
    stocked.submit()
    stocked.ship(outcome=outcome)
    assert Clerk(stocked, facts).work_through("o1") == []
    assert stocked.stock("cup").on_hand == 3


def test_restocking_a_returned_parcel_does_not_refund_a_refunded_unit_again(stocked):
    stocked.submit()
    stocked.ship(outcome="returned")
    stocked.do(c.RefundOrder("o1", lines={1: 1}))
    assert Clerk(stocked, GoodsAreBack()).work_through("o1") == []
    assert (stocked.stock("cup").on_hand, sum(stocked.amounts("refunds"))) == (6, 4499)
