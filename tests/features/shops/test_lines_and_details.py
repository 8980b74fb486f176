"""Test a connected shop's variants, downloads, shipping methods, notes, addresses and warnings."""

import json
import tomllib
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from orderwright.application.back_office.orders.edit_order import EditOrder
from orderwright.application.back_office.shipping.commands import MarkReadyForPickup
from orderwright.application.connectors.imports import woocommerce
from orderwright.application.connectors.shops.check import check_shop
from orderwright.application.connectors.shops.product_skus import ProductSkus
from orderwright.commands import ReleaseOrder, ShipParcel
from orderwright.domain.order.editing import NewLine, Swap
from orderwright.domain.process import CommentAdded
from orderwright.entrypoints.bootstrap import shops
from orderwright.imports import from_woocommerce
from tests.kit.docs.page import Page
from tests.kit.fixtures.shops import any_storage
from tests.kit.servers.woocommerce import COMPLETED_EMAIL, COMPLETED_SUBJECT
from tests.kit.shop.connected import STAFF

only_woocommerce = pytest.mark.parametrize("platform", ["woocommerce"])
M, L, XL = SIZES = "SHIRT-M", "SHIRT-L", "SHIRT-XL"


def clothing_shop(connect, **options):
    shop = connect(settings=STAFF, publish_stock=True, **options)
    for sku in SIZES:
        shop.fake.add_variant(sku, price=2199 if sku == XL else 1999, stock=20)
        shop.pipeline.receive_stock(sku, 20)
    return shop


def person(shop, order):
    return shop.runtime.storage.key_store().decrypt_person(shop.view(order).placed.person)


def comments(shop, order):
    events = shop.runtime.storage.store().read(dict.fromkeys(shop.view(order).versions, 0))
    keys = shop.runtime.storage.key_store()
    return [keys.decrypt_note(each.event.note) for each in events if isinstance(each.event, CommentAdded)]


def swap(shop, order, line, sku, **options):
    shop.execute(EditOrder, order, swap=[Swap(line=line, sku=sku, **options)])
    shop.settle()


def assert_reported(shop, expected):
    """Ship each order. The shop then has its tracking number and units, and offers what is left."""
    shop.settle()
    tracking = {order: shop.ship(order) for order in expected}
    shop.settle()
    for order, units in expected.items():
        assert (shop.shipped(order), shop.fake.reports(order)) == (units, [(tracking[order], units)])
        assert shop.fake.state(order) == "completed"
    assert [item.problem for item in shop.items() if item.kind == "shop_change"] == []
    for sku in SIZES:
        assert shop.fake.available(sku) == 20 - sum(units.get(sku, 0) for units in expected.values())


@any_storage
def test_a_size_change_on_either_side_or_both_is_reported(connect):
    shop = clothing_shop(connect)
    in_shop, swapped, replaced, partly, beside = [shop.order({M: 2}) for _ in range(4)] + [shop.order({M: 1, L: 1})]
    assert person(shop, in_shop).line_texts == ()
    shop.execute(EditOrder, replaced, remove={1: 2}, add=[NewLine(sku=L, quantity=2, amount=3998)])
    shop.execute(EditOrder, partly, swap=[Swap(line=1, sku=L, quantity=1)])
    shop.execute(EditOrder, beside, swap=[Swap(line=1, sku=L)])
    swap(shop, swapped, 1, L)
    for order in (in_shop, swapped, replaced, beside):
        shop.fake.change_variant(order, M, L)
    shop.fake.set_quantity(partly, M, 1)
    shop.fake.set_quantity(partly, L, 1)
    shop.settle()
    assert shop.problems() == []
    assert [len(shop.view(order).order.edits) for order in (in_shop, swapped, replaced, partly, beside)] == [1] * 5
    assert_reported(shop, {partly: {M: 1, L: 1}} | {order: {L: 2} for order in (in_shop, swapped, replaced, beside)})


@only_woocommerce
@any_storage
def test_a_swap_that_settles_a_conflict_follows_the_shops_new_line(connect):
    shop = clothing_shop(connect)
    kept, reduced, again = orders = [shop.order({M: 2}) for _ in range(3)]
    for order in orders:
        shop.fake.change_variant(order, M, XL)
    shop.settle()
    for order in orders:
        assert "paid the higher total" in shop.problems(order)[0]
        shop.execute(EditOrder, order, swap=[Swap(line=1, sku=XL)])
        shop.execute(ReleaseOrder, order, name="shop-1")
    shop.settle()
    shop.fake.set_quantity(reduced, XL, 1)
    swap(shop, again, 2, L)
    shop.fake.change_variant(again, XL, L)
    assert_reported(shop, {kept: {XL: 2}, reduced: {XL: 1}, again: {L: 2}})


@only_woocommerce
@any_storage
def test_a_size_change_that_staff_save_in_two_steps_is_one_edit(connect):
    shop = clothing_shop(connect)
    new_line, more_units, dearer = shop.order({M: 1}), shop.order({M: 1, L: 1}), shop.order({M: 1})
    shop.fake.set_quantity(new_line, L, 1)
    shop.fake.set_quantity(more_units, L, 2)
    shop.fake.set_quantity(dearer, XL, 1)
    shop.settle()
    for order in (new_line, more_units, dearer):
        assert "paid the higher total" in shop.problems(order)[0]
        shop.fake.set_quantity(order, M, 0)
    shop.settle()

    assert [item.problem for item in shop.items() if item.kind == "money_owed"] == []
    assert not shop.view(dearer).order.cancelled
    shop.execute(EditOrder, dearer, swap=[Swap(line=1, sku=XL)])
    assert_reported(shop, {new_line: {L: 1}, more_units: {L: 2}, dearer: {XL: 1}})


@contextmanager
def earlier_release():
    """Convert as the releases did that stored a variant as personalization, and the code of a state."""
    read_line = woocommerce._line

    def with_variant(item, currency, _options):
        line = read_line(item, currency, ())
        line.text = line.text_with_variant
        return line

    with patch.object(woocommerce, "_line", with_variant), patch.object(woocommerce, "_NO_REGION", ()):
        yield


@only_woocommerce
def test_orders_that_were_imported_with_a_variant_as_personalization_finish(connect):
    shop = clothing_shop(connect)
    unchanged, moved, resized, swapped, from_file = orders = [shop.fake.checkout({M: 1}) for _ in range(5)]
    for order in orders:
        found = shop.fake.orders[int(order)]
        found["shipping"] = found["shipping"] | {"state": "DE-BE"}
    exported = json.dumps(shop.fake.orders[int(from_file)])
    with earlier_release():
        shop.pipeline.client.submit(from_woocommerce(exported).order)
        shop.settle()
        shop.fake.change_address(moved, "Torstraße 2")
        shop.settle()
    assert (person(shop, unchanged).line_texts, person(shop, moved).ship_to.region) == (((1, "Size: M"),), "DE-BE")

    shop.pipeline.client.submit(from_woocommerce(exported).order)  # raises if it counts as another order
    shop.fake.change_variant(resized, M, L)
    shop.sync(since=shop.start)
    assert [shop.view(order).order.address for order in orders] == [0, 1, 0, 0, 0]
    swap(shop, swapped, 1, L)
    assert (person(shop, swapped).line_texts, shop.problems(swapped)) == ((), [])  # the old size is no longer shown
    shop.fake.change_variant(swapped, M, L)
    assert shop.view(resized).placed.line_texts(person(shop, resized)).get(2) is None
    assert_reported(shop, {unchanged: {M: 1}, moved: {M: 1}, resized: {L: 1}, swapped: {L: 1}, from_file: {M: 1}})


@only_woocommerce
@any_storage
def test_only_what_the_sku_does_not_say_is_personalization(connect):
    shop = clothing_shop(connect)
    options = [{"name": name, "slug": name.lower(), "option": value} for name, value in zip("ABC", "xyz", strict=True)]
    shop.fake.products[shop.fake.add_variant("SHIRT-S", stock=5)]["attributes"] = options
    order = shop.fake.checkout({M: 1, "SHIRT-S": 1, "CUP": 3})
    shirt, _, cup = shop.fake.orders[int(order)]["line_items"]
    shirt["meta_data"] += [
        {"key": "initial", "value": "M"},
        {"key": "pa_color", "display_key": "Color", "value": "red"},
    ]
    cup["meta_data"] += [{"key": "Backordered", "value": "2"}]
    shop.settle()
    assert person(shop, order).line_texts == ((1, "initial: M; Color: red"),)
    assert [line.name for line in shop.view(order).placed.lines[:2]] == ["Shirt - M", "Shirt, x, y, z"]

    shirt["meta_data"][0] |= {"value": "L", "display_value": "L"}  # staff edit the text, and the SKU stays
    shop.fake.change_address(order, "Torstraße 1")
    shop.settle()
    assert person(shop, order).line_texts == ((1, "Size: L; initial: M; Color: red"),)


@any_storage
def test_a_delivered_download_is_no_shipped_parcel(connect):
    shop = connect(settings=STAFF)
    shop.fake.add_product("EBOOK", stock=None, virtual=True)
    moved, cancelled = (shop.order({"CUP": 1, "EBOOK": 1}) for _ in range(2))
    assert shop.shipped(moved) == {"EBOOK": 1}
    shop.fake.change_address(moved, "Torstraße 2")
    shop.fake.cancel(cancelled)
    shop.settle()
    assert (shop.street(moved), shop.unshipped(cancelled)) == ("Torstraße 2", {})
    assert [item.problem for item in shop.items() if item.kind == "shop_change"] == []


def findings(shop):
    settings = shop.settings.shops["main"]
    options = shops._import_options(shop.runtime, settings)
    api = shop.connector.calls.api
    skus = ProductSkus(name="main", api=api, store=shop.connector.store, dry_run=True)
    return list(check_shop(api, shop.connector.stock.saleable, options, settings, skus))


@only_woocommerce
@pytest.mark.parametrize("follow_stock", [False, True])
def test_the_check_warns_if_typed_stock_is_overwritten(connect, follow_stock):
    shop = connect(publish_stock=True, follow_stock=follow_stock)
    warnings = [each.fix for each in findings(shop) if each.check == "typed stock"]
    assert warnings == ([] if follow_stock else ["set follow_stock = true, or change stock only in Orderwright"])


def test_an_ambiguous_shipping_method_waits_until_it_is_mapped(connect, platform):
    shop = connect(settings=STAFF)
    methods = tomllib.loads(Page("docs/how-to/connect-a-shop.md").blocks("toml")[1])["shops"]["main"][
        "shipping_methods"
    ]
    orders = [shop.fake.checkout({"CUP": 1}) for _ in methods]
    for order, title in zip(orders, methods, strict=True):
        shop.fake.change_shipping_method(order, title)
    changed = shop.order()
    for order, title in zip(orders, methods, strict=True):
        assert not shop.id(order)
        assert f"has the ambiguous shipping method {title!r}; map it" in shop.problems(order)[0]
    listed = [(each.state, each.why) for each in findings(shop) if each.check == "shipping methods"]
    assert [state for state, _ in listed] == ["warn", "warn", "ok"]
    assert "'Priority 24h' is ambiguous" in listed[1][1]

    shop.advance(5)
    shop.fake.change_shipping_method(changed, "Rush order")
    shop.open(shop.values, {"shipping_methods": {title.upper(): service for title, service in methods.items()}})
    shop.advance(30)
    shop.settle()
    assert [shop.view(order).placed.service for order in orders] == list(methods.values())
    assert [problem.split(";")[0] for problem in shop.problems()] == [
        "The order was imported as standard, but has the ambiguous shipping method 'Rush order'"
    ]
    assert not any("Priority" in each.why for each in findings(shop))

    shop.execute(MarkReadyForPickup, orders[0])
    shop.execute(ShipParcel, orders[0], parcel=1)
    if platform == "woocommerce":
        shop.fake.options[COMPLETED_EMAIL] = "no"
    shop.sync()
    assert (shop.fake.reports(orders[0]), shop.fake.shipping_emails(orders[0])) == ([("", {"CUP": 1})], 0)


@only_woocommerce
def test_completing_an_order_in_the_shop_sends_no_note_without_a_tracking_number(connect):
    shop = connect(settings=STAFF | {"carrier_service": "manual"})
    order = shop.order({"CUP": 2})
    shop.pack(order)
    shop.fake.ship(order)
    shop.settle()
    assert (shop.fake.reports(order), shop.fake.shipping_emails(order)) == ([("", {"CUP": 2})], 0)


@only_woocommerce
def test_a_parcel_without_a_tracking_number_is_announced_if_goods_remain_to_ship(connect):
    shop = connect(settings=STAFF | {"carrier_service": "manual"})
    order = shop.order({"CUP": 2})
    for _ in range(2):
        shop.ship(order, lines={1: 1})
        shop.settle()
    assert [note["customer_note"] for note in shop.fake.notes[int(order)]] == [True, False]
    assert shop.fake.state(order) == "completed"


@only_woocommerce
def test_the_check_asks_a_shop_with_pickups_to_reword_its_email_about_completed_orders(connect_in_memory):
    shop = connect_in_memory()

    def emails():
        return next(each for each in shop.connector.calls.api.check() if each.check == "emails")

    order = shop.fake.orders[int(shop.fake.checkout({"CUP": 1}))]
    assert emails().state == "ok"
    order["shipping_lines"] = [order["shipping_lines"][0] | {"method_id": "local_pickup"}]
    assert (emails().state, "also fit a pickup" in emails().fix) == ("warn", True)
    shop.fake.options[COMPLETED_SUBJECT] = "Your order is complete"
    assert emails().state == "ok"


@any_storage
def test_the_warnings_of_an_import_are_shown_and_stored(connect):
    shop = connect(settings=STAFF)
    order = shop.fake.checkout({"CUP": 1})
    shop.fake.change_note(order, "word " * 300)
    garbled = shop.fake.checkout({"CUP": 1}, street="Torstra?e 1")
    warning = "warning: the note was shortened to 1,000 characters"
    for entries in (shop.preview(), shop.sync()):
        assert [entry.detail.endswith(warning) for entry in entries if entry.action == "import"] == [True]
    shop.settle()
    assert (comments(shop, order), shop.problems(order)) == ([f"Import {warning}"], [])
    assert "a question mark before a letter; correct the address in the shop" in shop.problems(garbled)[0]


@only_woocommerce
def test_a_state_is_named_or_omitted_and_the_check_names_products_without_failing(connect):
    shop = connect(settings=STAFF, publish_stock=True)
    places = {("JP", "JP13"): "Tokyo", ("DE", "DE-BE"): None, ("US", "NY"): "NY", ("TR", "TR01"): "TR01"}
    orders = [shop.fake.checkout({"CUP": 1}) for _ in places]
    for order, (country, state) in zip(orders, places, strict=True):
        found = shop.fake.orders[int(order)]
        found["shipping"] = found["shipping"] | {"country": country, "state": state}
    shop.settle()
    assert [person(shop, order).ship_to.region for order in orders] == list(places.values())

    shop.fake.add_product("SHIRT", stock=8)
    shop.fake.add_variant(M, stock=None)
    shop.pipeline.receive_stock(M, 3)
    shop.fake.add_product("", stock=1)
    found = [each for each in findings(shop) if each.check == "SKUs"]
    assert {each.state for each in found} == {"warn"}
    assert "no SKU" in found[0].why
    assert (found[-1].why.endswith(M), "follow_stock" in found[-1].fix) == (True, True)


def test_the_check_lists_the_payment_methods_and_warns_about_an_unknown_one(connect, platform):
    method = "bacs" if platform == "woocommerce" else "Bank Deposit"
    shop = connect(pay_later_methods=[method, "misspelled"])
    shop.fake.checkout({"CUP": 1}, paid=False)
    listed, unknown = (each for each in findings(shop) if each.check == "payment methods")
    assert (listed.state, unknown.state) == ("ok", "warn")
    assert repr(method) in listed.why
    assert "misspelled" in unknown.why
