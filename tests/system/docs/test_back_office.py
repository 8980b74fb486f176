"""Run the guides to returns, the warehouse, stock, reports and order corrections on the pipeline of the pytest plugin."""

import csv
import json
import re
import shlex
import shutil
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from orderwright import commands
from orderwright.entrypoints.testing.fixtures import (  # noqa: F401
    orderwright_pipeline,
    orderwright_settings,
    orderwright_template,
)
from tests.kit.docs.command_runner import command_runner
from tests.kit.docs.page import Page, run_script
from tests.kit.program import order_line

pytestmark = pytest.mark.process

RETURNS, WAREHOUSE, DASHBOARD, ORDERS, STOCK = (
    Page(f"docs/how-to/{name}.md") for name in ("returns", "warehouse", "dashboard", "manage-orders", "stock")
)
DECLINED, INVOICES, PHONE = (
    Page(f"docs/how-to/{name}.md") for name in ("declined-payments", "invoices", "phone-orders")
)
LINES = [{"sku": "CUP-BLUE", "quantity": 3, "amount": 3000}, {"sku": "TEA", "quantity": 1, "amount": 500}]


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


class DocumentedPipeline:
    """A stocked pipeline that finishes its work after each command."""

    def __init__(self, pipeline, shell):
        self.pipeline, self.shell, self.client = pipeline, shell, pipeline.client
        self.order = self.client.get_order
        pipeline.configure_services(sample_labels=True)
        for line in LINES:
            pipeline.receive_stock(line["sku"], 100)
        for page in (ORDERS, INVOICES, PHONE):
            page.write_files(Path())

    def submit(self, *order_ids, deliver=True, **changes):
        for order_id in order_ids:
            self.client.submit(order_line(0, **{"order_id": order_id, "lines": LINES, "total": 3500, **changes}))
        self.pipeline.run_until_idle(deliver=deliver)

    def run(self, block):
        """Run each line. The prose of the manual omits the name of the program."""
        output = ""
        for line in block.splitlines():
            output += self.shell.run(f"orderwright {line.removeprefix('orderwright ')}")
            self.pipeline.run_until_idle()
        return output

    def attention(self):
        return sorted((item["order_id"], item["kind"]) for item in self.shell.json("attention", "list"))


@pytest.fixture
def shop(request, orderwright_settings, tmp_path):  # noqa: F811
    pipeline = request.getfixturevalue("orderwright_pipeline")
    with command_runner(tmp_path, pipeline.database_url) as shell:
        yield DocumentedPipeline(pipeline, shell)


def test_past_states_show_an_order_before_its_refund_and_the_stock_at_the_end_of_a_day(shop):
    shop.submit("A-1001")
    before = datetime.now(UTC)
    shop.run(*RETURNS.shell_blocks_under("Take goods back"))
    assert shop.order("A-1001").refunded == 2000

    [past] = Page("docs/how-to/replay-events.md").shell_blocks_under("Read a past state")
    past = past.replace("2026-11-30", str(before.date() + timedelta(1)))
    order, stock = past.replace("2026-11-23T14:30", f"{before:%Y-%m-%dT%H:%M:%S.%f}").splitlines()
    assert ("A-1001: This is the order as it was" in shop.run(order), "REFUNDS" in shop.run(order)) == (True, False)
    events = shop.run(f"{order} --all")
    assert ("OrderClosed" in events, "Refunded" in events) == (True, False)
    on_hand = {row["sku"]: row["on_hand"] for row in json.loads(shop.run(f"{stock} --json"))}
    assert on_hand == {"CUP-BLUE": 99, "TEA": 99}


def test_a_return_is_refunded_and_appears_in_the_reports(shop):
    shop.submit("A-1001")
    before = datetime.now(UTC)
    assert "settled" in shop.run(*RETURNS.shell_blocks_under("Take goods back"))
    assert shop.order("A-1001").refunded == 2000
    assert "restocked" in shop.run("report returns")

    first, last = (str(before.date() + timedelta(days)) for days in (-1, 1))
    [export] = DASHBOARD.shell_blocks_under("Read and download reports")
    shop.run(export.replace("2026-11-01", first).replace("2026-11-30", last))
    rows = csv.DictReader(Path("payments.csv").read_text(encoding="utf-8-sig").splitlines())
    assert [(row["order_id"], row["net"]) for row in rows] == [("A-1001", "35.00"), ("A-1001", "-20.00")]
    [closing] = DASHBOARD.shell_blocks_under("Close a month")
    shop.run(closing.replace("2026-11-01", first).replace("2026-11-30", last))
    rows = csv.DictReader(Path("sales.csv").read_text(encoding="utf-8-sig").splitlines())
    sales = [(row["type"], row["total"], row["tax"], row["refunded"]) for row in rows]
    assert sales == [("shipment", "35.00", "", "0.00"), ("refund", "-20.00", "", "20.00")]
    shipments = shop.run(Page("docs/how-to/import-shop-exports.md").span("orderwright report"))
    assert shop.order("A-1001").parcels[0].tracking in shipments


def test_one_item_of_a_return_is_exchanged_and_another_refunded(shop):
    shop.pipeline.receive_stock("SHIRT-L", 5)
    shop.submit("A-1001")
    shop.run("returns create A-1001 --line 1:1 --line 2:1")
    shop.run(*RETURNS.shell_blocks_under("Exchange one item and refund another"))
    assert [(line.sku, line.shipped) for line in shop.order("A-1001-R1").lines] == [("SHIRT-L", 1)]
    assert (shop.order("A-1001").refunded, shop.client.get_stock("TEA").available) == (500, 100)
    assert shop.attention() == []


def test_undelivered_parcels_are_reshipped_refunded_or_closed(shop):
    shop.pipeline.configure_services(lost_share=1)
    shop.submit("A-1001")
    shop.pipeline.configure_services(lost_share=0, returned_share=1)
    shop.submit("A-1002", "A-1004")
    shop.pipeline.configure_services(returned_share=0)
    shop.submit("A-1003")
    assert len(shop.attention()) == 3
    shop.run(*RETURNS.shell_blocks_under("Lost, damaged and returned parcels"))
    assert [shop.order(f"A-100{number}-R1").outcome for number in (1, 2)] == ["delivered"] * 2
    assert [shop.order(f"A-100{number}").refunded for number in (1, 2, 3, 4)] == [0, 0, 500, 0]
    assert shop.attention() == []
    shop.run(f"{RETURNS.span('parcels refund A-1001-R1')} --problem damaged")
    assert shop.order("A-1001").refunded == 3500


def test_a_total_loss_is_refunded_in_full_and_listed_again_if_the_parcel_arrives(shop):
    shop.pipeline.configure_services(lost_share=1)
    lines = [{"sku": "TEA", "quantity": 1, "amount": 500}]
    shop.submit("A-1001", lines=lines, shipping=490, fees=[{"name": "gift wrapping", "amount": 300}], total=1290)
    [item] = json.loads(shop.run("orderwright attention list --json"))
    shop.run(item["command"])
    assert shop.order("A-1001").refunded == 1290
    assert shop.attention() == []
    shop.run(RETURNS.span("orders parcel A-1001 1 delivered"))
    assert len(shop.attention()) == 1


def test_a_bundle_is_defined_and_shipped_as_its_components(shop):
    [block] = STOCK.shell_blocks_under("Sell bundles")
    assert "TEA-SET" in shop.run(block)
    assert shop.client.get_stock("TEA-SET").available == 50
    shop.submit("A-1001", lines=[{"sku": "TEA-SET", "quantity": 1, "amount": 2850}], total=2850)
    order = shop.order("A-1001")
    assert [(part.sku, part.amount) for part in order.lines[0].components] == [("CUP-BLUE", 2400), ("TEA", 450)]
    assert (order.outcome, order.captured) == ("delivered", 2850)


@pytest.mark.parametrize("orderwright_settings", [{"warehouses": [{"id": "MAIN"}, {"id": "LEEDS"}]}])
def test_stock_is_counted_expected_and_transferred(shop):
    Path("stock.csv").write_text("warehouse,sku,quantity\nMAIN,TEA,97\n", encoding="utf-8")
    preview, nightly = STOCK.shell_blocks_under("Count stock")[0].splitlines()
    shop.run(f"{preview}\n{nightly.replace('10m', '0s')}")
    [block] = STOCK.shell_blocks_under("Expect deliveries and transfer stock")
    assert "T-1" in shop.run(block.replace("\n\n", "\n").replace("2027", str(datetime.now(UTC).year + 1)))
    levels = {
        (row["warehouse"], row["sku"]): (row["on_hand"], row["incoming"]) for row in shop.shell.json("stock", "show")
    }
    assert levels == {
        ("MAIN", "TEA"): (97, 0),
        ("MAIN", "CUP-GREEN"): (40, 0),
        ("MAIN", "CUP-BLUE"): (90, 0),
        ("LEEDS", "CUP-BLUE"): (9, 0),
    }


def test_a_mistyped_receipt_is_corrected(shop):
    def levels():
        [row] = shop.shell.json("stock", "show", "--sku", "CUP-GREEN")
        return row["on_hand"], row["incoming"]

    year = str(datetime.now(UTC).year + 1)
    announce = f"stock expect MAIN CUP-GREEN 100 --delivery PO-8 --date {year}-03-01"
    shop.run(f"{announce}\nstock receive MAIN CUP-GREEN 100 --delivery PO-8")
    shop.run(STOCK.span("stock adjust MAIN CUP-GREEN"))
    shop.run(f"stock expect MAIN CUP-GREEN 90 --delivery PO-8-rest --date {year}-03-15")
    shop.run(announce)  # importing the purchase orders again changes nothing
    assert levels() == (10, 90)
    shop.run("stock receive MAIN CUP-GREEN 90 --delivery PO-8-rest")
    assert levels() == (100, 0)


def test_a_return_label_is_saved_as_a_file(shop):
    shop.submit("A-1001")
    shop.run(*RETURNS.shell_blocks_under("Return labels"))
    [label] = Path().glob("*.html")
    assert "image/svg+xml" in label.read_text(encoding="utf-8")


def test_a_shop_requests_a_return(shop):
    shop.submit("A-1001")
    reason = commands.ReturnReason("wrong_size")
    request = commands.CreateReturn("A-1001", lines={1: 2}, reason=reason, approve=False, label=True)
    number = shop.client.execute(request, key="form-1").effect.return_number
    shop.pipeline.run_until_idle()
    assert (number, shop.attention()) == (1, [("A-1001", "return")])


@pytest.mark.parametrize("orderwright_settings", [{"warehouse_service": "manual"}])
def test_staff_list_print_and_ship_parcels(shop):
    shop.submit("WEB-2001", "WEB-2003")
    listing = shop.run(WAREHOUSE.span("orderwright parcels list"))
    assert ("WEB-2001" in listing, "WEB-2003" in listing) == (True, True)
    shop.run(WAREHOUSE.span("orderwright parcels shipped WEB-2001 --line"))
    assert [parcel.status for parcel in shop.order("WEB-2001").parcels] == ["delivered", "picking"]
    shop.run(*WAREHOUSE.shell_blocks_under("Print labels and packing slips"))
    assert "image/svg+xml" in shop.run("parcels labels WEB-2001 --parcel 2 --file -")
    assert Path("labels.html").read_text(encoding="utf-8").count("image/svg+xml") == 2
    assert "WEB-2003" in Path("slips.html").read_text(encoding="utf-8")
    Path("slips.html").unlink()
    shop.run(WAREHOUSE.span("orderwright parcels slips WEB-2001"))
    assert "WEB-2003" in Path("slips.html").read_text(encoding="utf-8")
    batch = shop.client.print_labels("WEB-2001", parcels=["WEB-2003/2"])
    assert batch.content.count(b"image/svg+xml") == 1

    for number, start in enumerate(["shipped WEB-2001", "shipped WEB-2001 --tracking", "short"]):
        shop.submit(f"W-{number}")
        command = WAREHOUSE.span(f"orderwright parcels {start}").replace("WEB-2001", f"W-{number}")
        shop.run(f"{command} --yes" if start == "short" else command)  # the records show a full shelf
    assert shop.order("W-0").outcome == "delivered"
    assert shop.order("W-1").parcels[0].tracking == "1Z 999 AA1"
    shop.run(WAREHOUSE.span("orderwright parcels shipped WEB-2001 --correct").replace("WEB-2001", "W-1"))
    assert shop.order("W-1").parcels[0].tracking == "1Z 999 AA2"
    [tea] = shop.client.get_stock("TEA").warehouses
    assert (tea.on_hand, tea.backordered) == (2, 1), "only the units allocated to WEB-2001 and WEB-2003 remain"


@pytest.mark.parametrize("orderwright_settings", [{"warehouse_service": "manual"}])
def test_staff_relabel_and_pull_parcels_that_changed_after_printing(shop):
    def call(command):
        code, out, err = shop.shell.call(*shlex.split(command.removeprefix("orderwright ")))
        shop.pipeline.run_until_idle()
        return code, out + err

    shop.submit("WEB-2004", "WEB-2005", "WEB-2006")
    shop.run(*WAREHOUSE.shell_blocks_under("Print labels and packing slips"))
    assert "already printed (label and packing slip)" in call("orders cancel WEB-2004 --dry-run")[1]
    shop.run("orders cancel WEB-2004")
    assert "already printed" in call("orders change WEB-2005 --ship-to address.json")[1]
    _, listing = call("parcels list")
    assert "CHANGED: Replace the label with the new one" in listing
    assert "DO NOT SHIP WEB-2004 parcel 1: the parcel was cancelled" in listing
    shop.run(*WAREHOUSE.shell_blocks_under("Print labels and packing slips"))
    assert Path("labels.html").read_text(encoding="utf-8").count("image/svg+xml") == 1

    code, batch = call(WAREHOUSE.span("orderwright parcels shipped WEB-2005"))
    assert (code, "DO NOT SHIP WEB-2004" in batch) == (4, True)
    assert shop.order("WEB-2005").parcels[0].status == "picking"
    revision = re.search(r"run: orderwright parcels shipped WEB-2005 .*--confirm (\S+)", batch)[1]
    shop.run(WAREHOUSE.span("orderwright parcels shipped WEB-2005 --confirm").replace("REVISION", revision))
    assert [shop.order(f"WEB-200{number}").captured for number in (5, 6)] == [3500] * 2

    assert shop.attention() == [("WEB-2004", "parcel_check")]
    assert "WEB-2004" in shop.run(WAREHOUSE.span("orderwright parcels list --to-pull"))
    shop.run(WAREHOUSE.span("orderwright parcels unpack"))
    assert (shop.attention(), shop.shell.json("parcels", "list", "--to-pull")) == ([], [])


@pytest.mark.parametrize("orderwright_settings", [{"warehouse_service": "manual"}])
def test_staff_see_personalization_and_ship_several_parcels(shop):
    shop.submit("WEB-2005", "WEB-2006")
    shop.submit("WEB-2007", lines=[{**LINES[0], "text": "For Mum"}, LINES[1]], gift_message="Enjoy", service="express")
    assert 'EXPRESS; PERSONALIZED CUP-BLUE: "For Mum"; GIFT: "Enjoy"' in shop.run("parcels list")
    assert "For Mum" in shop.run("orders show WEB-2007")
    Path("shipped.csv").write_text("order_id,tracking,carrier\nWEB-2007,1Z 999 AA1,UPS\n", encoding="utf-8")
    for start in ("WEB-2005", "--file"):
        shop.run(WAREHOUSE.span(f"orderwright parcels shipped {start}"))
    assert [shop.order(f"WEB-200{number}").captured for number in (5, 6, 7)] == [3500] * 3


@pytest.mark.parametrize("orderwright_settings", [{"warehouse_service": "manual"}])
def test_cancelled_parcels_that_left_are_charged_or_after_an_erasure_taken_back(shop):
    [report] = WAREHOUSE.shell_blocks_under("Report shipments")
    for order_id, customer_id in {"WEB-2004": "c-78", "A-1001": "c-79"}.items():  # an erased token cannot be charged
        shop.submit(order_id, customer_id=customer_id)
        shop.run(f"orders cancel {order_id}")
    shop.run("customers erase c-79 --reason request --yes")
    for order_id in ("WEB-2004", "A-1001"):  # the simulator does not track a refunded label
        shop.run(f"{report.strip().replace('WEB-2004', order_id)} --tracking T-{order_id}")
    assert shop.attention() == [("A-1001", "shipped_after_cancel"), ("WEB-2004", "shipped_after_cancel")]
    shop.run(WAREHOUSE.span("orders collect WEB-2004"))
    shop.run("orders parcel WEB-2004 1 delivered")
    shop.run(WAREHOUSE.span("returns create WEB-2004 --all --unbilled").replace("WEB-2004", "A-1001"))
    shop.run("returns receive A-1001 1 --restock --no-refund")
    assert [(order.outcome, order.captured) for order in map(shop.order, ("WEB-2004", "A-1001"))] == [
        ("delivered", 3500),
        ("cancelled", 0),
    ]
    assert (shop.attention(), shop.client.get_stock("TEA").available) == ([], 99)


@pytest.mark.parametrize("orderwright_settings", [{"warehouse_service": "manual", "carrier_service": "manual"}])
def test_staff_buy_labels_in_a_carriers_portal(shop):
    [block] = WAREHOUSE.shell_blocks_under("Use a carrier's portal")
    export, preview, ship = block.splitlines()

    def buy_labels():
        shop.run(export)
        header, *rows = Path("addresses.csv").read_text(encoding="utf-8").splitlines()
        lines = [f"{header},Tracking number", *(f"{row},0034{row[4:8]}" for row in rows)]
        Path("tracking.csv").write_text("\n".join(lines) + "\n", encoding="utf-8")
        return len(rows)

    shop.submit("WEB-2001", customer_id="c-78")
    assert buy_labels() == 1
    shop.run(preview)
    assert shop.order("WEB-2001").captured == 0
    shop.submit("WEB-2002")
    shop.run(ship)
    [parcel] = shop.order("WEB-2001").parcels
    assert (parcel.carrier, parcel.tracking, shop.order("WEB-2001").captured) == ("DHL", "00342001", 3500)
    assert buy_labels() == 1
    shop.submit("WEB-2003")
    assert buy_labels() == 1, "the address of WEB-2002 is already exported"
    shop.run("orders parcel WEB-2001 1 delivered")
    shop.run("customers erase c-78 --reason request --yes")
    code, _, error = shop.shell.call("parcels", "addresses", "WEB-2001")
    assert (code, "the customer's data was erased" in error) == (3, True)


def test_a_pickup_order_is_collected_or_cancelled(shop):
    for order_id, action, result in [
        ("WEB-2002", "parcels collected", ("closed", 3500)),
        ("WEB-2003", "orders cancel", ("cancelled", 0)),
    ]:
        shop.submit(order_id, service="pick-up")
        shop.run(WAREHOUSE.span("orderwright parcels ready").replace("WEB-2002", order_id))
        assert order_id in shop.run(WAREHOUSE.span("parcels list --ready"))
        shop.run(WAREHOUSE.span(f"orderwright {action}").replace("WEB-2002", order_id))
        assert (shop.order(order_id).status, shop.order(order_id).captured) == result


@pytest.mark.skipif(not shutil.which("jq"), reason="jq is not installed")
def test_attention_items_are_settled_and_dismissed(shop, tmp_path):
    preorder = {"not_before": "2099-01-01", "settled": [{"by": "Gift card", "amount": 2500}]}
    shop.submit("WEB-2004", **preorder)
    shop.run("orders cancel WEB-2004")
    shop.pipeline.configure_services(lost_share=1)
    shop.submit("WEB-2005", "#1 it's", "-2")
    [dismiss] = ORDERS.shell_blocks_under("Work through what needs attention")
    _refund, settle = ORDERS.shell_blocks_under("Refund a payment")
    in_bulk = r"""orderwright attention list --kind undelivered --json | jq -r '.[] | .order_id, .item' |
        xargs -r -d '\n' -n 2 orderwright attention dismiss --reason handled --"""
    assert settle.split(" --reason")[0] in " ".join(shop.run("attention list -o table").split())
    shop.run(dismiss + settle)
    assert len(shop.attention()) == 2
    run_script(f"set -o pipefail\n{in_bulk}", tmp_path, DATABASE_URL=shop.pipeline.database_url)
    shop.pipeline.run_until_idle()
    assert shop.attention() == []


def test_orders_are_found_held_and_cancelled_and_stock_is_changed(shop):
    shop.submit("WEB-2001", customer_id="c-79", email="grace@shop.example")
    shop.submit("WEB-2003", not_before="2099-01-01")
    _attention, by_email, order = map(shop.run, ORDERS.blocks("sh")[0].splitlines())
    assert ("WEB-2001" in by_email, "WEB-2003" in by_email) == (True, False)
    assert "WEB-2001: Finished" in order
    shop.run(*ORDERS.shell_blocks_under("Hold, release or cancel an order"))
    assert shop.order("WEB-2003").outcome == "cancelled"
    Path("in.csv").write_text("warehouse,sku,quantity\nMAIN,TEA,10\n", encoding="utf-8")
    assert "CUP-BLUE" in shop.run(*STOCK.shell_blocks_under("Receive and adjust stock"))
    assert shop.client.get_stock("CUP-BLUE").available == 100 - 3 + 100 - 2
    assert "broken in the aisle" in shop.run(*STOCK.shell_blocks_under("Find out why a level changed"))


def test_an_order_is_corrected_and_refunded(shop):
    shop.pipeline.configure_services(soft_decline_share=1, soft_recovery_share=0)
    shop.submit("WEB-2003")
    shop.pipeline.configure_services(soft_decline_share=0)
    Path("token.txt").write_text("tok_new\n", encoding="utf-8")
    for page, start in [
        (ORDERS, "orders change WEB-2003 --ship-to"),
        (DECLINED, "orders change WEB-2003 --payment"),
        (ORDERS, "orders parcel"),
    ]:
        shop.shell.run(f"orderwright {page.span(start)}")
        shop.pipeline.run_until_idle(deliver=False)
    assert (shop.order("WEB-2003").captured, shop.attention()) == (3500, [("WEB-2003", "undelivered")])
    shop.run(ORDERS.span("orders parcel WEB-2003 1 delivered"))
    assert (shop.order("WEB-2003").outcome, shop.attention()) == ("delivered", [])

    shop.submit("WEB-2001")
    refund, _settle = ORDERS.shell_blocks_under("Refund a payment")
    shop.run(refund)
    exit_code, _, _ = shop.shell.call(*refund.split()[1:])
    assert (exit_code, shop.order("WEB-2001").refunded) == (3, 500)
    shop.run(f"{refund.strip()} --yes\n")
    assert shop.order("WEB-2001").refunded == 1000
    shop.run(f"{refund.strip()} --key ticket-17\n" * 2)
    assert shop.order("WEB-2001").refunded == 1500


def test_a_phone_order_is_paid_by_bank_transfer_invoice_or_card(shop):
    [submit] = PHONE.blocks("sh")
    shop.run(submit)
    order = json.loads(Path("phone-order.json").read_text(encoding="utf-8"))
    del order["settled"]
    [invoice] = INVOICES.shell_blocks_under("Record a payment")
    assert re.search(r"INVOICE-1 .*24\.80.*24\.80", shop.run(invoice))
    assert not shop.client.list_orders(awaits_payment=True).items
    shop.client.submit(order | {"order_id": "PHONE-2", "payment": {"token": "tok_visa_4242"}})
    shop.pipeline.run_until_idle()
    orders = [shop.order(order_id) for order_id in ("PHONE-1", "INVOICE-1", "PHONE-2")]
    assert [order.outcome for order in orders] == ["delivered"] * 3
    assert [order.captured for order in orders] == [0, 0, 2480]
    methods = {row["order_id"]: row["payment_method"] for row in shop.shell.json("report", "sales")}
    assert methods == {"PHONE-1": "Bank transfer", "INVOICE-1": "Invoice", "PHONE-2": "gateway"}

    shop.run("payments refund INVOICE-1 --all")
    assert shop.attention() == [("INVOICE-1", "money_owed")]
    assert "refund" not in shop.run("orders emails INVOICE-1 --json")
    [item] = shop.shell.json("attention", "list")
    shop.run(item["command"])
    assert shop.attention() == []
    assert "refund" in shop.run("orders emails INVOICE-1 --json")


def test_csv_files_change_stock_and_cancel_orders(shop):
    shop.submit("A-1", not_before="2099-01-01")
    Path("in.csv").write_text("warehouse,sku,quantity\nMAIN,TEA,10\n", encoding="utf-8")
    Path("count.csv").write_text("warehouse,sku,quantity,reason\nMAIN,TEA,-3,broken\n", encoding="utf-8")
    Path("list.csv").write_text("order_id\nA-1\n", encoding="utf-8")
    for _ in range(2):
        shop.run("stock receive --file in.csv --delivery truck-3")
        shop.run("stock adjust --file count.csv --key count-2026-06")
        shop.run(Page("docs/reference/file-formats.md").span("orders cancel --file"))
    assert (shop.client.get_stock("TEA").available, shop.order("A-1").outcome) == (107, "cancelled")


@pytest.mark.parametrize("orderwright_settings", [{"warehouse_service": "manual"}])
def test_an_order_on_the_pick_list_is_edited(shop):
    for sku in ("CUP-RED", "SAUCER"):
        shop.pipeline.receive_stock(sku, 10)
    shop.submit("WEB-2003")
    [edits] = ORDERS.shell_blocks_under("Edit an order")
    _, _, preview = shop.shell.call(*shlex.split(edits.splitlines()[0])[1:])
    assert "revision 1" in preview
    shop.run(edits)
    shop.run("parcels shipped WEB-2003")
    order = shop.order("WEB-2003")
    assert {line.sku: line.shipped for line in order.lines} == {"CUP-BLUE": 0, "TEA": 0, "CUP-RED": 3, "SAUCER": 2}
    assert (order.total, order.captured, len(order.parcels)) == (4200, 4200, 1)
    assert {kind for _, kind in shop.attention()} == {"parcel_check"}

    shop.submit("WEB-2004")
    shop.run("orders edit WEB-2004 --swap 1x2:CUP-RED:25.00 --paid-by Cash")
    order = shop.order("WEB-2004")
    assert (order.lines[2].sku, order.lines[2].quantity, order.total) == ("CUP-RED", 2, 4000)
