"""With `follow_stock`, the connector books what staff do to the stock in the shop, and nothing else."""

import pytest

from orderwright import commands as c
from orderwright.application.connectors.shops.stock_follower import StockFollower
from orderwright.domain.process.core.attention_item import ActionName
from orderwright.entrypoints.web.dashboard.action_buttons import Button, buttons
from orderwright.models import BundleComponent
from tests.kit.fixtures.shops import any_storage
from tests.kit.shop.connected import STAFF
from tests.kit.shop.stock_history import is_stock_write, levels

woocommerce = pytest.mark.parametrize("platform", ["woocommerce"])
FOLLOW = {"settings": STAFF, "follow_stock": True, "publish_stock": True}


@pytest.fixture
def shop(connect_in_memory):
    return connect_in_memory(**FOLLOW)


def follow(shop):
    """Make the passes that confirm a figure, also on a platform whose listing lags."""
    entries = shop.sync()
    shop.advance(301)
    entries += shop.sync()
    shop.work()
    return entries


def add(shop, sku, change):
    shop.fake.type_stock(sku, shop.fake.stock_figure(sku) + change)


def on_hand(shop, sku):
    return levels(shop, sku).on_hand


def doubts(shop):
    return [row.problem for row in shop.connector.store.stock_rows("main").values() if row.problem]


def parcels(shop, order):
    return [{units.sku: units.quantity for units in part.units} for part in shop.view(order).order.assignments]


def execute(shop, command):
    return shop.runtime.handler().execute(command, actor="staff")


def warehouse(shop):
    return shop.runtime.settings.warehouses[0].id


# Typed stock


@pytest.mark.parametrize("change", [20, -2])
def test_a_typed_change_is_booked_once_beside_open_orders(shop, change):
    shop.order({"CUP": 3})
    shop.fake.checkout({"CUP": 1}, paid=False)
    add(shop, "CUP", change)
    follow(shop)
    follow(shop)
    assert on_hand(shop, "CUP") == 20 + change
    assert shop.fake.available("CUP") == 16 + change
    assert doubts(shop) == []


@pytest.mark.parametrize("sale_at", [1, 2, 4, 5])
def test_a_typed_delivery_that_sells_during_a_pass_does_not_split_the_order(shop, sale_at):
    def sell(_request):
        if shop.fake.request_count == last_request + sale_at:
            orders.append(shop.fake.checkout({"CUP": 3}))
        return ""

    execute(shop, c.AdjustStock(warehouse(shop), "CUP", -19, reason="broken"))
    shop.sync()
    add(shop, "CUP", 20)
    orders = []
    last_request = shop.fake.request_count
    shop.fake.fault = sell
    for _ in range(4):
        for _ in shop.passing():
            shop.work()
        shop.work()
        shop.advance(200)
    assert parcels(shop, *orders) == [{"CUP": 3}]
    assert (on_hand(shop, "CUP"), shop.fake.available("CUP"), doubts(shop)) == (21, 18, [])


def test_without_the_setting_the_shops_figure_is_overwritten_and_no_product_is_taken(connect_in_memory):
    shop = connect_in_memory(settings=STAFF, publish_stock=True)
    shop.fake.add_product("SCARF", stock=5)
    add(shop, "CUP", 5)
    follow(shop)
    assert (on_hand(shop, "CUP"), shop.fake.available("CUP"), on_hand(shop, "SCARF")) == (20, 20, 0)


def test_a_sale_at_any_point_of_a_pass_is_not_taken_for_an_edit(shop):
    fake = shop.fake
    sold = 0
    for request_number in range(1, 14):
        sale_at = fake.request_count + request_number

        def sell(request, sale_at=sale_at):
            nonlocal sold
            if fake.request_count == sale_at and not is_stock_write(request):
                fake.sell_at_counter({"CUP": 1})
                sold += 1
            return ""

        add(shop, "TEA", 1)  # so that the pass also confirms a figure
        shop.advance(5)
        fake.fault = sell
        follow(shop)
        fake.fault = lambda _request: ""
        follow(shop)
        assert on_hand(shop, "CUP") == fake.available("CUP") == 20 - sold
    assert sold > 5
    assert doubts(shop) == []


@woocommerce
def test_a_sale_that_our_write_has_undone_is_listed_and_taken_off_sale(shop):
    def sell(request):
        if is_stock_write(request):
            shop.fake.fault = lambda _request: ""
            shop.fake.checkout({"CUP": 2})
        return ""

    shop.pipeline.receive_stock("CUP", 5)
    shop.fake.fault = sell
    follow(shop)
    assert (on_hand(shop, "CUP"), shop.fake.available("CUP")) == (25, 23)
    assert "may have missed an order's change" in doubts(shop)[0]


@pytest.mark.parametrize("fault", ["drop_reply", "drop_request", "delay"])
def test_a_write_without_a_reply_is_not_taken_for_an_edit(shop, fault):
    shop.pipeline.receive_stock("CUP", 5)
    shop.fake.fault = lambda request: fault if is_stock_write(request) else ""
    shop.sync()
    shop.fake.fault = lambda _request: ""
    shop.sync()
    shop.fake.finish_delayed()
    follow(shop)
    assert (on_hand(shop, "CUP"), shop.fake.available("CUP"), doubts(shop)) == (25, 25, [])


@pytest.mark.parametrize("is_booked", [False, True])
def test_a_crash_neither_loses_nor_repeats_a_typed_change(shop, monkeypatch, is_booked):
    save = StockFollower._save

    def crash(follower, current):
        has_intent = bool(current.rows["CUP"].unbooked)
        if has_intent:
            save(follower, current)
        if (on_hand(shop, "CUP") == 27) if is_booked else has_intent:
            raise KeyboardInterrupt
        save(follower, current)

    add(shop, "CUP", 7)
    with monkeypatch.context() as patch:
        patch.setattr(StockFollower, "_save", crash)
        with pytest.raises(KeyboardInterrupt):
            follow(shop)
    add(shop, "CUP", 1)
    follow(shop)
    assert (on_hand(shop, "CUP"), shop.fake.available("CUP"), doubts(shop)) == (28, 28, [])


def test_the_restock_of_an_order_from_before_the_connection_is_not_booked_as_an_edit(connect_in_memory):
    shop = connect_in_memory(**FOLLOW, start=False)
    old = shop.fake.checkout({"CUP": 2})
    shop.fake.ship(old)
    shop.fake.type_stock("CUP", 20)
    shop.advance(3 * 86400)
    shop.sync(since=shop.fake.now)
    shop.advance(60)
    shop.fake.refund(old, {"CUP": 1})
    assert not [entry for entry in follow(shop) if "typed" in entry.detail]
    assert doubts(shop) == []


@pytest.mark.parametrize(
    ("prepare", "change", "reason"),
    [
        (lambda shop: shop.pipeline.receive_stock("CUP", 6), 6, "may have been recorded here too"),
        (lambda _shop: None, 400638, "unusually large"),
        (lambda _shop: None, -21, "unusually large"),
        (
            lambda shop: execute(
                shop, c.ExpectStock(warehouse(shop), "CUP", 6, delivery="PO-1", date=shop.fake.now.date())
            ),
            6,
            "may be the expected delivery",
        ),
    ],
)
def test_a_doubtful_change_is_listed_and_the_shop_offers_the_lower_quantity(shop, prepare, change, reason):
    prepare(shop)
    before = on_hand(shop, "CUP")
    add(shop, "CUP", change)
    follow(shop)
    assert on_hand(shop, "CUP") == before
    assert shop.fake.available("CUP") == min(before, 20 + change)
    assert reason in doubts(shop)[0]


def test_after_a_restore_a_difference_is_listed_until_the_product_is_counted(connect):
    shop = connect(**FOLLOW)
    backup = shop.back_up()
    execute(shop, c.AdjustStock(warehouse(shop), "CUP", -3, reason="broken"))
    shop.order({"TEA": 2})
    follow(shop)
    shop.restore(backup)
    follow(shop)
    [item] = shop.items()
    assert item.problem.startswith("The shop main has 3 x CUP less than expected")
    assert [(action.name, action.sku) for action in item.actions] == [(ActionName.COUNT_STOCK, "CUP")]
    assert (on_hand(shop, "CUP"), shop.fake.available("CUP")) == (20, 17)
    execute(shop, c.CountStock(item.actions[0].warehouse, "CUP", 18))
    assert shop.items() == []
    follow(shop)
    assert (shop.fake.available("CUP"), shop.fake.available("TEA")) == (18, 18)


@woocommerce
@any_storage
def test_the_units_that_a_restore_of_the_shop_puts_back_are_not_booked(connect):
    shop = connect(**FOLLOW)
    shop.order({"TEA": 1})
    lost = shop.order({"CUP": 3})
    follow(shop)
    del shop.fake.orders[int(lost)]
    shop.fake.type_stock("CUP", 20)
    follow(shop)
    assert (on_hand(shop, "CUP"), shop.fake.available("CUP")) == (20, 17)
    assert "may have been restored" in doubts(shop)[0]


def test_a_figure_that_is_typed_into_a_bundle_asks_for_a_count_of_a_component(connect):
    shop = connect(**FOLLOW)
    shop.pipeline.client.set_bundle("SET", [BundleComponent(sku="CUP", quantity=2)])
    shop.fake.add_product("SET", stock=10)
    follow(shop)
    add(shop, "SET", 3)
    follow(shop)
    [item] = shop.items()
    assert "3 x SET more" in item.problem
    assert item.actions[0].sku == "CUP"


# New products


def test_a_new_product_brings_its_quantity_before_its_first_order_can_split(shop):
    shop.fake.add_product("SCARF", stock=20)
    order = shop.fake.checkout({"CUP": 1, "SCARF": 2})
    shop.fake.checkout({"SCARF": 3}, paid=False)
    for _ in shop.passing(stock=False):
        shop.work()
    assert parcels(shop, order) == [{"CUP": 1, "SCARF": 2}]
    assert (on_hand(shop, "SCARF"), shop.fake.available("SCARF")) == (20, 15)


def test_a_new_product_keeps_the_stock_that_is_already_recorded(shop):
    for sku, typed in {"JUG": 0, "POT": 8, "PAN": 5}.items():
        shop.pipeline.receive_stock(sku, 8)
        shop.fake.add_product(sku, stock=typed)
    follow(shop)
    assert [on_hand(shop, sku) for sku in ("JUG", "POT", "PAN")] == [8, 8, 8]
    assert [shop.fake.available(sku) for sku in ("JUG", "POT", "PAN")] == [8, 8, 5]
    [doubt] = doubts(shop)
    assert "3 x PAN less" in doubt


def test_an_order_of_a_sold_out_product_is_imported_in_the_same_pass(shop):
    execute(shop, c.AdjustStock(warehouse(shop), "CUP", -20, reason="broken"))
    assert shop.view(shop.order({"CUP": 1})).order.backorders


def test_the_item_for_a_sku_that_the_connector_does_not_take_offers_receive(connect):
    shop = connect(settings=STAFF)
    shop.fake.add_product("SCARF", stock=5)
    [item] = shop.items(shop.order({"SCARF": 1}))
    assert Button("receive_form", "Receive", {"warehouse": None, "sku": "SCARF"}) in buttons(item.actions)


def test_a_product_has_the_shops_name_before_any_order_names_it(connect):
    shop = connect(**FOLLOW)
    shop.work()
    products = shop.runtime.queries.products
    assert products.catalog_names(["CUP"])["CUP"] in {"CUP & more", "Product CUP"}
    assert products.search(products.names(["CUP"])["CUP"], 5) == ["CUP"]


def test_with_several_warehouses_a_setting_says_where_the_shops_stock_is(connect):
    settings = STAFF | {"warehouses": [{"id": "A"}, {"id": "B"}]}
    shop = connect(**FOLLOW | {"settings": settings})
    shop.fake.add_product("SCARF", stock=4)
    [problem] = [entry.detail for entry in shop.sync() if entry.action == "problem"]
    assert "set counter_warehouse" in problem
    shop.open(shop.values, shop.options | {"counter_warehouse": "B"})
    assert ("SCARF", "first stock", "4 on hand at B") in shop.sync()


# Products that the shop does not count


def test_an_uncounted_product_ships_in_the_same_parcel_and_can_be_edited_cancelled_and_sold(shop):
    shop.fake.add_product("CARD", price=499, stock=None)
    order = shop.order({"CUP": 2, "CARD": 3})
    cancelled = shop.order({"CARD": 50})
    edited = shop.order({"CUP": 1, "TEA": 1})
    shop.fake.refund(cancelled, {"CARD": 49})
    shop.fake.set_quantity(edited, "TEA", 0)
    shop.fake.set_quantity(edited, "CARD", 1)
    shop.advance(5)
    shop.fake.sell_at_counter({"CARD": 99})
    shop.settle()
    assert parcels(shop, order) == [{"CUP": 2, "CARD": 3}]
    assert parcels(shop, edited) == [{"CUP": 1, "CARD": 1}]
    shop.ship(order, tracking="T1")
    shop.settle()
    assert shop.fake.state(order) == "completed"
    assert shop.problems() == []


def test_a_return_of_an_uncounted_product_can_be_restocked_and_leaves_it_uncounted(shop):
    shop.fake.add_product("CARD", stock=None)
    order = shop.order({"CARD": 2})
    shop.ship(order, tracking="T1")
    shop.settle()
    shop.execute(c.CreateReturn, order, lines={1: 1})
    shop.execute(c.ReceiveReturn, order, number=1, restock=True, resolution="none")
    follow(shop)
    assert parcels(shop, shop.order({"CARD": 5})) == [{"CARD": 5}]
    assert (shop.fake.stock_figure("CARD"), doubts(shop)) == (None, [])


def test_a_bundle_with_an_uncounted_component_is_limited_by_the_others(connect):
    shop = connect(**FOLLOW)
    parts = [
        BundleComponent(sku="CUP", quantity=2, price_weight=1),
        BundleComponent(sku="CARD", quantity=1, price_weight=1),
    ]
    shop.pipeline.client.set_bundle("SET", parts)
    shop.fake.add_product("CARD", stock=None)
    shop.fake.add_product("SET", stock=10)
    order = shop.order({"SET": 3})
    follow(shop)
    assert parcels(shop, order) == [{"CUP": 6, "CARD": 3}]
    assert (shop.fake.available("SET"), shop.fake.available("CUP"), shop.problems()) == (7, 14, [])


def test_switching_the_count_off_releases_the_waiting_orders(shop):
    order = shop.fake.checkout({"CUP": 5})
    execute(shop, c.AdjustStock(warehouse(shop), "CUP", -20, reason="broken"))
    follow(shop)
    assert parcels(shop, order) == []
    shop.fake.type_stock("CUP", None)
    follow(shop)
    assert parcels(shop, order) == [{"CUP": 5}]


def test_switching_the_count_on_takes_the_figure_as_the_shelf_with_the_unshipped_units(shop):
    shop.fake.add_product("CARD", stock=None)
    shop.order({"CARD": 3})
    shop.advance(5)
    sale = shop.fake.sell_at_counter({"CARD": 1})
    follow(shop)
    shop.fake.type_stock("CARD", 10)
    follow(shop)
    shop.connector.store.wake("main", sale)
    follow(shop)
    assert (on_hand(shop, "CARD"), shop.fake.available("CARD"), doubts(shop)) == (10, 7, [])


def test_switching_the_count_off_and_on_again_adds_only_the_orders_since_then(shop):
    shop.order({"CUP": 3})
    shop.fake.type_stock("CUP", None)
    follow(shop)
    shop.fake.type_stock("CUP", 20)
    shop.order({"CUP": 2})
    follow(shop)
    assert (on_hand(shop, "CUP"), shop.fake.available("CUP"), doubts(shop)) == (20, 15, [])


def test_a_product_that_staff_count_only_here_stays_tracked(shop):
    shop.fake.add_product("CARD", stock=None)
    follow(shop)
    execute(shop, c.CountStock(warehouse(shop), "CARD", 2))
    follow(shop)
    assert parcels(shop, shop.order({"CARD": 3})) == [{"CARD": 2}]


def test_an_uncounted_product_that_is_missing_from_the_shelf_holds_the_order(shop):
    shop.fake.add_product("CARD", stock=None)
    order = shop.order({"CUP": 1, "CARD": 1})
    shop.execute(c.ReportShortPick, order, lines={2: 1})
    shop.work()
    assert parcels(shop, order) == [{"CUP": 1}]
    assert shop.view(order).order.holds


@woocommerce
def test_a_typed_delivery_is_booked_before_the_counter_sale_that_needs_it(shop):
    execute(shop, c.AdjustStock(warehouse(shop), "CUP", -20, reason="broken"))
    follow(shop)
    add(shop, "CUP", 9)
    shop.advance(2)
    shop.fake.sell_at_counter({"CUP": 2, "TEA": 1})
    shop.advance(2)
    follow(shop)
    assert [(on_hand(shop, sku), shop.fake.available(sku)) for sku in ("CUP", "TEA")] == [(7, 7), (19, 19)]
    assert shop.items() == []
