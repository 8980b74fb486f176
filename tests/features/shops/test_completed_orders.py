"""Test orders that the shop completes although Orderwright has not shipped them."""

import pytest

from orderwright.application.connectors.shops.departed_goods import ConfirmGoodsLeft
from orderwright.application.connectors.shops.draft import Draft
from orderwright.application.connectors.shops.orders import ShopOrders
from orderwright.application.pipeline.bundles.models import BundleComponent
from orderwright.commands import AdjustStock, CancelOrder, CountStock, DismissItem, HoldOrder, ReleaseOrder
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.core.attention_item import ActionName, Condition
from tests.kit.fixtures.shops import any_storage
from tests.kit.reports import sales
from tests.kit.shop.connected import STAFF

only_woocommerce = pytest.mark.parametrize("platform", ["woocommerce"])


def open_shop(connect, *, settings=STAFF, follow_stock=True, **options):
    shop = connect(settings=settings, follow_stock=follow_stock, publish_stock=True, **options)
    shop.advance(600)
    return shop


def on_hand(shop, sku="CUP"):
    return sum(level.on_hand for level in shop.connector.stock.saleable.stock_of([sku])[sku].levels.values())


def labels(shop, order):
    return sum(parcel.labels for parcel in shop.view(order).fulfillments.values())


def pick_up(shop, units, **options):
    order = shop.fake.checkout(units, **options)
    shop.fake.choose_pickup(order)
    shop.advance(3600)
    shop.fake.set_status(order, "completed")
    return order


def complete(shop, units):
    order = shop.fake.checkout(units)
    shop.fake.ship(order)
    shop.settle()
    return order


def confirm(shop, order):
    assert shop.follow_advice(order, true={Condition.PARCEL_LEFT}) == []
    shop.settle()


@only_woocommerce
@any_storage
@pytest.mark.parametrize(
    "sell",
    [
        lambda shop: pick_up(shop, {"CUP": 2}, paid=False, method="cheque"),
        lambda shop: shop.fake.sell_at_counter({"CUP": 2}, has_address=True),
        lambda shop: shop.fake.sell_at_counter({"CUP": 2}),
    ],
    ids=["paid at pickup", "entered by staff", "without an address"],
)
def test_goods_that_the_customer_took_along_are_sold_without_an_item(connect, sell):
    shop = open_shop(connect)
    order = sell(shop)
    shop.settle()
    view = shop.view(order)
    assert (shop.shipped(order), shop.problems(), labels(shop, order)) == ({"CUP": 2}, [], 0)
    assert (view.order.closed, view.order.holds) == ("delivered", {})
    assert (on_hand(shop), shop.fake.available("CUP"), shop.fake.reports(order)) == (18, 18, [])

    shop.fake.refund(order, {"CUP": 1})
    shop.settle()
    assert (on_hand(shop), shop.fake.available("CUP"), shop.problems()) == (19, 19, [])


@any_storage
def test_a_delivery_with_a_tracking_number_is_shipped_without_an_item(connect):
    shop = open_shop(connect, settings={})
    order = shop.fake.checkout({"CUP": 2})
    shop.fake.ship(order, "DHL1")
    shop.settle()
    assert (shop.shipped(order), shop.problems(), labels(shop, order), on_hand(shop)) == ({"CUP": 2}, [], 0, 18)
    assert (shop.view(order).fulfillments[1].tracking, shop.fake.reports(order)) == ("DHL1", [])


@any_storage
@pytest.mark.parametrize("follow_stock", [False, True])
def test_staff_say_whether_a_delivery_without_a_tracking_number_has_left(connect, follow_stock):
    shop = open_shop(connect, follow_stock=follow_stock)
    left, waiting = complete(shop, {"CUP": 2}), complete(shop, {"TEA": 1})
    [item] = shop.items(left)
    assert item.action.startswith("Have the goods left?")
    assert [action.name for action in item.actions[:2]] == [ActionName.CONFIRM_GOODS_LEFT, ActionName.RELEASE_HOLD]
    assert (on_hand(shop), shop.fake.available("CUP")) == (20, 18)

    confirm(shop, left)
    assert (shop.shipped(left), labels(shop, left), shop.problems(left)) == ({"CUP": 2}, 0, [])
    assert (on_hand(shop), shop.fake.available("CUP")) == (18, 18)
    with pytest.raises(CommandRefused, match="no open question"):
        shop.execute(ConfirmGoodsLeft, left)

    shop.follow_advice(waiting)
    shop.settle()
    assert (shop.view(waiting).fulfillments[1].picking, shop.problems()) == (True, [])


@only_woocommerce
def test_without_follow_stock_a_pickup_waits_for_the_answer(connect_in_memory):
    shop = open_shop(connect_in_memory, follow_stock=False)
    order = pick_up(shop, {"CUP": 2})
    shop.settle()
    assert (len(shop.items(order)), on_hand(shop)) == (1, 20)
    confirm(shop, order)
    assert (shop.view(order).order.closed, on_hand(shop)) == ("delivered", 18)


@only_woocommerce
def test_the_next_read_records_the_departure_after_a_crash_that_follows_the_import(connect_in_memory, monkeypatch):
    shop = open_shop(connect_in_memory)
    order = pick_up(shop, {"CUP": 2})
    with monkeypatch.context() as crash:
        crash.setattr(ShopOrders, "update", lambda *_: 1 / 0)
        shop.sync()
    shop.work()
    shop.advance(3600)
    shop.settle()
    assert (shop.shipped(order), labels(shop, order), on_hand(shop), shop.problems()) == ({"CUP": 2}, 0, 18, [])


@any_storage
@pytest.mark.parametrize("tracking", ["DHL1", ""])
def test_the_opening_stock_of_a_new_product_is_not_lowered_again(connect, tracking):
    shop = open_shop(connect)
    shop.fake.add_product("JUG", stock=9)
    order = shop.fake.checkout({"JUG": 2})
    shop.fake.ship(order, tracking)
    for _ in range(3):
        shop.advance(400)
        shop.settle()
    confirm(shop, order)
    assert (shop.shipped(order), on_hand(shop, "JUG"), shop.fake.available("JUG")) == ({"JUG": 2}, 7, 7)


@pytest.mark.parametrize("correction", [CountStock("north", "CUP", 18), AdjustStock("north", "CUP", -2, reason="sold")])
def test_goods_that_a_correction_since_the_completion_may_include_are_deducted_with_a_stock_check(
    connect_in_memory, correction
):
    shop = open_shop(connect_in_memory)
    order = complete(shop, {"CUP": 2})
    shop.advance(60)
    shop.pipeline.client.execute(correction)
    shop.execute(ConfirmGoodsLeft, order)
    assert (on_hand(shop), [item.key for item in shop.items()]) == (16, ["count-north+CUP"])


def test_a_first_count_after_the_completion_may_include_the_goods(connect_in_memory):
    shop = open_shop(connect_in_memory, follow_stock=False)
    shop.fake.add_product("JUG", stock=9)
    order = complete(shop, {"JUG": 2})
    shop.advance(60)
    shop.pipeline.client.execute(CountStock("north", "JUG", 9))
    shop.execute(ConfirmGoodsLeft, order)
    assert (on_hand(shop, "JUG"), [item.key for item in shop.items()]) == (7, ["count-north+JUG"])


@pytest.mark.parametrize("platform", ["shopify"])
def test_a_return_at_the_counter_waits_for_a_count_if_staff_may_have_added_it(connect_in_memory):
    shop = open_shop(connect_in_memory)
    sale = shop.fake.sell_at_counter({"CUP": 5})
    shop.settle()
    shop.fake.return_at_counter(sale, {"CUP": 2})
    shop.advance(60)
    shop.pipeline.client.execute(AdjustStock("north", "CUP", 2, reason="returned in the store"))
    shop.settle()
    assert (on_hand(shop), shop.fake.available("CUP")) == (17, 17)
    assert "Record a stock count" in shop.problems(sale)[0]


@pytest.mark.parametrize("platform", ["shopify"])
def test_a_sale_that_staff_may_have_written_off_takes_no_units_from_an_order(connect_in_memory):
    shop = open_shop(connect_in_memory)
    order = shop.fake.checkout({"CUP": 15})
    shop.settle()
    sale = shop.fake.sell_at_counter({"CUP": 5})
    shop.advance(60)
    shop.pipeline.client.execute(AdjustStock("north", "CUP", -5, reason="sold in the store"))
    shop.settle()
    assert (on_hand(shop), shop.problems(order)) == (15, [])
    assert "Record a stock count" in shop.problems(sale)[0]


@only_woocommerce
def test_a_sale_beyond_the_recorded_stock_asks_for_a_count(connect_in_memory):
    shop = open_shop(connect_in_memory)
    order = pick_up(shop, {"CUP": 5})
    shop.pipeline.client.execute(AdjustStock("north", "CUP", -17, reason="broken"))
    shop.settle()
    assert (shop.shipped(order), on_hand(shop)) == ({"CUP": 5}, 0)
    assert [item.kind for item in shop.items(order)] == ["stock_check"]


@any_storage
def test_the_answer_ships_a_parcel_and_a_backorder_despite_another_hold(connect):
    shop = open_shop(connect, follow_stock=False)
    shop.fake.add_product("JUG", stock=5)
    order = shop.order({"CUP": 1, "JUG": 1})
    shop.execute(HoldOrder, order, reason="OTHER")
    shop.fake.ship(order)
    shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    shop.pipeline.receive_stock("JUG", 4)
    shop.settle()
    assert (shop.shipped(order), on_hand(shop), on_hand(shop, "JUG")) == ({"CUP": 1, "JUG": 1}, 19, 4)
    assert shop.fake.available("JUG") == 4


@only_woocommerce
def test_a_bundle_is_deducted_as_its_components_and_a_download_is_delivered(connect):
    shop = open_shop(connect)
    shop.pipeline.client.set_bundle("SET", [BundleComponent(sku="CUP", quantity=2)])
    shop.fake.add_product("SET", stock=5)
    shop.fake.add_product("EBOOK", stock=None, virtual=True)
    order = pick_up(shop, {"SET": 2, "EBOOK": 1})
    shop.settle()
    assert (shop.view(order).order.closed, on_hand(shop), shop.problems(order)) == ("delivered", 16, [])


@only_woocommerce
def test_a_counter_sale_that_was_deducted_without_follow_stock_is_not_imported_later(connect):
    shop = open_shop(connect, follow_stock=False)
    order = shop.fake.sell_at_counter({"CUP": 2})
    shop.settle()
    shop.open(shop.values, shop.options | {"follow_stock": True})
    shop.sync(since=shop.start)
    assert (shop.id(order), on_hand(shop), shop.problems()) == ("", 18, [])


@only_woocommerce
def test_a_counter_sale_reaches_the_sales_report(connect):
    shop = open_shop(connect)
    shop.fake.sell_at_counter({"CUP": 2})
    shop.settle()
    shop.work()
    assert sales(shop.runtime.storage.store(), "total") == [(1990,)]


@only_woocommerce
def test_a_deducted_counter_sale_is_not_imported_when_staff_add_an_address(connect):
    shop = open_shop(connect, follow_stock=False)
    order = shop.fake.sell_at_counter({"CUP": 2})
    shop.settle()
    shop.open(shop.values, shop.options | {"follow_stock": True})
    address = shop.fake.orders[int(shop.order({"TEA": 1}))]["billing"]
    shop.fake.orders[int(order)]["billing"] = address
    shop.advance(60)
    shop.fake.change_note(order, "Please send an invoice")
    shop.settle()
    assert (shop.id(order), on_hand(shop), shop.problems()) == ("", 18, [])


@only_woocommerce
@pytest.mark.parametrize("method", ["stripe", "cod"])
def test_completing_an_order_that_is_cancelled_here_warns_against_its_refund(connect, method):
    shop = open_shop(connect, include_unpaid=True)
    order = shop.fake.checkout({"CUP": 3}, method=method)
    shop.settle()
    placed = shop.view(order).placed
    shop.execute(CancelOrder, order)
    shop.work()
    shop.fake.set_quantity(order, "CUP", 1)
    shop.fake.ship(order)
    shop.settle()
    items = {item.key.partition("-")[0]: item for item in shop.items(order)}
    assert "its goods are cancelled here" in items["conflict"].problem
    if method == "cod":  # the completion is no evidence of cash, so nothing is owed
        assert "outside" not in items
    else:
        assert "Refund nothing for goods that were shipped in the shop" in items["outside"].action
        assert items["outside"].amount.amount == placed.lines[0].amount + placed.shipping.amount


@only_woocommerce
@pytest.mark.parametrize(("method", "pays_after_s"), [("stripe", 0), ("stripe", 3600), ("bacs", 0), ("cheque", 0)])
def test_a_pickup_that_a_plugin_completes_at_its_payment_waits_for_the_answer(connect_in_memory, method, pays_after_s):
    shop = open_shop(connect_in_memory)
    order = shop.fake.checkout({"CUP": 2}, paid=False, method=method)
    shop.fake.choose_pickup(order)
    shop.advance(pays_after_s)
    shop.fake.set_status(order, "completed")
    shop.settle()
    [item] = shop.items(order)
    assert item.action.startswith("Have the goods left?")
    assert (shop.shipped(order), on_hand(shop)) == ({}, 20)

    shop.follow_advice(order)
    shop.settle()
    assert (shop.view(order).fulfillments[1].picking, shop.problems()) == (True, [])


def tracking_numbers(shop, order):
    return [parcel.tracking for parcel in shop.view(order).fulfillments.values() if parcel.handed_over]


@any_storage
@pytest.mark.parametrize(("tracking", "recorded"), [("DHL1", "DHL1"), ("DHL1, DHL2", None)])
def test_the_answer_copies_the_tracking_number_if_it_is_valid(connect, tracking, recorded):
    shop = open_shop(connect, follow_stock=False)
    order = shop.fake.checkout({"CUP": 2})
    shop.fake.ship(order, tracking)
    shop.settle()
    confirm(shop, order)
    assert (shop.shipped(order), shop.problems(), on_hand(shop)) == ({"CUP": 2}, [], 18)
    assert [number or None for number in tracking_numbers(shop, order)] == [recorded]


@any_storage
@pytest.mark.parametrize("is_imported", [False, True], ids=["before the import", "while it is held"])
def test_the_answer_records_only_the_units_of_a_partial_shipment(connect, is_imported):
    shop = open_shop(connect)
    order = shop.fake.checkout({"CUP": 3, "TEA": 1})
    if is_imported:
        shop.sync()
        shop.execute(HoldOrder, order, reason="OTHER")
    shop.fake.ship_part(order, {"CUP": 1}, "DHL1")
    shop.fake.ship_part(order, {"TEA": 1}, "DHL2")
    shop.settle()
    assert any("records 1 x CUP, 1 x TEA as shipped" in item.action for item in shop.items(order))
    shop.execute(ConfirmGoodsLeft, order)
    assert (shop.shipped(order), tracking_numbers(shop, order)) == ({"CUP": 1, "TEA": 1}, ["DHL1", "DHL2"])

    shop.follow_advice(order)
    shop.settle()
    shop.ship(order)
    shop.settle()
    assert (shop.shipped(order), shop.problems(), on_hand(shop)) == ({"CUP": 3, "TEA": 1}, [], 17)
    assert (shop.fake.state(order), shop.fake.available("CUP")) == ("completed", 17)


@any_storage
def test_a_partial_shipment_across_a_parcel_and_a_backorder_leaves_the_rest_to_ship(connect):
    shop = open_shop(connect, follow_stock=False)
    shop.fake.add_product("JUG", stock=5)
    order = shop.order({"CUP": 2, "JUG": 2})
    shop.fake.ship_part(order, {"CUP": 1, "JUG": 1}, "DHL1")
    shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    shop.settle()
    view = shop.view(order)
    assert (shop.shipped(order), on_hand(shop)) == ({"CUP": 1, "JUG": 1}, 19)
    assert [units.quantity for parcel in view.unshipped_parcels().values() for units in parcel.units] == [1]
    assert [(each.units.sku, each.units.quantity) for each in view.order.backorders] == [("JUG", 1)]


@only_woocommerce
def test_the_connector_sends_a_later_refund_after_the_answer(connect_in_memory):
    shop = open_shop(connect_in_memory, send_refunds=True)
    order = shop.fake.checkout({"CUP": 2, "TEA": 1})
    shop.fake.ship_part(order, {"CUP": 2}, "DHL1")
    shop.settle()
    confirm(shop, order)
    shop.execute(CancelOrder, order)
    shop.settle()
    view = shop.view(order)
    assert (view.process.shop.refunded, shop.problems()) == (view.placed.lines[1].amount, [])


@only_woocommerce
@pytest.mark.parametrize(("delay_s", "has_left"), [(3, False), (60, True)], ids=["by a plugin", "by staff"])
def test_a_completion_during_the_checkout_ships_no_unprinted_pickup(connect_in_memory, delay_s, has_left):
    shop = open_shop(connect_in_memory)
    order = shop.fake.checkout({"CUP": 2})
    shop.fake.choose_pickup(order)
    shop.settle()
    shop.advance(delay_s)
    shop.fake.ship(order)
    shop.settle()
    asked = [item for item in shop.items(order) if item.action.startswith("Have the goods left?")]
    assert (bool(shop.shipped(order)), bool(asked)) == (has_left, not has_left)


def ship_part_unread(shop, ordered, shipped):
    order = shop.fake.checkout(ordered)
    shop.fake.ship_part(order, shipped, "DHL1")
    return order


@only_woocommerce
def test_goods_that_were_cancelled_before_the_answer_are_not_refunded(connect_in_memory):
    shop = open_shop(connect_in_memory, send_refunds=True)
    order = ship_part_unread(shop, {"CUP": 3, "TEA": 1}, {"CUP": 3})
    shop.settle()
    shop.execute(CancelOrder, order, lines={1: 1})
    shop.work()
    shop.execute(ConfirmGoodsLeft, order)
    shop.advance(3600)
    shop.settle()
    assert shop.view(order).process.shop.refunded == 0
    assert [item.action.split(",")[0] for item in shop.items(order)] == [
        "Refund nothing for goods that were shipped in the shop",
        "Count again",
    ]


def test_a_conflict_of_an_earlier_release_is_confirmed_only_once_the_order_is_completed(connect_in_memory, monkeypatch):
    shop = open_shop(connect_in_memory)
    order = ship_part_unread(shop, {"CUP": 3, "TEA": 1}, {"CUP": 1})
    conflict = Draft.conflict
    with monkeypatch.context() as earlier:
        earlier.setattr(Draft, "conflict", lambda *values, **named: conflict(*values, **named | {"shipment": None}))
        shop.settle()
    with pytest.raises(CommandRefused, match="no open question"):
        shop.execute(ConfirmGoodsLeft, order)

    shop.fake.ship(order)
    shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    assert (shop.shipped(order), on_hand(shop), shop.problems(order)) == ({"CUP": 3, "TEA": 1}, 17, [])


def test_a_count_between_a_shipment_and_its_read_must_be_repeated(connect_in_memory):
    shop = open_shop(connect_in_memory)
    order = ship_part_unread(shop, {"CUP": 2, "TEA": 1}, {"CUP": 2})
    shop.advance(100)
    shop.pipeline.client.execute(CountStock("north", "CUP", 18))
    shop.advance(100)
    shop.settle()
    shop.advance(100)
    shop.fake.ship(order, "DHL2")
    shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    assert (on_hand(shop), on_hand(shop, "TEA")) == (16, 19)
    assert [item.key for item in shop.items()] == ["count-north+CUP"]


@pytest.mark.parametrize("platform", ["shopify"])
def test_two_shipments_of_a_line_that_an_edit_has_split_are_both_recorded(connect_in_memory):
    shop = open_shop(connect_in_memory)
    order = shop.order({"CUP": 1, "TEA": 1})
    shop.fake.set_quantity(order, "CUP", 2)
    shop.fake.pay(order)
    shop.settle()
    for tracking in ("DHL1", "DHL2"):
        shop.fake.ship_part(order, {"CUP": 1}, tracking)
        shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    assert (shop.shipped(order), shop.unshipped(order)) == ({"CUP": 2}, {"TEA": 1})


@pytest.mark.parametrize("platform", ["shopify"])
def test_the_question_ends_when_staff_cancel_the_shipment(connect_in_memory):
    shop = open_shop(connect_in_memory)
    order = ship_part_unread(shop, {"CUP": 3}, {"CUP": 1})
    shop.settle()
    assert len(shop.items(order)) == 1
    shop.fake.cancel_fulfillment(order)
    shop.settle()
    assert (shop.problems(order), shop.view(order).order.holds, shop.unshipped(order)) == ([], {}, {"CUP": 3})


@pytest.mark.parametrize("platform", ["shopify"])
def test_a_cancelled_shipment_of_a_held_order_cannot_be_confirmed(connect_in_memory):
    shop = open_shop(connect_in_memory)
    order = ship_part_unread(shop, {"CUP": 3}, {"CUP": 1})
    shop.settle()
    shop.fake.cancel_fulfillment(order)
    shop.fake.hold(order)
    shop.settle()
    with pytest.raises(CommandRefused, match="no open question"):
        shop.execute(ConfirmGoodsLeft, order)


@pytest.mark.parametrize("platform", ["shopify"])
def test_the_answer_records_only_the_shipment_that_replaces_a_cancelled_one(connect_in_memory):
    shop = open_shop(connect_in_memory)
    order = ship_part_unread(shop, {"CUP": 3}, {"CUP": 1})
    shop.settle()
    shop.fake.cancel_fulfillment(order)
    shop.fake.ship(order, "DHL2")
    shop.settle()
    confirm(shop, order)
    assert (tracking_numbers(shop, order), shop.shipped(order)) == (["DHL2"], {"CUP": 3})


@only_woocommerce
def test_a_completed_order_still_needs_the_answer_after_its_shipment_is_removed(connect_in_memory):
    shop = open_shop(connect_in_memory)
    order = ship_part_unread(shop, {"CUP": 3}, {"CUP": 1})
    shop.fake.ship(order)
    shop.settle()
    shop.fake.fulfillments[int(order)].clear()
    shop.advance(90_000)
    shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    assert (any(tracking_numbers(shop, order)), shop.shipped(order)) == (False, {"CUP": 3})


@only_woocommerce
def test_an_unreadable_shipment_does_not_count_as_removed(connect_in_memory):
    shop = open_shop(connect_in_memory)
    order = ship_part_unread(shop, {"CUP": 3}, {"CUP": 1})
    shop.settle()
    shop.fake.fulfillments[int(order)][0]["meta_data"] = "invalid"
    shop.fake.hold(order)
    shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    assert shop.shipped(order) == {"CUP": 1}


@only_woocommerce
@pytest.mark.parametrize(
    ("shipped", "checks"), [({"CUP": 2}, 1), (None, 1), ({"CUP": 1}, 0)], ids=["shipped", "completed", "unshipped"]
)
def test_a_unit_that_is_refunded_before_the_answer_needs_a_count_if_it_has_left(connect_in_memory, shipped, checks):
    shop = open_shop(connect_in_memory)
    ordered = {"CUP": 2, "TEA": 1}
    order = ship_part_unread(shop, ordered, shipped) if shipped else complete(shop, ordered)
    shop.settle()
    shop.fake.refund(order, {"CUP": 1}, restock=False)
    shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    shop.settle()
    assert (on_hand(shop), [item.kind for item in shop.items(order)]) == (19, ["stock_check"] * checks)


def test_a_shipped_unit_that_is_refunded_before_the_first_read_is_deducted_or_counted(connect_in_memory, platform):
    shop = open_shop(connect_in_memory)
    order = ship_part_unread(shop, {"CUP": 2, "TEA": 1}, {"CUP": 2})
    shop.fake.refund(order, {"CUP": 1}, restock=False)
    shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    shop.settle()
    expected = (18, []) if platform == "shopify" else (19, ["stock_check"])
    assert (on_hand(shop), [item.kind for item in shop.items(order)]) == expected
    assert shop.unshipped(order) == {"TEA": 1}


def test_units_that_are_added_and_shipped_between_two_reads_do_not_ship_again(connect_in_memory):
    shop = open_shop(connect_in_memory)
    order = shop.fake.checkout({"CUP": 1, "TEA": 3})
    shop.settle()
    shop.fake.set_quantity(order, "TEA", 1)
    shop.fake.set_quantity(order, "CUP", 2)
    shop.fake.ship_part(order, {"CUP": 2}, "DHL1")
    shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    shop.settle()
    assert (shop.shipped(order), shop.unshipped(order), on_hand(shop)) == ({"CUP": 2}, {"TEA": 1}, 18)


@pytest.mark.parametrize("first_cup", ["shipped", "removed"])
def test_a_shipment_with_the_units_of_an_unpaid_edit_keeps_the_order_on_hold(connect_in_memory, first_cup):
    shop = open_shop(connect_in_memory)
    order = shop.fake.checkout({"CUP": 2, "TEA": 1})
    shop.settle()
    if first_cup == "shipped":
        shop.fake.ship_part(order, {"CUP": 1}, "DHL0")
    else:
        shop.fake.set_quantity(order, "CUP", 1)
    shop.settle()
    shop.fake.set_quantity(order, "CUP", 3)
    shop.fake.ship_part(order, {"CUP": 2}, "DHL1")
    shop.settle()
    with pytest.raises(CommandRefused, match="no open question"):
        shop.execute(ConfirmGoodsLeft, order)
    assert any("only for goods that must still ship" in item.action for item in shop.items(order))


def complete_with_an_unpaid_cup(shop):
    order = shop.order({"CUP": 2, "TEA": 1})
    shop.fake.set_quantity(order, "CUP", 3)
    shop.fake.ship_part(order, {"CUP": 3}, "DHL1")
    shop.settle()
    shop.fake.ship(order)
    shop.settle()
    return order


def test_staff_record_an_added_unit_as_shipped_by_following_the_advice(connect_in_memory):
    shop = open_shop(connect_in_memory)
    order = complete_with_an_unpaid_cup(shop)
    assert shop.follow_advice(order, true={Condition.DIFFERENCE_IS_PAID, Condition.PARCEL_LEFT}) == []
    shop.settle()
    assert (shop.shipped(order), shop.unshipped(order), shop.problems()) == ({"CUP": 3, "TEA": 1}, {}, [])
    assert (on_hand(shop), shop.fake.available("CUP")) == (17, 17)


@only_woocommerce
@pytest.mark.parametrize("decision", ["none", "release", "dismiss"])
def test_confirming_without_an_added_unit_leads_to_a_count(connect_in_memory, decision):
    shop = open_shop(connect_in_memory)
    order = complete_with_an_unpaid_cup(shop)
    edit, question, *_ = shop.items(order)
    assert "first accept the shop's items" in question.action
    if decision == "release":
        shop.execute(ReleaseOrder, order, name="shop-1")
    elif decision == "dismiss":
        shop.execute(DismissItem, order, item=edit.key, note="seen")
    shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    shop.settle()
    assert (shop.shipped(order), shop.unshipped(order)) == ({"CUP": 2, "TEA": 1}, {})
    [request] = requests_to_count(shop, order)
    assert request.startswith("The shop's order also has 1 x CUP; if those goods have left, count their stock")

    shop.pipeline.client.execute(CountStock("north", "CUP", 17))
    shop.settle()
    assert (on_hand(shop), shop.fake.available("CUP")) == (17, 17)


def requests_to_count(shop, order):
    return [item.problem for item in shop.items(order) if item.kind == "stock_check" or "count" in item.problem]


@only_woocommerce
def test_an_earlier_cancellation_does_not_hide_an_added_unit(connect_in_memory):
    shop = open_shop(connect_in_memory)
    order = shop.order({"CUP": 3, "TEA": 2})
    shop.fake.set_quantity(order, "CUP", 2)
    shop.settle()
    shop.advance(600)
    shop.fake.set_quantity(order, "CUP", 3)
    shop.fake.refund(order, {"TEA": 1})  # so the payment is in doubt, and the edit does not stay pending
    shop.fake.ship_part(order, {"CUP": 3}, "DHL1")
    shop.settle()
    shop.fake.ship(order)
    shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    shop.settle()
    [request] = requests_to_count(shop, order)
    assert (shop.shipped(order)["CUP"], "1 x CUP" in request) == (2, True)


@pytest.mark.parametrize("sku", ["CUP", "SET"])
@pytest.mark.parametrize("is_cancelled_first", [True, False])
def test_a_cancelled_unit_that_the_completed_order_still_has_leads_to_one_count(connect, sku, is_cancelled_first):
    shop = open_shop(connect)
    shop.pipeline.client.set_bundle("SET", [BundleComponent(sku="CUP", quantity=1)])
    shop.fake.add_product("SET", stock=5)
    order = shop.fake.checkout({sku: 3})
    shop.sync()
    shop.execute(HoldOrder, order)
    steps = [lambda: shop.execute(CancelOrder, order, lines={1: 1}), lambda: shop.fake.ship(order)]
    for step in steps if is_cancelled_first else reversed(steps):
        step()
        shop.settle()
        shop.advance(600)
    shop.execute(ConfirmGoodsLeft, order)
    shop.settle()
    [request] = requests_to_count(shop, order)
    assert on_hand(shop) == 18
    assert f"1 x {sku if is_cancelled_first else 'CUP'}" in request


def test_a_request_to_count_does_not_hold_a_download(connect_in_memory):
    shop = open_shop(connect_in_memory)
    shop.fake.add_product("EBOOK", stock=None, virtual=True)
    order = shop.fake.checkout({"CUP": 3, "EBOOK": 1})
    shop.sync()
    shop.execute(HoldOrder, order)
    own_holds = set(shop.view(order).order.holds)
    shop.execute(CancelOrder, order, lines={1: 1})
    shop.settle()
    shop.advance(600)
    shop.fake.ship(order)
    shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    assert (len(requests_to_count(shop, order)), set(shop.view(order).order.holds)) == (1, own_holds)


@only_woocommerce
def test_an_added_unit_that_is_shipped_and_then_refunded_leads_to_a_count(connect_in_memory):
    shop = open_shop(connect_in_memory)
    order = complete_with_an_unpaid_cup(shop)
    shop.fake.refund(order, {"CUP": 1}, restock=False)
    shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    shop.settle()
    assert any("CUP" in item.problem and "count their stock" in item.action for item in shop.items(order))


@only_woocommerce
@pytest.mark.parametrize("ending", ["remove", "complete"])
def test_the_units_of_a_released_edit_are_listed_until_staff_end_them_in_the_shop(connect_in_memory, ending):
    shop = open_shop(connect_in_memory)
    order = shop.order({"CUP": 2})
    shop.fake.set_quantity(order, "CUP", 3)
    shop.settle()
    shop.execute(ReleaseOrder, order, name="shop-1")
    shop.settle()
    shop.ship(order)
    shop.settle()
    [item] = shop.items(order)
    assert "still expects 1 x CUP" in item.problem
    assert "count their stock" in item.action

    if ending == "remove":
        shop.fake.set_quantity(order, "CUP", 2)
    else:
        shop.fake.ship(order)
    shop.settle()
    assert (shop.fake.state(order), shop.problems(), on_hand(shop)) == ("completed", [], 18)


@only_woocommerce
def test_a_unit_that_is_added_after_shipping_leads_to_a_count(connect_in_memory):
    shop = open_shop(connect_in_memory)
    order = shop.order({"CUP": 2})
    shop.ship(order)
    shop.fake.set_quantity(order, "CUP", 3)
    shop.settle()
    assert any("differ from those recorded here, count their stock" in item.action for item in shop.items(order))


@only_woocommerce
def test_a_shipment_that_names_a_download_can_be_confirmed(connect_in_memory):
    shop = open_shop(connect_in_memory)
    shop.fake.add_product("EBOOK", stock=None, virtual=True)
    order = ship_part_unread(shop, {"CUP": 2, "TEA": 1, "EBOOK": 1}, {"CUP": 2, "EBOOK": 1})
    shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    assert shop.shipped(order)["CUP"] == 2


@only_woocommerce
def test_a_connector_without_the_recorded_warehouse_rule_chooses_no_warehouse(connect):
    shop = open_shop(connect)
    shop.runtime.storage.store().record_shop_code({"warehouse_rule": "shop:rank"})
    order = complete(shop, {"CUP": 2})
    assert (shop.shipped(order), on_hand(shop)) == ({}, 20)
    with pytest.raises(CommandRefused, match="warehouse_rule"):
        shop.runtime.handler().execute(ConfirmGoodsLeft(shop.view(order).order_id), actor="staff")
