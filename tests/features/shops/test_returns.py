"""Test that staff handle a return once, in the shop or here, and that its refund and its units count once."""

import pytest

from orderwright import commands as c
from orderwright.application.back_office.returns.queries import return_entry
from orderwright.application.pipeline.ports.bundles import RecipeChange
from orderwright.domain.bundles import Component
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.attention.order_problems import order_rules
from tests.kit.shop.connected import STAFF

only_woocommerce = pytest.mark.parametrize("platform", ["woocommerce"])


def delivered(shop, units, **options):
    order = shop.order(units, **options)
    shop.ship(order)
    shop.settle()
    shop.advance(60)
    return order


def outcome(view, number=1):
    entry = return_entry(view, number)
    return entry.status, entry.refunded and entry.refunded.amount


def replacement(shop, order):
    [order_id] = shop.view(order).returns.replacement_ids()
    return shop.runtime.handler().load_order(order_id).view


def refused_parcel(shop):
    order = delivered(shop, {"CUP": 2}, method="cod")
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="returned", correct=True)
    shop.settle()
    return order


@pytest.mark.parametrize("is_announced", [False, True])
def test_one_receipt_settles_a_return_that_the_shop_has_refunded(connect_in_memory, is_announced):
    shop = connect_in_memory(settings=STAFF, publish_stock=True)
    order = delivered(shop, {"CUP": 2})
    if is_announced:
        shop.execute(c.CreateReturn, order, lines={1: 1})
        shop.settle()
    emails = shop.emails()
    shop.fake.refund(order, {"CUP": 1})
    shop.settle()
    assert shop.problems() == [
        "Return 1 (1 x CUP) was refunded with EUR 9.95 and restocked in the shop, but is not in stock here"
    ]

    result = shop.execute(c.ReceiveReturn, order, number=1, restock=True)
    assert (result.effect.owed, shop.problems()) == (None, [])
    shop.settle()
    assert outcome(shop.view(order)) == ("settled", 995)
    assert (shop.problems(), shop.emails(), shop.fake.available("CUP")) == ([], emails, 19)
    assert (balance(shop.view(order)).repaid, balance(shop.view(order)).owed) == (995, 0)


@pytest.mark.parametrize("is_announced", [False, True])
def test_a_trusted_restock_leaves_no_step(connect_in_memory, is_announced):
    shop = connect_in_memory(settings=STAFF, publish_stock=True, follow_stock=True)
    order = delivered(shop, {"CUP": 2})
    if is_announced:
        shop.execute(c.CreateReturn, order, lines={1: 1}, approve=False)
    shop.fake.refund(order, {"CUP": 1})
    shop.settle()
    shop.sync(since=shop.start)
    assert outcome(shop.view(order)) == ("settled", 995)
    assert (shop.problems(), shop.emails(), shop.fake.available("CUP")) == ([], [], 19)


@only_woocommerce
@pytest.mark.parametrize("is_trashed", [False, True])
def test_a_restock_is_not_trusted_if_staff_may_not_have_seen_the_parcel(connect_in_memory, is_trashed):
    shop = connect_in_memory(settings=STAFF, publish_stock=True, follow_stock=True)
    order = shop.order({"CUP": 2})
    shop.ship(order)
    shop.work()
    shop.fake.fault = lambda request: "delay" if request.method == "POST" and "/notes" in request.target else ""
    shop.sync()
    shop.fake.fault = lambda _request: ""
    shop.fake.refund(order, {"CUP": 1})  # staff believe that they cancel an unshipped cup
    if is_trashed:
        shop.fake.delete(order)
    shop.fake.finish_delayed()
    shop.advance(60)
    shop.settle()
    assert shop.problems()
    assert not any(item.received() for item in shop.view(order).returns.by_number.values())


@pytest.mark.parametrize("restock", [False, True])
def test_a_refund_after_the_receipt_settles_the_return_and_adds_no_stock(connect_in_memory, restock):
    shop = connect_in_memory(settings=STAFF, publish_stock=True, follow_stock=True)
    order = delivered(shop, {"CUP": 2})
    shop.execute(c.CreateReturn, order, lines={1: 1})
    shop.execute(c.ReceiveReturn, order, number=1, restock=True)
    shop.settle()
    shop.fake.refund(order, {"CUP": 1}, restock=restock)
    shop.settle()
    assert outcome(shop.view(order)) == ("settled", 995)
    assert (shop.problems(), list(shop.view(order).returns.by_number), shop.fake.available("CUP")) == ([], [1], 19)


def test_a_refund_without_a_restock_waits_for_the_goods_without_an_item(connect_in_memory):
    shop = connect_in_memory(settings=STAFF, publish_stock=True, follow_stock=True)
    order = delivered(shop, {"CUP": 2})
    shop.execute(c.CreateReturn, order, lines={1: 1})
    shop.fake.refund(order, {"CUP": 1}, restock=False)
    shop.settle()
    assert (outcome(shop.view(order)), shop.problems()) == (("approved", None), [])
    receipt = c.ReceiveReturn(shop.id(order), number=1, restock=False, resolution="none")
    results = [shop.runtime.handler().execute(receipt, actor="staff", key=key).status for key in ("a", "a", "b")]
    assert results == ["applied", "duplicate", "no_change"]
    shop.settle()
    assert (outcome(shop.view(order)), shop.problems(), shop.fake.available("CUP")) == (("settled", 995), [], 18)


@pytest.mark.parametrize("follow_stock", [False, True])
def test_the_refund_of_an_exchanged_unit_settles_the_return_of_its_replacement(connect_in_memory, follow_stock):
    shop = connect_in_memory(settings=STAFF, publish_stock=True, follow_stock=follow_stock)
    order = delivered(shop, {"CUP": 1})
    shop.execute(c.CreateReturn, order)
    shop.execute(c.ReceiveReturn, order, number=1, restock=True, resolution="replace", skus={1: "TEA"})
    shop.work()
    shop.pipeline.client.execute(c.ShipParcel(f"{shop.id(order)}-R1", parcel=1))
    shop.settle()
    shop.fake.refund(order, {"CUP": 1})
    shop.settle()
    if not follow_stock:
        shop.pipeline.client.execute(c.ReceiveReturn(f"{shop.id(order)}-R1", number=1, restock=True))
        shop.settle()
    assert outcome(replacement(shop, order)) == ("settled", 995)
    assert (shop.problems(), shop.fake.available("CUP"), shop.fake.available("TEA")) == ([], 20, 20)


def test_a_restock_is_not_trusted_if_it_can_be_the_original_or_its_replacement(connect_in_memory):
    shop = connect_in_memory(settings=STAFF, follow_stock=True)
    order = delivered(shop, {"CUP": 2})
    shop.execute(c.CreateReturn, order, lines={1: 1})
    shop.execute(c.ReceiveReturn, order, number=1, restock=True, resolution="replace", skus={1: "TEA"})
    shop.work()
    shop.pipeline.client.execute(c.ShipParcel(f"{shop.id(order)}-R1", parcel=1))
    shop.fake.refund(order, {"CUP": 1})
    shop.settle()
    assert [problem[:18] for problem in shop.problems()] == ["Return 2 (1 x CUP)"]


@pytest.mark.parametrize(
    ("correction", "problems"),
    [(c.CountStock("north", "CUP", 19, confirm=True), 0), (c.AdjustStock("north", "CUP", 1, reason="back"), 1)],
)
def test_a_restock_adds_nothing_after_a_count_and_waits_after_an_adjustment(connect_in_memory, correction, problems):
    shop = connect_in_memory(settings=STAFF, publish_stock=True, follow_stock=True)
    order = delivered(shop, {"CUP": 2})
    shop.fake.refund(order, {"CUP": 1})
    shop.advance(60)
    shop.pipeline.client.execute(correction)
    shop.settle()
    assert (len(shop.problems()), shop.fake.available("CUP")) == (problems, 19)


def test_two_refunds_complete_one_return(connect_in_memory):
    shop = connect_in_memory(settings=STAFF, publish_stock=True, follow_stock=True)
    order = delivered(shop, {"CUP": 2, "TEA": 1})
    shop.execute(c.CreateReturn, order, lines={1: 1, 2: 1})
    shop.fake.refund(order, {"CUP": 1})
    shop.settle()
    [item] = shop.items(order)
    assert item.action == "The shop has refunded the units that arrived. Settle it once you expect no more."
    shop.fake.refund(order, {"TEA": 1})
    shop.settle()
    assert outcome(shop.view(order)) == ("settled", 1494)
    assert (shop.problems(), shop.fake.available("CUP"), shop.fake.available("TEA")) == ([], 19, 20)


def test_an_older_refund_settles_a_return_only_if_it_can_be_for_no_other_unit(connect_in_memory):
    shop = connect_in_memory(settings=STAFF)
    certain, doubtful = delivered(shop, {"CUP": 1}), delivered(shop, {"CUP": 2})
    for order in (certain, doubtful):
        shop.fake.refund(order, {"CUP": 1}, restock=False)
        shop.settle()
        shop.execute(c.CreateReturn, order, lines={1: 1})
        shop.settle()
        shop.execute(c.ReceiveReturn, order, number=1, restock=True)
    assert (outcome(shop.view(certain)), outcome(shop.view(doubtful))) == (("settled", 995), ("received", None))
    with pytest.raises(CommandRefused, match="already got money back"):
        shop.execute(c.SettleReturn, doubtful, number=1, resolution="refund")


def test_the_refund_of_a_settled_return_does_not_settle_another_one(connect_in_memory):
    shop = connect_in_memory(settings=STAFF)
    order = delivered(shop, {"CUP": 2})
    for _ in range(2):
        shop.execute(c.CreateReturn, order, lines={1: 1})
    shop.execute(c.ReceiveReturn, order, number=1, restock=True, resolution="refund")
    shop.fake.refund(order, {"CUP": 1})
    shop.settle()
    assert (shop.problems(), shop.view(order).returns.by_number[2].shop_refund) == ([], None)


@only_woocommerce
@pytest.mark.parametrize(("changes", "refunded", "fee"), [({"fee": 200}, 795, 200), ({"shipping": True}, 1485, 0)])
def test_a_return_is_settled_with_the_amount_of_the_refund(connect_in_memory, changes, refunded, fee):
    shop = connect_in_memory(settings=STAFF, follow_stock=True)
    order = delivered(shop, {"CUP": 1})
    shop.fake.refund(order, {"CUP": 1}, **changes)
    shop.settle()
    view = shop.view(order)
    assert (outcome(view), return_entry(view, 1).fee, shop.problems()) == (("settled", refunded), fee, [])
    assert (balance(view).repaid, view.process.shop.unexplained_refunds()) == (refunded, 0)


@pytest.mark.parametrize("follow_stock", [False, True])
def test_a_returned_parcel_that_the_shop_refunds_and_restocks_comes_back_into_stock(connect_in_memory, follow_stock):
    shop = connect_in_memory(settings=STAFF, publish_stock=True, follow_stock=follow_stock)
    order = delivered(shop, {"CUP": 2})
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="returned", correct=True)
    shop.fake.refund(order, {"CUP": 2})
    shop.settle()
    assert len(shop.problems()) == (0 if follow_stock else 1)
    shop.follow_advice(order, true={"goods_are_back"})
    shop.settle()
    assert (shop.problems(), shop.fake.available("CUP")) == ([], 20)


def test_a_count_after_the_restock_may_lack_a_parcel_that_came_back_later(connect_in_memory):
    shop = connect_in_memory(settings=STAFF, publish_stock=True, follow_stock=True)
    order = shop.fake.checkout({"CUP": 2})
    shop.settle()
    shop.execute(c.ShipParcel, order, parcel=1, tracking="T1")
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="lost")
    shop.fake.refund(order, {"CUP": 2})
    shop.settle()
    shop.advance(60)
    shop.pipeline.client.execute(c.CountStock("north", "CUP", 18))
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="returned", correct=True)
    shop.advance(86_400)
    shop.settle()
    shop.follow_advice(order, true={"goods_are_back"})
    shop.settle()
    assert (shop.problems(), shop.fake.available("CUP")) == ([], 20)


@only_woocommerce
@pytest.mark.parametrize("steps", [("restock", "cancel"), ("cancel", "restock")])
def test_a_refused_parcel_has_one_item_and_no_refund(connect_in_memory, steps):
    shop = connect_in_memory(settings=STAFF, publish_stock=True, include_unpaid=True)
    order = refused_parcel(shop)
    assert shop.problems() == ["Parcel 1 was returned, and the customer has not paid for it"]
    for step in steps:
        assert [item.key for item in shop.items()] == ["parcel-1"]
        if step == "cancel":
            shop.fake.cancel(order)
        else:
            shop.follow_advice(order, true={"goods_are_back"})
        shop.settle()
    assert (shop.problems(), shop.fake.available("CUP"), outcome(shop.view(order))) == ([], 20, ("settled", None))


@only_woocommerce
def test_a_refused_parcel_whose_goods_are_in_a_return_has_one_item(connect_in_memory):
    shop = connect_in_memory(settings=STAFF, publish_stock=True, include_unpaid=True)
    order = delivered(shop, {"CUP": 2}, method="cod")
    shop.execute(c.CreateReturn, order, lines={1: 2})
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="returned", correct=True)
    shop.settle()
    assert [item.key for rule in order_rules() for item in rule(shop.view(order))] == ["parcel-1"]
    shop.follow_advice(order, true={"goods_are_back"})
    shop.settle()
    assert shop.problems() == ["Parcel 1 was returned unpaid, but the order is not cancelled in the shop"]
    shop.fake.cancel(order)
    shop.settle()
    assert (shop.problems(), shop.fake.available("CUP")) == ([], 20)


@only_woocommerce
def test_the_cancellation_in_the_shop_restocks_a_refused_parcel_if_restocks_are_trusted(connect_in_memory):
    shop = connect_in_memory(settings=STAFF, publish_stock=True, include_unpaid=True, follow_stock=True)
    returned, in_transit = refused_parcel(shop), delivered(shop, {"TEA": 1}, method="cod")
    for order in (returned, in_transit):
        shop.fake.cancel(order)
    shop.settle()
    assert shop.problems() == ["The unpaid order was cancelled in the shop after parcel 1 had shipped"]
    assert (shop.fake.available("CUP"), shop.fake.available("TEA")) == (20, 19)
    shop.follow_advice(in_transit, true={"goods_are_back"})
    shop.settle()
    assert (shop.problems(), shop.fake.available("TEA"), shop.emails()) == ([], 20, [])


def test_money_that_repays_another_debt_settles_no_return(connect_in_memory):
    shop = connect_in_memory(settings=STAFF)
    order = delivered(shop, {"CUP": 1, "TEA": 2})
    shop.execute(c.RefundOrder, order, lines={2: 2})
    shop.execute(c.CreateReturn, order, lines={1: 1})
    shop.fake.refund(order, {"CUP": 1}, restock=False)
    shop.settle()
    assert shop.view(order).returns.by_number[1].shop_refund is None


@pytest.mark.parametrize("sku", ["CUP", "TEA"])
def test_a_refund_is_not_taken_for_a_debt_that_staff_had_repaid_by_transfer(connect_in_memory, sku):
    shop = connect_in_memory(settings=STAFF, follow_stock=True)
    order = delivered(shop, {"CUP": 2, "TEA": 1})
    shop.execute(c.RefundOrder, order, lines={1: 1})
    shop.follow_advice(order)
    shop.advance(60)
    shop.fake.refund(order, {sku: 1})
    shop.settle()
    assert (outcome(shop.view(order)), shop.problems()) == (("settled", 995 if sku == "CUP" else 499), [])


@only_woocommerce
def test_a_refund_of_a_whole_line_covers_its_unshipped_unit_when_staff_cancel_that(connect_in_memory):
    shop = connect_in_memory(settings=STAFF)
    order = shop.order({"CUP": 3})
    shop.ship(order, lines={1: 2})
    shop.settle()
    shop.fake.refund(order, {"CUP": 3}, restock=False)
    shop.settle()
    shop.execute(c.CancelOrder, order)
    shop.settle()
    assert [item for item in shop.items(order) if item.kind == "money_owed"] == []


@only_woocommerce
def test_the_shops_refund_settles_a_component_of_a_bundle_without_weights(connect_in_memory):
    shop = connect_in_memory(settings=STAFF)
    recipe = (Component(sku="CUP", quantity=1), Component(sku="TEA", quantity=1))
    with shop.runtime.storage.store().transaction() as transaction:
        transaction.bundles.save([RecipeChange("SET", recipe, "bundle SET: set")], "staff")
    shop.fake.add_product("SET", stock=5)
    order = delivered(shop, {"SET": 1})
    shop.fake.refund(order, {"SET": 1})
    shop.settle()
    shop.execute(c.ReceiveReturn, order, number=1, lines={2: 1}, restock=True)
    shop.execute(c.SettleReturn, order, number=1, resolution="none")
    shop.settle()
    assert (outcome(shop.view(order)), balance(shop.view(order)).owed) == (("settled", 500), 0)
