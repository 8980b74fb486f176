"""SKU fields, and product names on the warehouse's pages. Order `o1` has a T-shirt and a cap without a name."""

import base64

import pytest

from orderwright import commands
from orderwright.application.back_office.shipping.packing import UnpackParcel
from orderwright.domain.process import Policy
from orderwright.domain.values import OrderLine
from orderwright.entrypoints.web.dashboard.roles import Role
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive
from tests.kit.web.browser import Browser, ParsedPage
from tests.kit.web.users import PASSWORD, add_users

SMALL = 'T-shirt "S" <b>حرير</b>'
UNKNOWN = f"The SKU tee-navy-s is unknown. Did you mean TEE-NAVY-S ({SMALL})?"


def line(number, sku, name=""):
    return OrderLine(number=number, sku=sku, name=name, quantity=1, amount=1000)


def text(response):
    return " ".join(ParsedPage(response.text).text.replace("\N{MULTIPLICATION SIGN}", "x").split())


@pytest.fixture(autouse=True)
def orders(shop, database):
    shop.policy = Policy(sender="person")
    for sku in ("TEE-NAVY-S", "TEE-NAVY-M", "CAP"):
        shop.receive(sku, 10)
    shop.place_lines("o0", line(1, "TEE-NAVY-S", SMALL), line(2, "CAP", "Wool cap"))
    shop.place_lines("o1", line(1, "TEE-NAVY-M", "T-shirt, M"), line(2, "CAP"))
    shop.worker()
    drive(shop, lambda: all("PickAccepted" in shop.event_types(name) for name in ("o0", "o1")), wake_ready_jobs=True)
    catch_up(database)


def test_a_signed_in_user_gets_suggestions_and_no_form_embeds_them(dashboard, database):
    add_users(database, Role.LOOK, Role.OPERATE)
    browser = Browser(dashboard)
    assert "TEE-NAVY-S" not in browser.get("/products?text=tee").text
    browser.sign_in(Role.LOOK, PASSWORD)
    assert browser.get("/products?text=wool").json == [{"sku": "CAP", "name": "Wool cap", "available": 8}]
    assert browser.get("/products?text=+").json == []
    browser.sign_in(Role.OPERATE, PASSWORD)
    for path in (
        "/edit/o1",
        "/orders",
        "/stock/incoming",
        *(f"/stock/{name}" for name in ("receive", "count", "adjust")),
    ):
        page = browser.get(path).text
        assert ('data-suggest="/products"' in page, "TEE-NAVY-S" in page) == (True, False), path


def test_an_unknown_sku_is_named_at_its_field_and_only_its_accepted_spelling_passes(shop, admin):
    refused = admin.review("/order/o1", "/edit/", line_1_sku="tee-navy-s")
    assert (refused.status_code, UNKNOWN in text(refused), "Confirm" in text(refused)) == (409, True, False)
    assert 'aria-describedby="unknown-line_1_sku"' in refused.text
    assert admin.confirm(refused).status_code == 409
    accepted = {"accepted:line_1_sku": "tee-navy-s"}
    assert admin.confirm(refused, line_1_sku="tee-navy-x", **accepted).status_code == 409

    unnamed = admin.confirm(refused, **accepted)
    assert (unnamed.status_code, "tee-navy-s has no name yet" in text(unnamed)) == (409, True)
    assert "<details open><summary>Swap options" in unnamed.text
    review = admin.confirm(unnamed, line_1_name="Small tee")
    review = admin.confirm(admin.confirm(review, edit="1"))  # the box stays checked
    admin.follow(admin.confirm(review))
    assert [(line.sku, line.name) for line in shop.view("o1").order.editing.lines] == [("tee-navy-s", "Small tee")]


def test_a_program_that_posts_the_released_fields_can_still_receive_a_new_sku(shop, admin):
    fields = {"id": "a" * 32, "warehouse": "MAIN", "sku": "NEW", "quantity": "2", "delivery": "D-1", "confirmed": ""}
    admin.follow(admin.confirm(admin.post("/stock/receive", fields)))
    assert shop.stock("NEW", "MAIN").on_hand == 2


def test_a_filter_that_finds_nothing_names_the_nearest_sku(admin):
    for path in ("/stock", "/orders"):
        assert UNKNOWN in text(admin.get(f"{path}?sku=tee-navy-s"))
    assert "unknown" not in text(admin.get("/warehouse?sku=tee-navy-s"))  # this filter ignores case
    assert "Did you mean CAP (Wool cap)?" in text(admin.get("/warehouse?sku=CAPS"))


def test_a_name_in_another_order_reaches_only_staff(admin):
    assert "Wool cap" not in text(admin.get("/slips?parcel=o1/1"))
    refused = admin.review("/order/o1", "/edit/", line_1_sku="TEE-NAVY-S")
    assert (refused.status_code, f'Another order calls it "{SMALL}"' in text(refused)) == (409, True)


def test_an_exchange_asks_for_the_name_and_lists_show_each_lines_own(shop, admin, database, runtime):
    handler = runtime.handler()
    handler.execute(commands.ShipParcel("o1", parcel=1, tracking="T1"), actor="staff")
    drive(shop, lambda: "HandedOver" in shop.event_types("o1"), wake_ready_jobs=True)
    handler.execute(commands.CreateReturn("o1", lines={1: 1}, approve=False), actor="staff")
    shop.place_lines("o2", line(1, "TEE-NAVY-M", "T-shirt bio, marine"))
    catch_up(database)
    for path in ("/attention", "/returns"):
        page = text(admin.get(path))
        assert ("T-shirt, M" in page, "marine" in page) == (True, False), path

    handler.execute(commands.ApproveReturn("o1", number=1), actor="staff")
    handler.execute(commands.ReceiveReturn("o1", number=1, restock=False), actor="staff")
    refused = admin.review("/order/o1", "/settle-return/", resolution="replace", **{"sku-1": "TEE-NAVY-S"})
    assert (refused.status_code, "TEE-NAVY-S has no name yet" in text(refused)) == (409, True)
    review = admin.confirm(refused, **{"name-1": "Small tee"})
    assert "T-shirt, M is exchanged for Small tee (TEE-NAVY-S)." in text(review)
    admin.follow(admin.confirm(review))
    assert [line.name for line in shop.view("o1-R1").placed.lines] == ["Small tee"]


def test_swapped_and_nameless_lines_show_the_names_from_a_delivery_and_the_totals_have_one_row_per_sku(
    shop, admin, database
):
    delivery = {"id": "a" * 32, "warehouse": "MAIN", "delivery": "D-1", "confirmed": ""}
    lines = f"SKU;Name (en);Name (de);Quantity\nCAP;Wool cap;Mütze;1\nTEE-NAVY-S;{SMALL};;1"
    admin.follow(admin.confirm(admin.post("/stock/receive", delivery | {"lines": lines})))
    assert "Wool cap" in text(admin.get("/edit/o1"))
    admin.follow(admin.submit("/order/o1", "/edit/", line_1_sku="TEE-NAVY-S"))
    drive(shop, lambda: shop.event_types("o1").count("PickAccepted") == 2, wake_ready_jobs=True)
    catch_up(database)
    assert f"Put in 1 x {SMALL} (TEE-NAVY-S)" in text(admin.get("/warehouse?tab=needs_correction"))
    for path in ("/warehouse/parcel/1/o1", "/pack/1/o1", "/slips?parcel=o1/1"):
        page = text(admin.get(path))
        assert (SMALL in page, "Wool cap" in page) == (True, True), path
    assert SMALL in text(admin.get("/order/o1"))
    shop.handler.execute(UnpackParcel("o1", parcel=1), actor="test")  # both parcels are then in one tab
    catch_up(database)
    listed = text(admin.get("/warehouse"))
    assert (listed.count(SMALL), listed.count("Wool cap")) == (3, 3)
    assert f"2 CAP Wool cap 2 TEE-NAVY-S {SMALL}" in listed


def test_slips_carry_the_shop_name_and_one_copy_of_its_logo_and_print_without_the_file(make_dashboard, tmp_path):
    logo = tmp_path / "logo.svg"
    logo.write_bytes(b'<svg xmlns="http://www.w3.org/2000/svg"/>')
    dashboard = make_dashboard(customer_shop_name="Tea & <Co>", customer_logo=logo)
    admin = Browser(dashboard).open_startup_link(dashboard)
    slips = admin.get("/slips?parcel=o0/1&parcel=o1/1")
    assert (text(slips).count("Tea & <Co>"), slips.text.count(base64.b64encode(logo.read_bytes()).decode())) == (2, 1)
    logo.unlink()
    assert "Tea & <Co>" in text(admin.get("/slips?parcel=o0/1"))
