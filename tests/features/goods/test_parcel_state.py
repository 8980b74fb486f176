"""What batches and tracking files do with a parcel in each state. `o1` has two socks and a T-shirt in size M."""

from contextlib import closing
from dataclasses import replace

import pytest

from orderwright import commands as c
from orderwright.application.back_office.shipping.address_export import label_data
from orderwright.application.back_office.shipping.batch_shipping import BatchShipper, Shipment
from orderwright.application.back_office.shipping.label_defaults import LabelDefaults
from orderwright.application.back_office.shipping.printing import record_printed
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.shipping.corrections import correction_steps
from orderwright.domain.process.shipping.parcel_state import parcel_state
from orderwright.domain.process.shipping.printouts import export_version
from orderwright.infrastructure.gateways.offline_adapters import ManualLabelCarrier
from tests.kit.goods.batch_shipping import ship_plan
from tests.kit.shop.shop import Shop

SWAP = c.EditOrder("o1", swap=[c.Swap(line=2, sku="tee-l")])
CANCEL_LABEL = "Cancel the old label in the carrier's portal."


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        for sku in ("sock", "tee-m", "tee-l"):
            shop.receive(sku, 9)
        yield shop


@pytest.fixture
def portal(shop):
    use_portal(shop)
    order(shop)
    download(shop, "address")
    return shop


def use_portal(shop, **products):
    """Let staff buy the labels in a carrier's portal. Return the defaults for these grams per SKU."""
    for name in ("buy_label", "refund_label"):
        setattr(shop.world.services.carrier, name, getattr(ManualLabelCarrier(), name))
    settings, _ = load({"products": {sku: {"weight_g": grams} for sku, grams in products.items()}}, environment={})
    defaults = LabelDefaults(settings)
    shop.handler = replace(shop.handler, product_weights=defaults.unit_weights)
    return defaults


def order(shop, tee_g=0):
    socks = {"sku": "sock", "quantity": 2, "amount": 1000, "weight_g": 100}
    shop.order(socks, {"sku": "tee-m", "quantity": 1, "amount": 2000, "weight_g": tee_g})


def download(shop, *documents):
    for document in documents:
        record_printed(shop.store, document, [(shop.view("o1"), 1)], actor="packer")


def move(shop):
    address = c.Address(name="Test Customer", street="2 Test Street", city="Hamburg", postal_code="20095", country="DE")
    shop.do(c.ChangeAddress("o1", address=address))


def shipper(shop, *, asks_packer=False):
    return BatchShipper(handler=shop.handler, actor="packer", asks_packer=asks_packer)


def row(version, tracking=""):
    return Shipment(order_id="o1", parcel=1, tracking=tracking or f"T{version or 9}", export_version=version)


def skipped(shop, *shipments, asks_packer=False):
    return [plan.skipped for plan in shipper(shop, asks_packer=asks_packer).plan(shipments)]


@pytest.mark.parametrize(
    ("has_portal", "documents", "stage"),
    [
        (False, [], "to_print"),
        (False, ["slip"], "to_print"),
        (False, ["label"], "printed"),
        (True, [], "to_print"),
        (True, ["slip"], "printed"),
        (True, ["address"], "printed"),
    ],
)
def test_only_the_dashboard_skips_a_parcel_that_is_still_to_print(shop, has_portal, documents, stage):
    if has_portal:
        use_portal(shop)
    order(shop)
    download(shop, *documents)
    state = parcel_state(shop.view("o1"), 1)
    assert (state.stage, state.is_started) == (stage, bool(documents))
    selected = Shipment(order_id="o1", parcel=1)
    [preview] = shipper(shop, asks_packer=True).plan([selected])
    assert (preview.is_unprinted, skipped(shop, selected)) == (stage == "to_print", [""])

    shop.do(c.PackParcel("o1", lines={1: 2, 2: 1}))
    assert parcel_state(shop.view("o1"), 1).stage == "printed"
    assert skipped(shop, replace(selected, previewed=preview.digest), asks_packer=True) == [""]


def test_a_parcel_that_is_unpacked_after_the_preview_does_not_ship(shop):
    order(shop)
    download(shop, "label")
    dashboard = shipper(shop, asks_packer=True)
    [preview] = dashboard.plan([Shipment(order_id="o1", parcel=1)])
    shop.do(c.UnpackParcel("o1"))
    [confirmed] = dashboard.plan([replace(preview.shipment, previewed=preview.digest)])
    for plan in (preview, confirmed):
        with pytest.raises(CommandRefused, match="neither printed nor scanned"):
            ship_plan(dashboard, plan)


@pytest.mark.parametrize("asks_packer", [False, True])
def test_the_row_of_an_unpacked_parcel_is_skipped_until_it_is_exported_again(portal, asks_packer):
    [planned] = shipper(portal).plan([row(1)])
    portal.do(c.HoldOrder("o1"))
    cancel = "Cancel the label in the carrier's portal, and discard it."
    assert correction_steps(portal.view("o1"), 1) == ["Put back 2 x sock, 1 x tee-m.", cancel]
    assert any(cancel in item.action for item in order_items(portal.view("o1")))
    portal.do(c.UnpackParcel("o1"))
    portal.release()
    download(portal, "slip")
    for old in (row(1), row(None)):
        assert "unpacked after its address was exported" in skipped(portal, old, asks_packer=asks_packer)[0]
    with pytest.raises(CommandRefused, match="unpacked after"):
        ship_plan(shipper(portal), planned)
    assert portal.do(c.ShipParcel("o1", tracking="T1"), dry_run=True).applied

    assert export_version(portal.view("o1"), 1) == 2
    download(portal, "address")
    older, newest = skipped(portal, row(1), row(2), asks_packer=asks_packer)
    assert ("older export" in older, newest) == (True, "")


def test_the_discarded_label_of_a_cancelled_parcel_does_not_ship_the_next_parcel(portal):
    portal.fill("south", hat=1)
    portal.do(c.EditOrder("o1", remove={1: 2}, swap=[c.Swap(line=2, sku="hat")]))
    portal.do(c.UnpackParcel("o1", parcel=1))
    by_order = Shipment(order_id="o1", tracking="T1")
    assert "only the address of the cancelled parcel 1 was exported" in skipped(portal, by_order)[0]
    assert skipped(portal, replace(by_order, parcel=2)) == [""]
    record_printed(portal.store, "address", [(portal.view("o1"), 2)], actor="packer")
    assert skipped(portal, replace(by_order, tracking="T2")) == [""]


def test_the_row_of_the_newest_export_ships_without_a_question(portal):
    move(portal)
    assert CANCEL_LABEL in skipped(portal, row(1))[0]
    download(portal, "address", "address")
    assert CANCEL_LABEL in skipped(portal, row(None))[0], "such a row does not show which label is on the box"
    assert "no record of" in skipped(portal, row(3))[0]
    older, newest = shipper(portal).plan([row(1), row(2)])
    assert "older export" in older.skipped
    assert (ship_plan(shipper(portal), newest).notice, portal.items()) == ("", [])
    assert portal.view("o1").fulfillments[1].tracking == "T2"
    older, newest = shipper(portal).plan([row(1), row(2)])
    assert ("older export" in older.skipped, newest.result.notice) == (True, "it has already shipped")


def test_the_newest_row_does_not_answer_for_an_old_slip(portal):
    download(portal, "slip")
    move(portal)
    download(portal, "address")
    [plan] = shipper(portal, asks_packer=True).plan([row(2)])
    assert plan.question.steps == ("Replace the packing slip.",)
    assert ship_plan(shipper(portal, asks_packer=True), plan).applied


def test_a_typed_reference_needs_no_export(shop):
    use_portal(shop)
    order(shop)
    assert skipped(shop, row(1)) == [""]


def test_an_export_stays_replaced_if_its_data_become_current_again(shop):
    use_portal(shop, **{"tee-m": 200, "tee-l": 900})
    order(shop, tee_g=200)
    for swap in (SWAP, c.EditOrder("o1", swap=[c.Swap(line=3, sku="tee-m")])):
        download(shop, "address")
        shop.do(swap)
    assert export_version(shop.view("o1"), 1) == 3
    download(shop, "address")
    shop.do(c.PackParcel("o1", lines={1: 2, 4: 1}))
    plans = shipper(shop).plan([row(1), row(2), row(3)])
    assert ["older export" in plan.skipped for plan in plans] == [True, True, False]
    assert ship_plan(shipper(shop), plans[2]).applied


@pytest.mark.parametrize(
    ("ordered_g", "products", "weight_g", "needs_label"),
    [
        (200, {}, 300, False),
        (200, {"tee-l": 200}, 300, False),
        (0, {"tee-m": 200, "tee-l": 200}, 300, False),
        (0, {}, 0, False),
        (200, {"tee-l": 900}, 1000, True),
        (0, {"tee-m": 200, "tee-l": 900}, 1000, True),
    ],
)
def test_a_swap_needs_a_new_label_only_if_the_weight_changes(shop, ordered_g, products, weight_g, needs_label):
    defaults = use_portal(shop, **products)
    order(shop, ordered_g)
    download(shop, "address", "slip")
    assert [shop.do(SWAP, key="swap").status for _ in range(2)] == ["applied", "duplicate"]
    view = shop.view("o1")
    steps = correction_steps(view, 1)
    assert steps[:3] == ["Take out 1 x tee-m.", "Put in 1 x tee-l.", "Replace the packing slip."]
    assert steps[3:] == ([CANCEL_LABEL, "Export the address again, and buy a new label."] if needs_label else [])
    assert (label_data(view, 1, defaults).weight_g, export_version(view, 1)) == (weight_g, 1 + needs_label)


CANCEL_SOCK = c.CancelOrder("o1", lines={1: 1})
ADD = c.EditOrder("o1", add=[c.NewLine(sku="tee-l", quantity=1, amount=0)])
REPLACE_ALL = c.EditOrder("o1", remove={1: 2}, swap=SWAP.swap)


@pytest.mark.parametrize("change", [SWAP, CANCEL_SOCK, ADD, REPLACE_ALL])
def test_a_change_before_any_printout_needs_correction_only_until_the_first_slip(shop, change):
    use_portal(shop)
    order(shop)
    shop.do(change)
    [number] = shop.view("o1").unshipped_parcels()
    for document in ("address", "slip"):
        assert parcel_state(shop.view("o1"), number).stage == "needs_correction", "staff may pack from the screen"
        record_printed(shop.store, document, [(shop.view("o1"), number)], actor="packer")
    assert (parcel_state(shop.view("o1"), number).stage, correction_steps(shop.view("o1"), number)) == ("printed", [])
    assert upload(shop, Shipment(order_id="o1", tracking="T1")) == ["applied"]
    assert shop.items() == []


@pytest.mark.parametrize("document", ["address", "slip"])
def test_a_correction_names_only_the_changes_since_work_began(shop, document):
    use_portal(shop)
    order(shop)
    shop.do(ADD)
    download(shop, document)
    shop.do(CANCEL_SOCK)
    download(shop, "slip")
    assert [step for step in correction_steps(shop.view("o1"), 1) if " x " in step] == ["Take out 1 x sock."]


def test_a_slip_that_was_built_before_a_change_does_not_answer_it(shop):
    order(shop)
    before = shop.view("o1")
    shop.do(ADD)
    record_printed(shop.store, "slip", [(before, 1)], actor="packer")
    assert "Put in 1 x tee-l." in correction_steps(shop.view("o1"), 1)


def test_only_a_count_can_have_missed_a_packed_parcel(shop):
    order(shop)
    shop.do(c.AdjustStock("north", "sock", -1, reason="broken"))
    assert shop.items() == []
    shop.do(c.CountStock("north", "sock", 6, confirm=True))
    assert [item.kind for item in order_items(shop.view("o1"))] == ["stock_check"]


@pytest.fixture
def two_orders(portal):
    portal.order({"sku": "sock", "quantity": 1, "amount": 500}, order_id="o2")
    return portal


def rows(text):
    pairs = (item.split(":") for item in text.split())
    return [Shipment(order_id=order_id, tracking=tracking) for order_id, tracking in pairs]


def upload(shop, *shipments):
    results = [plan.skipped or ship_plan(shipper(shop), plan).status for plan in shipper(shop).plan(shipments)]
    shop.work()
    return results


@pytest.mark.parametrize("rows_before_crash", [0, 1])
@pytest.mark.parametrize(
    ("file", "recorded", "listed"),
    [
        ("o1:T1 o1:T2 o2:T3", ["T1", "T3"], ["T2"]),
        ("o1:T1 o2:T1", ["T1", "T1"], []),
        ("o1:T1 o1:T2 o2:T2", ["T1", "T2"], ["T2"]),
        ("o1:T1 o2:T2 o1:T2 o2:T1", ["T1", "T2"], ["T2", "T1"]),
        ("o1:T1 o1:t-1 o2:T2", ["T1", "T2"], []),
    ],
)
def test_a_file_ships_any_combination_of_boxes_once(two_orders, file, recorded, listed, rows_before_crash):
    shop = two_orders
    upload(shop, *rows(file)[:rows_before_crash])
    assert [plan.shipment.tracking for plan in shipper(shop).plan(rows(file)) if plan.is_extra_box] == listed
    assert set(upload(shop, *rows(file))) <= {"applied", "no_change"}
    assert [shop.view(order_id).fulfillments[1].tracking for order_id in ("o1", "o2")] == recorded
    assert (len(shop.ledger("captures")), shop.stock("sock").on_hand) == (2, 6)
    head = shop.store.head()
    assert {*upload(shop, *rows(file)), *upload(shop, *reversed(rows(file)))} == {"no_change"}
    assert shop.store.head() == head


def test_orders_for_different_addresses_share_no_box(two_orders):
    move(two_orders)
    assert all("another address" in reason for reason in skipped(two_orders, *rows("o1:T1 o2:T1")))
    upload(two_orders, *rows("o2:T1"))
    moved, shipped = upload(two_orders, *rows("o1:T1 o2:T1"))
    assert ("another address" in moved, shipped) == (True, "no_change")


def test_a_held_order_stops_each_parcel_in_its_box(two_orders):
    two_orders.do(c.HoldOrder("o2"))
    *others, held = skipped(two_orders, *rows("o1:T1 o1:T2 o2:T2"))
    assert "on hold" in held
    assert all("which is skipped" in reason for reason in others)


def test_an_outdated_label_is_no_additional_box(portal):
    move(portal)
    download(portal, "address")
    assert all("may be outdated" in reason for reason in skipped(portal, *rows("o1:T1 o1:T2"), asks_packer=True))
    older, *newest = upload(portal, row(1), row(2), row(2, "T3"))
    assert ("older export" in older, newest) == (True, ["applied", "no_change"])
    assert portal.view("o1").fulfillments[1].tracking == "T2"
