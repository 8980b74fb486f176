"""Test the address export and the tracking upload of a shop that buys its labels in a carrier's portal."""

import csv
import dataclasses
import io
import re

import pytest
from msgspec import json
from msgspec.structs import replace
from openpyxl import load_workbook
from typer.testing import CliRunner
from werkzeug.datastructures import MultiDict

from orderwright.application.back_office.orders.commands import ChangeAddress, HoldOrder, ReleaseOrder
from orderwright.application.back_office.orders.flag_shop_change import FlagShopChange
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.order.events import HoldReason, Service, SettledElsewhere
from orderwright.domain.personal import Person, Sealed
from orderwright.domain.process import Policy
from orderwright.domain.values import Address
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard.passwords import hash_password
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.gateways.offline_adapters import ManualLabelCarrier
from tests.kit.orders import OSLO, an_order
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive, order_placed_request
from tests.kit.stock_exports import workbook
from tests.kit.web.browser import Browser, ParsedPage

DRESDEN = Address(
    name="=1+1", company="Müller, Söhne", street="Weg 1", postal_code="01067", city="Dresden", country="DE"
)
PERSON = Person(customer_id="c1", ship_to=DRESDEN, phone="+49 351 000000", email="c1@example.com")
ORDERS = ["007", "-b", "pickup"]
PASSWORD = "a long passphrase for tests"


def await_pick_list(shop, database):
    def is_listed(order_id):
        view = shop.view(encode_id(order_id))
        return any(p.picking and p.address == view.order.address for p in view.fulfillments.values())

    drive(shop, lambda: all(map(is_listed, ORDERS)), wake_ready_jobs=True)
    catch_up(database)


@pytest.fixture
def dashboard(shop, database, make_dashboard):
    """Three parcels: `007` goes to Dresden and is cash on delivery, `-b` goes to Oslo, and `pickup` stays."""
    shop.policy = Policy(sender="person")
    for name in ("buy_label", "refund_label"):
        setattr(shop.world.services.carrier, name, getattr(ManualLabelCarrier(), name))
    shop.receive("cup")
    shop.receive("pot")
    on_delivery = {"payment_token": "", "settled": (SettledElsewhere(by="COD", amount=4499),), "cash_on_delivery": 4499}
    for order in (
        replace(an_order(order_id="007"), person=Sealed(owner="", text=json.encode(PERSON).decode()), **on_delivery),
        an_order(order_id=encode_id("-b")),
        replace(an_order(order_id="pickup"), service=Service.PICK_UP),
    ):
        shop.store.append([order_placed_request(order, shop.store, shop.policy)])
    shop.worker()
    await_pick_list(shop, database)
    products = {"cup": {"weight_g": 200}, "pot": {"weight_g": 500}}
    return make_dashboard(
        warehouse_service="manual", carrier_service="manual", products=products, packaging_weight_g=50
    )


def text(response):
    return " ".join(ParsedPage(response.text).text.split())


def upload(browser, content, carrier="DHL"):
    return browser.post("/tracking-file", {"file": (io.BytesIO(content.encode()), "portal.csv"), "carrier": carrier})


def confirm(browser, response, inputs="hidden"):
    fields = re.findall(f'type="(?:{inputs})" name="(.*?)" value="(.*?)"', response.text)
    return browser.post("/ship-parcels", MultiDict(fields))


def with_tracking(export, first=1):
    header, *rows = export.splitlines()
    return "".join([f"{header},Tracking\n", *(f"{row},00340{number}\n" for number, row in enumerate(rows, first))])


def tracking(shop, order_id):
    parcel = shop.view(encode_id(order_id)).fulfillments[1]
    return (parcel.carrier, parcel.tracking) if parcel.has_left() else None


def test_a_tracking_file_that_is_not_unicode_ships_only_with_its_encoding(shop, admin):
    def upload_as(encoding):
        content = "Reference;Carrier;Tracking\r\n-b/P1;Česká pošta;DR1234\r\n".encode("cp1250")
        return admin.post("/tracking-file", {"file": (io.BytesIO(content), "portal.csv"), "encoding": encoding})

    refused = upload_as("")
    assert refused.status_code == 409
    assert all(part in text(refused) for part in ("line 2 ", "CSV UTF-8", 'under "File encoding"'))
    assert '<option value="cp1250">' in refused.text
    confirm(admin, upload_as("cp1250"), "hidden|checkbox")
    assert tracking(shop, "-b") == ("Česká pošta", "DR1234")


def test_the_export_has_what_a_portal_needs_and_no_formula(admin):
    response = admin.get("/addresses")
    assert response.headers["Content-Disposition"] == "attachment; filename=addresses.csv"
    dresden, oslo = csv.DictReader(io.StringIO(response.text))
    assert {name: value for name, value in dresden.items() if value} == {
        "reference": "007/P1",
        "name": "'=1+1",
        "company": "Müller, Söhne",
        "street": "Weg 1",
        "postal_code": "01067",
        "city": "Dresden",
        "country": "DE",
        "email": "c1@example.com",
        "phone": "+49 351 000000",
        "weight_kg": "1.150",
        "weight_g": "1150",
        "service": "standard",
        "cash_on_delivery": "44.99",
        "currency": "EUR",
        "warehouse": "north",
        "weight_oz": "40.6",
    }
    assert (oslo["reference"], oslo["cash_on_delivery"]) == ("'-b/P1", "")

    sheet = load_workbook(io.BytesIO(admin.get("/addresses?format=xlsx&parcel=007/1").data)).active
    header, row = sheet.rows
    filled = {name.value: cell for name, cell in zip(header, row, strict=True) if cell.value}
    assert [filled[name].value for name in ("name", "postal_code", "phone")] == ["=1+1", "01067", "+49 351 000000"]
    assert {cell.data_type for cell in filled.values()} == {"s"}


def test_the_export_has_ounces_and_inches(dashboard, runtime, make_dashboard):
    products = {"cup": {"weight_g": 100}, "pot": {"weight_g": 154}}  # one pound in all
    runtime.web_users().add("packer", "warehouse", hash_password(PASSWORD))
    browser = Browser(make_dashboard(carrier_service="manual", products=products, parcel_size_cm=(30.48, 20, 10.16)))
    browser.sign_in("packer", PASSWORD)
    [row] = csv.DictReader(io.StringIO(browser.get("/addresses?parcel=007/1").text))
    assert [row[name] for name in ("weight_oz", "length_in", "width_in", "height_in")] == ["16.0", "12", "7.9", "4"]


def test_a_parcel_with_an_unknown_amount_to_collect_is_not_exported(shop, admin):
    shop.handler.execute(FlagShopChange("007", change="edited"), actor="test")
    shop.handler.execute(ReleaseOrder("007"), actor="test")
    assert "The amount to collect is unknown" in admin.page("/addresses?parcel=007/1", 409).text


def test_the_export_needs_the_warehouse_role_and_is_logged(shop, dashboard, runtime):
    browsers = {role: Browser(dashboard) for role in ("look", "warehouse")}
    for role, browser in browsers.items():
        runtime.web_users().add(role, role, hash_password(PASSWORD))
        browser.sign_in(role, PASSWORD)
    assert [browser.get("/addresses").status_code for browser in browsers.values()] == [403, 200]
    assert [upload(browser, "order,tracking\n007,1\n").status_code for browser in browsers.values()] == [403, 200]
    assert shop.store.sql("SELECT who, what FROM web_openings ORDER BY id") == [
        ("web:warehouse", "address of parcel 1 of order 007"),
        ("web:warehouse", "address of parcel 1 of order -b"),
    ]


def test_the_export_names_each_parcel_that_it_skips(shop, admin, database, tmp_path):
    shop.handler.execute(HoldOrder("-b", reason=HoldReason.OTHER), actor="test")
    page = admin.get("/addresses?format=xlsx&parcel=007/1&parcel=-b/1&parcel=pickup/1")
    assert ("The order is on hold" in page.text, "It is a store pickup" in page.text) == (True, True)
    [others] = [link for link in ParsedPage(page.text).links if link.startswith("/addresses")]
    assert admin.get(others).data.startswith(b"PK")

    arguments = ["parcels", "addresses", "--file", str(tmp_path / "a.csv"), "--", "007", "-b"]
    result = CliRunner().invoke(app, arguments, env={"DATABASE_URL": database})
    assert (result.exit_code, "skipped -b/1: the order is on hold" in result.output) == (4, True)
    assert len((tmp_path / "a.csv").read_text(encoding="utf-8").splitlines()) == 2
    assert "the file has no weight for 007/1" in result.output  # the command has no `products` setting


def test_the_exported_file_with_a_tracking_column_ships_its_parcels_once(shop, admin):
    review = upload(admin, with_tracking(admin.get("/addresses").text) + "typo" + "," * 24 + "9\n")
    assert "typo line 4 Label 9 There is no such order" in text(review)
    assert ("DHL 003401" in text(review), "Dresden" in review.text) == (True, False)
    assert tracking(shop, "007") is None
    assert "Shipped 2 parcels" in admin.follow(confirm(admin, review))
    assert "no parcel was shipped twice" in admin.follow(confirm(admin, review))
    assert [tracking(shop, "007"), tracking(shop, "-b")] == [("DHL", "003401"), ("DHL", "003402")]


def test_a_parcel_whose_address_changed_after_the_export_ships_only_once_confirmed(
    shop, admin, runtime, database, tmp_path
):
    old = with_tracking(admin.get("/addresses").text)
    keys = runtime.storage.key_store()
    shop.world._outside = DecryptingGateway(shop.world.services.gateways(), keys)
    handler = dataclasses.replace(shop.handler, key_store=keys)
    handler.execute(ChangeAddress("007", address=OSLO), actor="test")
    await_pick_list(shop, database)
    reason = "The address changed after printing"

    (tmp_path / "old.csv").write_text(old, encoding="utf-8")
    arguments = ["parcels", "shipped", "--file", str(tmp_path / "old.csv"), "--dry-run"]
    result = CliRunner().invoke(app, arguments, env={"DATABASE_URL": database})
    assert (result.exit_code, reason in result.output) == (4, True)
    review = upload(admin, old)
    assert "--tracking '<new number>' " in result.output
    assert f"{reason}. Cancel the old label in the carrier's portal. Export the address again" in text(review)
    result = text(confirm(admin, review))
    assert ("1 row was skipped." in result, "Correct each parcel, and upload the file again." in result) == (True, True)
    assert [tracking(shop, "007"), tracking(shop, "-b")] == [None, ("DHL", "003402")]

    export = admin.get("/addresses?parcel=007/1").text
    assert "Oslo" in export
    both_rows = with_tracking(export, first=7) + old.splitlines()[1]
    review = upload(admin, both_rows)
    assert ("007/P1V2" in export, "The row is from an older export" in text(review)) == (True, True)
    assert "1 row will be skipped. Do not give the carrier a parcel with a skipped row's label." in text(review)
    assert "Label 003401 The row is from an older export" in text(review)
    confirm(admin, review)
    assert tracking(shop, "007") == ("DHL", "003407")


def test_a_repeated_upload_does_not_tell_the_packer_to_withhold_shipped_parcels(admin):
    rows = with_tracking(admin.get("/addresses").text)
    confirm(admin, upload(admin, rows))

    review = text(upload(admin, rows))

    assert ("Already reported as shipped: " in review, "007 parcel 1" in review) == (True, True)
    assert "Do not give" not in review


def test_the_empty_tab_to_print_explains_its_button_for_the_slips_of_exported_parcels(admin, database):
    admin.get("/addresses")
    admin.get("/slips?parcel=pickup/1")
    catch_up(database)

    page = text(admin.get("/warehouse?tab=to_print"))

    assert ("Print 2 new slips" in page, "still need printing are in the other tabs" in page) == (True, True)


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        ("", "the file has no header row"),
        ("reference,tracking\n007/P1,3.4E+19\n", "line 2: a spreadsheet formatted the tracking number"),
        ("reference,tracking\n" + "007/P1,1\n" * 1001, "limited to 1,000 parcels"),
    ],
    ids=["empty", "rounded", "long"],
)
def test_an_unreadable_file_returns_to_the_form_with_the_cause(admin, content, reason):
    response = upload(admin, content)
    assert (reason in text(response), 'type="file"' in response.text) == (True, True)


def test_staff_upload_a_workbook_with_other_headers(admin, shop):
    admin.get("/addresses")
    content = workbook([["Référence", "Parcel number"], ["007/P1", "8R001"], [None, "8R002"]])
    assert "Use other headers" in text(admin.post("/tracking-file", {"file": (io.BytesIO(content), "a.xlsx")}))
    names = {"order_column": "Référence", "tracking_column": "Parcel number", "carrier": "DHL"}
    review = admin.post("/tracking-file", {"file": (io.BytesIO(content), "a.xlsx"), **names})
    assert "line 3 The row names no order" in text(review)
    confirm(admin, review)
    assert tracking(shop, "007") == ("DHL", "8R001")


def test_shipping_without_a_tracking_number_is_never_silent(admin, database):
    review = admin.post("/ship-parcels/preview", {"parcel": "007/1"})
    assert "1 parcel has no tracking number" in text(review)
    assert '<input type="checkbox" required>' in review.text
    assert "no tracking number" not in text(upload(admin, "order,tracking\n007,1\n"))
    assert "Tracking: must be at most 64" in text(upload(admin, "order,tracking\n007,№1\n"))
    assert "Tracking" not in admin.get("/slip/1/007").text
    form = {"id": "0" * 32, "confirmed": ""}
    assert "has no tracking number" in text(admin.post("/shipped/1/007", form))
    assert "has no tracking number" not in text(admin.post("/shipped/1/007", form | {"tracking": "1"}))
    result = CliRunner().invoke(app, ["parcels", "shipped", "007", "pickup"], env={"DATABASE_URL": database})
    assert "the customers get no tracking number for 007 parcel 1;" in result.output


def test_no_page_shows_the_placeholder_of_a_portal_label_as_a_second_reference(admin):
    for path in ("/warehouse", "/warehouse/parcel/1/007", "/pack/1/007", "/order/007", "/slip/1/007"):
        shown = re.sub("<details.*?</details>", "", admin.get(path).text, flags=re.DOTALL)  # without the raw events
        assert "007-1" not in ParsedPage(shown).text, path


def test_the_main_action_is_the_export_and_then_the_tracking_file(admin, database):
    def main_action(tab):
        [title] = re.findall('class="button" href="[^"]+">([^<]+)', admin.get(f"/warehouse?tab={tab}").text)
        return title

    assert main_action("to_print") == "Export 2 new addresses"
    admin.get(admin.get("/addresses?unprinted=yes").location)
    catch_up(database)
    assert (main_action("to_print"), main_action("printed")) == ("Print 3 new slips", "Upload tracking file")


def test_the_cli_tables_show_a_tracking_number_only_after_staff_have_entered_it(dashboard, shop, database):
    def run(line):
        result = CliRunner().invoke(app, line.split(), env={"DATABASE_URL": database, "COLUMNS": "300"})
        assert result.exit_code == 0, result.output
        return result.stdout

    placeholder = shop.view("007").fulfillments[1].tracking
    for line in ("parcels list", "orders show 007"):
        assert placeholder not in run(line)
        assert f'"{placeholder}"' in run(f"{line} --json")
    assert "is_numbered" not in run("parcels list --json")
    run("parcels shipped 007 --tracking 00340434161094042557")
    catch_up(database)
    assert "00340434161094042557" in run("orders show 007")


def test_the_preview_and_the_result_list_a_parcels_second_box(admin, shop):
    admin.get("/addresses")
    preview = upload(admin, "reference,tracking number\n007/P1,003401\n007/P1,003402\n")
    result = confirm(admin, preview)
    for page in (text(preview), text(result)):
        assert "007 parcel 1: 003402" in page
        assert "skipped" not in page
    assert "Shipped 1 parcel" in text(result)
    assert tracking(shop, "007") == ("DHL", "003401")
