"""Test Shopify's holds, payments, locations and delivery methods against the fake Shopify."""

import pytest

from orderwright.application.connectors.imports.order_conversion import ImportOptions
from orderwright.application.connectors.shops.conversion import conversion_warnings
from orderwright.commands import CancelOrder, CollectPayment, ReleaseOrder
from orderwright.domain.order import Service
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.core.attention_item import Kind
from orderwright.entrypoints.bootstrap import shops
from tests.kit.fixtures.shops import any_storage
from tests.kit.reports import movements
from tests.kit.servers.shopify.store import PRINTER, STORE, WAREHOUSE
from tests.kit.shop.connected import STAFF


@pytest.fixture
def platform():
    return "shopify"


def add_poster(fake, *, is_visible):
    """Add a product that a print-on-demand service ships."""
    fake.add_product("POSTER", price=2000, stock=None)
    fake.variants["POSTER"].location = PRINTER
    if not is_visible:
        fake.scopes.remove("read_third_party_fulfillment_orders")


@pytest.mark.parametrize("modifies_order", [False, True])
@any_storage
def test_the_next_poll_follows_a_hold_and_its_release(connect, modifies_order):
    shop = connect(settings=STAFF)
    shop.fake.hold_modifies_order = modifies_order
    order = shop.order()
    for held in (True, False):
        shop.advance(60)
        shop.sync()
        shop.advance(60)
        shop.fake.hold(order, held=held)
        shop.sync()
        assert bool(shop.view(order).order.holds) == held

    shop.advance(60)
    shop.sync()
    requests = shop.fake.request_count
    shop.sync()
    assert shop.fake.request_count - requests == 2, "an unchanged order is listed twice, and not read again"


@any_storage
def test_the_webhook_of_a_fulfillment_order_holds_its_order_without_a_poll(connect):
    shop = connect(settings=STAFF)
    order = shop.order()
    shop.fake.hold(order)
    _, body = shop.fake.webhooks[-1]
    event = dict(shops.webhook_sources(shop.runtime))["main"].parse(body)
    shop.connector.store.wake("main", event.about)
    shop.sync(poll=False)
    assert list(shop.view(order).order.holds) == ["shop-status"]
    assert not shop.connector.store.has_unread("main")


@any_storage
def test_a_risky_order_waits_for_its_assessment_and_then_for_an_operator(connect):
    shop = connect(settings=STAFF)
    order = shop.fake.checkout_authorized({"CUP": 1})
    shop.fake.orders[order].risk = "PENDING"
    shop.settle()
    assert not shop.id(order)

    shop.fake.flag_risk(order)
    shop.settle()
    [hold] = shop.view(order).order.holds
    assert "risk of fraud" in shop.problems(order)[0]
    shop.execute(ReleaseOrder, order, name=hold)
    shop.settle()
    assert shop.problems(order) == []


@any_storage
def test_a_dispute_holds_the_unshipped_goods(connect):
    shop = connect(settings=STAFF)
    order = shop.order()
    shop.fake.dispute(order)
    shop.settle()
    assert shop.view(order).order.holds
    assert "disputed" in shop.problems(order)[0]


@any_storage
def test_a_shipped_order_is_listed_until_its_payment_is_captured(connect):
    shop = connect(settings=STAFF)
    order = shop.fake.checkout_authorized({"CUP": 1})
    shop.settle()
    shop.ship(order)
    shop.settle()
    assert "captured" in shop.problems(order)[0]
    shop.fake.expire_authorization(order)
    shop.settle()
    assert "EUR 14.85" in shop.problems(order)[0]
    shop.fake.pay(order)
    shop.settle()
    assert shop.problems(order) == []


@pytest.mark.parametrize("succeeds", [True, pytest.param(False, marks=pytest.mark.night)])
@any_storage
def test_a_pending_refund_is_named_and_read_again(connect, succeeds):
    shop = connect(settings=STAFF)
    order = shop.order()
    shop.fake.refund_pending(order, {"TEA": 1})
    shop.settle()
    assert shop.unshipped(order) == {"CUP": 2}
    assert all("pending" in problem for problem in shop.problems(order))

    shop.advance(60)
    shop.sync()
    shop.fake.finish_refunds(order, succeed=succeeds)
    shop.advance(3600)
    shop.settle()
    owed = [problem for problem in shop.problems(order) if problem.startswith("EUR 4.99 is owed")]
    assert len(owed) == len(shop.problems(order)) == (0 if succeeds else 1)


@pytest.mark.parametrize("is_included", [pytest.param(False, marks=pytest.mark.night), True])
@any_storage
def test_a_setting_includes_test_orders(connect, is_included):
    shop = connect(**({"include_test_orders": True} if is_included else {}))
    order = shop.fake.checkout({"CUP": 1})
    shop.fake.orders[order].test = True
    shop.settle()
    assert (shop.fake.state(order) == "completed") == is_included
    assert any(finding.check == "test orders" for finding in shop.connector.calls.api.check()) == is_included


@pytest.mark.parametrize("is_visible", [False, pytest.param(True, marks=pytest.mark.night)])
@any_storage
def test_our_part_ships_if_a_fulfillment_service_has_the_rest(connect, is_visible):
    shop = connect(settings=STAFF, publish_stock=True)
    add_poster(shop.fake, is_visible=is_visible)
    order = shop.order({"CUP": 2, "POSTER": 1})
    shop.advance(301)
    shop.settle()
    tracking = shop.ship(order)
    shop.settle()
    assert shop.fake.reports(order) == [(tracking, {"CUP": 2})]
    assert shop.problems() == []

    shop.fake.ship(order, "PRINTED")
    shop.settle()
    assert shop.fake.state(order) == "completed"
    assert shop.fake.available("CUP") == 18
    assert shop.problems() == []


@pytest.mark.night
def test_a_parcel_of_the_fulfillment_service_and_a_refund_of_our_part_are_no_conflict(connect):
    shop = connect(settings=STAFF)
    fake = shop.fake
    add_poster(fake, is_visible=False)
    order = fake.checkout({"CUP": 2, "POSTER": 1})
    stored = fake.orders[order]
    fake.fulfill(stored, [(stored.parts[1], stored.lines["POSTER"], 1)], {"number": "PRINTED"})
    shop.settle()
    assert shop.unshipped(order) == {"CUP": 2}
    fake.refund(order, {"CUP": 2})
    shop.settle()
    assert shop.unshipped(order) == {}
    assert [item.kind for item in shop.items()] == [Kind.MONEY_OWED]  # an operator decides about the shipping fee


@any_storage
def test_a_line_that_moves_to_another_location_holds_the_order_until_it_is_cancelled_here(connect):
    shop = connect(settings=STAFF)
    order = shop.order()
    shop.fake.move(order, "TEA", STORE)
    shop.settle()
    assert list(shop.view(order).order.holds) == ["shop-status"]
    assert shop.unshipped(order) == {"CUP": 2, "TEA": 1}

    shop.execute(CancelOrder, order, lines={2: 1})
    shop.settle()
    tracking = shop.ship(order)
    shop.settle()
    assert shop.fake.reports(order) == [(tracking, {"CUP": 2})]


@pytest.mark.night
def test_a_line_that_moves_here_after_the_import_is_listed(connect):
    shop = connect(settings=STAFF)
    order = shop.fake.checkout({"CUP": 2, "TEA": 1})
    shop.fake.move(order, "TEA", STORE)
    shop.settle()
    assert shop.unshipped(order) == {"CUP": 2}
    shop.fake.move(order, "TEA", WAREHOUSE)
    shop.settle()
    assert "now expects TEA to ship from here" in shop.problems(order)[0]


@pytest.mark.parametrize("is_automatic", [False, pytest.param(True, marks=pytest.mark.night)])
@any_storage
def test_virtual_lines_are_fulfilled_with_the_last_parcel(connect, is_automatic):
    shop = connect(settings=STAFF)
    fake = shop.fake
    fake.fulfills_virtual_lines = is_automatic
    fake.captures_when_fulfilled = True
    fake.add_product("WRAP", price=300, stock=None, virtual=True)
    order = fake.checkout_authorized({"CUP": 2, "WRAP": 1})
    shop.settle()
    shop.ship(order, lines={1: 1})
    shop.settle()
    assert fake.orders[order].unshipped.total() == (1 if is_automatic else 2)
    shop.ship(order)
    shop.settle()
    assert fake.orders[order].financial_status == "PAID"
    assert fake.shipping_emails(order) == 2
    assert shop.problems() == []


@pytest.mark.night
def test_a_gift_card_is_left_to_the_shops_staff(connect):
    shop = connect()
    shop.fake.add_product("CARD", stock=None, virtual=True)
    shop.fake.variants["CARD"].is_gift_card = True
    order = shop.order({"CUP": 1, "CARD": 1})
    shop.settle()
    assert [line.sku for line in shop.fake.orders[order].unshipped] == ["CARD"]


@any_storage
def test_the_delivery_method_decides_between_pickup_and_shipping(connect):
    shop = connect(settings=STAFF)
    cases = [
        ("PICK_UP", "Workshop", Service.PICK_UP),  # with an address and a price
        ("SHIPPING", "Local pickup", Service.PICK_UP),  # a shipping rate that staff use for pickups
        ("PICKUP_POINT", "Pickup", Service.STANDARD),
        ("LOCAL", "Bicycle courier", Service.STANDARD),
    ]
    orders = [shop.fake.checkout({"CUP": 1}) for _ in cases]
    for order, (method, title, _) in zip(orders, cases, strict=True):
        shop.fake.orders[order].parts[0].method = method
        shop.fake.orders[order].shipping_title = title
    shop.sync()
    assert [shop.view(order).placed.service for order in orders] == [service for *_, service in cases]
    [warning] = conversion_warnings(shop.connector.calls.api.read(orders)[orders[-1]], ImportOptions())
    assert "'Bicycle courier' is a local delivery" in warning


@any_storage
def test_a_refund_of_one_unit_and_a_further_amount_holds_the_other_units(connect):
    shop = connect(settings=STAFF)
    order = shop.order()
    shop.fake.refund(order, {"TEA": 1}, amount=995)
    shop.settle()
    assert shop.unshipped(order) == {"CUP": 2}
    assert shop.view(order).order.holds


def test_a_restock_of_a_shipped_unit_opens_a_return_and_changes_no_stock(connect):
    shop = connect(publish_stock=True)
    order = shop.order()
    shop.settle()
    shop.advance(600)
    shop.fake.refund(order, {"CUP": 1, "TEA": 1})
    shop.settle()
    assert "return" in shop.problems(order)[0].lower()
    assert shop.sql("SELECT type FROM events WHERE type IN ('StockAdjusted', 'ReturnRequested')") == [
        ("ReturnRequested",)
    ]


@pytest.mark.parametrize("is_recorded_here", [False, True])
def test_an_order_with_payment_due_later_ships_and_its_payment_counts_once(connect_in_memory, is_recorded_here):
    shop = connect_in_memory(settings=STAFF, pay_later_methods=["Payment due later"])
    order = shop.fake.checkout({"CUP": 1}, paid=False, method="due_later")
    total = shop.fake.orders[order].total
    shop.settle()
    shop.ship(order, tracking="1Z999")
    shop.settle()
    assert balance(shop.view(order)).awaited == total
    assert movements(shop.memory.store, "net") == []

    if is_recorded_here:
        shop.execute(CollectPayment, order, how="elsewhere", amount=total)
    shop.advance(60)
    shop.fake.pay(order)
    shop.settle()
    assert balance(shop.view(order)).awaited == 0
    assert movements(shop.memory.store, "net") == [(total,)]
    assert shop.items() == []
