"""A variation's SKU means its parent's stock, also outside the shop's own orders."""

import json
from datetime import UTC

import pytest

from orderwright import commands as c
from orderwright.application.back_office.outgoing_webhooks.events.base import payload_lines
from orderwright.application.back_office.shipping.pick_list import pick_list_entry
from orderwright.application.back_office.stock.products import line_names
from orderwright.application.pipeline.feed.envelope import public_event
from orderwright.application.pipeline.intake.outcomes import AlreadyKnown
from orderwright.domain.errors import CommandRefused
from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.order.editing import NewLine, Swap
from orderwright.domain.process.shipping.corrections import correction_steps
from orderwright.entrypoints.web.dashboard.formatting import readable
from orderwright.imports import from_woocommerce
from orderwright.models import BundleComponent
from tests.kit.orders import order_document
from tests.kit.shop.connected import STAFF
from tests.kit.shop.stock_history import follow, levels, on_hand

pytestmark = pytest.mark.parametrize("platform", ["woocommerce"])


@pytest.fixture
def shop(connect):
    shop = connect(settings=STAFF, follow_stock=True, publish_stock=True)
    shop.fake.add_product("SHIRT", stock=18)
    for sku in ("SHIRT-M", "SHIRT-L"):
        shop.fake.add_variant(sku, stock=None)
    follow(shop)
    return shop


def submit(shop, units, order_id="a1"):
    lines = [{"sku": sku, "quantity": count, "amount": 1000 * count} for sku, count in units.items()]
    result = shop.pipeline.client.submit(order_document(order_id, *lines))
    shop.work()
    return result


def run(shop, command, **options):
    result = shop.pipeline.client.execute(command, **options)
    shop.work()
    return result


def view(shop, order_id="a1"):
    return shop.runtime.handler().load_order(encode_id(order_id)).view


def goods(shop, order_id="a1"):
    placed = view(shop, order_id).placed
    texts = placed.line_texts(shop.runtime.storage.key_store().decrypt_person(placed.person))
    return [(decode_id(line.sku), texts.get(line.number)) for line in placed.lines]


def offered(shop):
    """Return the shirts that Orderwright and the shop offer."""
    follow(shop)
    return levels(shop, "SHIRT").available(), shop.fake.available("SHIRT")


def test_a_submitted_order_takes_the_parents_stock_and_stays_a_duplicate(shop):
    submit(shop, {"SHIRT-M": 2, "SHIRT-L": 1})
    run(shop, c.ShipParcel("a1", parcel=1, tracking="T1"))
    assert (goods(shop), offered(shop)) == ([("SHIRT", "Size: M"), ("SHIRT", "Size: L")], (15, 15))
    assert (shop.pipeline.client.get_stock("SHIRT-M").available, shop.problems()) == (15, [])

    shop.fake.type_stock("SHIRT-M", 5)
    follow(shop)
    assert isinstance(submit(shop, {"SHIRT-M": 2, "SHIRT-L": 1}), AlreadyKnown)
    submit(shop, {"SHIRT-M": 1}, "a2")
    assert goods(shop, "a2") == [("SHIRT-M", None)]


def test_an_edit_swaps_some_packed_units_for_another_variation(shop):
    order = shop.order({"SHIRT-M": 3})
    shop.pack(order)
    swap = Swap(line=1, sku="SHIRT-L", quantity=1)
    edit = c.EditOrder(shop.id(order), swap=[swap])
    assert [run(shop, edit, key="k").status for _ in range(2)] == ["applied", "duplicate"]
    assert correction_steps(shop.view(order), 1)[0] == "Take out 1 x SHIRT of line 1."
    assert (offered(shop), shop.problems()) == ((15, 15), [])
    assert goods(shop, shop.id(order)) == [("SHIRT", "Size: M"), ("SHIRT", "Size: L")]


def test_an_added_variation_keeps_its_options_after_a_new_price(shop):
    submit(shop, {"CUP": 1})
    run(shop, c.EditOrder("a1", add=[NewLine(sku="SHIRT-L", quantity=2, amount=900)], paid_by="Cash"))
    run(shop, c.EditOrder("a1", swap=[Swap(line=2, sku="SHIRT", amount=800)]))
    assert (goods(shop)[1:], offered(shop)) == ([("SHIRT", "Size: L")] * 2, (16, 16))
    with pytest.raises(CommandRefused) as refusal:
        run(shop, c.ChangeTexts("a1", lines={3: "Size: M"}))
    assert refusal.value.field == "lines"


def test_an_exchange_takes_the_parents_stock_and_has_the_new_option(shop):
    order = shop.order({"SHIRT-M": 2})
    shop.ship(order, tracking="T1")
    shop.execute(c.CreateReturn, order, lines={1: 2})
    exchange = c.ReceiveReturn(shop.id(order), number=1, restock=False, resolution="replace", skus={1: "SHIRT-L"})
    assert [run(shop, exchange, key="k").status for _ in range(2)] == ["applied", "duplicate"]
    assert (goods(shop, f"{shop.id(order)}-R1"), offered(shop)) == ([("SHIRT", "Size: L")], (14, 14))


def test_a_bundle_of_two_variations_takes_both_from_the_parent(shop):
    shop.pipeline.client.set_bundle(
        "PAIR", [BundleComponent(sku=sku, quantity=1, price_weight=1) for sku in ("SHIRT-M", "SHIRT-L")]
    )
    shop.fake.add_product("PAIR", stock=9)
    follow(shop)
    order = shop.order({"PAIR": 2})
    shop.ship(order, tracking="T1")
    assert goods(shop, shop.id(order)) == [("SHIRT", "Size: M"), ("SHIRT", "Size: L")]
    assert (offered(shop), shop.fake.available("PAIR")) == ((14, 14), 7)


def test_deliveries_and_adjustments_of_variations_change_the_parent_once(shop):
    warehouse = shop.settings.warehouses[0].id
    for _ in range(2):
        run(shop, c.ReceiveDelivery("D1", [(warehouse, "SHIRT-M", 5), (warehouse, "SHIRT-L", 5)]))
        run(shop, c.ReceiveStock(warehouse, "SHIRT", 5, delivery="D1"))
        run(shop, c.AdjustStock(warehouse, "SHIRT-L", -1, reason="torn"), key="k")
    assert (offered(shop), on_hand(shop, "SHIRT-M", "SHIRT-L")) == ((32, 32), [0, 0])


def test_the_total_of_one_variation_does_not_overwrite_that_of_the_parent(shop):
    warehouse = shop.settings.warehouses[0].id
    for command in (c.CountStock(warehouse, "SHIRT-M", 4), c.ExpectStock(warehouse, "SHIRT-M", 4, delivery="D1")):
        with pytest.raises(CommandRefused) as refusal:
            run(shop, command)
        assert refusal.value.field == "sku"
    assert offered(shop) == (18, 18)


def test_the_last_units_can_be_swapped_for_another_variation(shop):
    submit(shop, {"SHIRT-M": 18})
    result = run(shop, c.EditOrder("a1", swap=[Swap(line=1, sku="SHIRT-L")]))
    assert (result.effect.out_of_stock, levels(shop, "SHIRT").allocated, offered(shop)) == ((), 18, (0, 0))


def test_a_page_names_each_variation_by_its_line(shop):
    submit(shop, {"SHIRT-M": 2, "SHIRT-L": 1})
    order = view(shop)
    medium, large = readable(UTC, format_units(order.fulfillments[1].units), line_names(order)).split(", ")
    assert medium.endswith("M (SHIRT)")
    assert large.endswith("L (SHIRT)")


def test_an_order_from_before_the_variation_was_known_needs_one_count_of_the_parent(shop):
    shop.sql("DELETE FROM shop_variations")
    submit(shop, {"SHIRT-M": 2})
    assert (offered(shop), shop.problems()) == ((18, 18), [])
    assert isinstance(submit(shop, {"SHIRT-M": 2}), AlreadyKnown)
    run(shop, c.ShipParcel("a1", parcel=1, tracking="T1"))
    follow(shop)
    [item] = shop.items()
    assert item.kind == "stock_check"
    run(shop, c.CountStock(item.actions[0].warehouse, "SHIRT", 16))
    assert (offered(shop), shop.problems()) == ((16, 16), [])


def hold_large_shirts(order):
    return "large" if any(line.sku == "SHIRT-L" for line in order.lines) else None


def test_a_rule_selects_by_the_sku_that_the_order_named(shop):
    shop.open(STAFF | {"hold_rule": f"{__name__}:hold_large_shirts"}, shop.options)
    submit(shop, {"SHIRT-L": 1})
    assert shop.pipeline.client.get_order("a1").holds


def test_programs_read_back_the_sku_that_the_order_named(shop):
    submit(shop, {"SHIRT-M": 2})
    client = shop.pipeline.client
    stored = view(shop)
    [(_, picked_sku, _, _)] = pick_list_entry(stored, 1, shop.runtime.storage.key_store()).goods
    shipped = run(shop, c.ShipParcel("a1", parcel=1, tracking="T1"))
    run(shop, c.CreateReturn("a1", lines={1: 1}))
    order = client.get_order("a1")
    lines = [*order.lines, *order.parcels[0].lines, *order.returns[0].lines, *shipped.effect.units]
    lines += [*public_event(stored.placed).lines, *payload_lines(stored.fulfillments[1].units, stored)]
    assert [picked_sku, *(line.sku for line in lines)] == ["SHIRT-M"] * 7
    for sku in ("SHIRT", "SHIRT-M"):
        assert [each.order_id for each in client.list_orders(sku=sku).items] == ["a1"]


def test_a_supplier_still_ships_a_variation_that_it_lists(shop):
    supplier = {"id": "PRINTER", "track_stock": False, "skus": ["SHIRT-L"]}
    shop.open(STAFF | {"warehouses": [supplier, {"id": shop.settings.warehouses[0].id}]}, shop.options)
    follow(shop)
    submit(shop, {"SHIRT-L": 1})
    assert [parcel.warehouse for parcel in shop.pipeline.client.get_order("a1").parcels] == ["PRINTER"]


def test_a_transfer_of_a_variation_moves_the_parents_stock_once(shop):
    source = shop.settings.warehouses[0].id
    shop.open(STAFF | {"warehouses": [{"id": source}, {"id": "NORTH"}]}, shop.options)
    for _ in range(2):
        run(shop, c.TransferStock(source, "SHIRT-M", 5, destination="NORTH", delivery="T1"))
        run(shop, c.ReceiveStock("NORTH", "SHIRT-M", 5, delivery="T1"))
    stock = shop.pipeline.client.get_stock("SHIRT")
    assert {each.warehouse: each.on_hand for each in stock.warehouses} == {source: 13, "NORTH": 5}


def test_an_order_from_an_export_is_linked_and_takes_the_parents_stock_once(shop):
    order = shop.fake.checkout({"SHIRT-M": 2, "SHIRT-L": 1})
    shop.pipeline.client.submit(from_woocommerce(json.dumps(shop.fake.orders[int(order)])).order)
    shop.work()
    shop.settle()
    shop.ship(order, tracking="T1")
    assert (offered(shop), shop.problems()) == ((15, 15), [])
    assert goods(shop, shop.id(order)) == [("SHIRT", "Size: M"), ("SHIRT", "Size: L")]
