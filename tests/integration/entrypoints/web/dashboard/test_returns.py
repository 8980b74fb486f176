"""Returns, exchanges and reshipments through the dashboard's forms."""

import csv
from urllib.parse import urlencode

import pytest

from orderwright import commands
from orderwright.domain.order.events import Fee
from orderwright.domain.process.core.attention_item import Action, ActionName, Condition
from orderwright.domain.values import OrderLine, Units
from orderwright.entrypoints.web.dashboard.action_buttons import buttons
from orderwright.entrypoints.web.dashboard.roles import Role
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive
from tests.kit.web.browser import Browser, ParsedPage
from tests.kit.web.users import PASSWORD, add_users

TIMES = "\N{MULTIPLICATION SIGN}"


@pytest.fixture(autouse=True)
def delivered(shop):
    shop.receive("cup", 3)
    shop.place_lines("o1", OrderLine(number=1, sku="cup", quantity=3, amount=3000))
    shop.worker()
    drive(shop, lambda: shop.closed("o1") and shop.is_idle(), wake_ready_jobs=True)


def text(response):
    return ParsedPage(response.text).text.replace(TIMES, "x")


def test_a_return_is_created_received_and_refunded_once(shop, admin, database):
    assert "enter at least one unit" in text(admin.review("/order/o1", "/create-return/"))
    assert "2 returned" not in admin.follow(admin.submit("/order/o1", "/create-return/", **{"line-1": "2"}))
    catch_up(database)
    fields = {"damaged-1": "1", "resolution": "refund"}
    assert "Fee: enter the amount in EUR" in text(admin.review("/returns", "/receive-return/", fee="1,000", **fields))
    review = admin.review("/returns?status=approved", "/receive-return/", fee="2.50", **fields)
    assert "Receive 2 units, complete the return of 2 x cup and refund €17.50\n" in text(review)
    assert "Goods written off 1" in text(review)
    assert "This restocks 1 unit at MAIN.A fee of €2.50 is withheld." in text(review)
    assert not shop.view("o1").payment.refunds
    assert "€17.50 not yet refunded, after a fee of €2.50" in admin.follow(admin.confirm(review))
    assert "already submitted" in admin.follow(admin.confirm(review))
    assert [refund.amount() for refund in shop.view("o1").payment.refunds.values()] == [1750]
    assert "cup 2 returned" in " ".join(admin.page("/order/o1").text.split())
    assert "No returns with this status" in admin.page("/returns?status=approved").text


def test_the_warehouse_role_receives_a_return_but_cannot_settle_it(shop, database, make_dashboard):
    shop.handler.execute(commands.CreateReturn("o1", lines={1: 2}), actor="shop")
    catch_up(database)
    add_users(database, Role.WAREHOUSE)
    staff = Browser(make_dashboard(show_personal_data=True))
    staff.sign_in(Role.WAREHOUSE, PASSWORD)
    form = text(staff.get("/receive-return/1/o1"))
    assert [word for word in ("Refund", "Exchange", "No compensation", "Oslo") if word in form] == []
    for resolution in ("refund", "replace", "none"):
        assert staff.review("/returns", "/receive-return/", resolution=resolution).status_code == 403

    order_page = staff.follow(staff.submit("/returns", "/receive-return/", **{"damaged-1": "1"}))
    assert "Return 1 is received." in order_page
    assert "Oslo" not in order_page
    view = shop.view("o1")
    assert (view.returns.by_number[1].status, shop.stock("cup", "MAIN").on_hand) == ("received", 1)
    assert not view.payment.refunds
    assert staff.get("/settle-return/1/o1").status_code == 403
    catch_up(database)
    assert "/order/o1" in staff.page("/attention").links


@pytest.mark.parametrize(("settings", "promise"), [({}, "gets an email"), ({"mail_service": "none"}, "gets no email")])
def test_the_forms_say_whether_the_customer_gets_an_email(shop, make_dashboard, settings, promise):
    dashboard = make_dashboard(**settings)
    staff = Browser(dashboard).open_startup_link(dashboard)
    assert promise in text(staff.review("/order/o1", "/create-return/", **{"line-1": "1"}))
    shop.handler.execute(commands.CreateReturn("o1", lines={1: 1}, approve=False), actor="shop")
    assert promise in text(staff.get("/approve-return/1/o1"))
    assert promise in text(staff.get("/reject-return/1/o1"))


def test_requests_are_reviewed_and_exchanged_from_the_needs_attention_list(shop, admin, database):
    for key in "abc":
        shop.handler.execute(commands.CreateReturn("o1", lines={1: 1}, approve=False), actor="shop", key=key)
    catch_up(database)
    form = admin.get("/approve-return/1/o1")
    assert "Return 1 is approved." in admin.follow(admin.confirm(form))  # the form is the only confirmation
    assert "already submitted" in admin.follow(admin.confirm(form))
    admin.follow(admin.review("/attention", "/reject-return/2/"))
    admin.follow(admin.review("/order/o1", "/cancel-return/3/"))
    admin.follow(admin.submit("/order/o1", "/receive-return/1/"))
    catch_up(database)
    review = admin.review("/attention", "/settle-return/1/", resolution="replace", **{"sku-1": "pot"})
    assert "The SKU pot is unknown" in text(review)
    review = admin.confirm(review, **{"accepted:sku-1": "pot"})
    assert "cup is exchanged for pot" in text(review)
    admin.follow(admin.confirm(review))
    assert [item.status for item in shop.view("o1").returns.by_number.values()] == ["settled", "rejected", "cancelled"]
    assert shop.view("o1-R1").order.placed.lines[0].sku == "pot"
    assert "/order/o1-R1" in admin.page("/order/o1").links
    assert "/order/o1" in admin.page("/order/o1-R1").links


def test_a_reshipment_asks_about_earlier_refunds_and_can_be_refunded_after_cancellation(shop, admin):
    shop.handler.execute(commands.RefundOrder("o1", lines={1: 1}), actor="staff")
    address = {"name": "Test Customer", "street": "Weg 2", "postal_code": "1010", "city": "Wien", "country": "AT"}
    question = admin.review("/order/o1", "/resolve-parcel/1/", problem="damaged", resolution="replace", **address)
    assert "Deduct them" in text(question)
    review = admin.confirm(question, earlier_refunds="deduct")
    assert "Replace 2 x cup and create order o1-R1 at no extra charge" in text(review)
    admin.follow(admin.confirm(review))
    assert shop.view("o1-R1").order.placed.country == "AT"
    shop.handler.execute(commands.CancelOrder("o1-R1"), actor="staff")
    drive(shop, lambda: shop.closed("o1-R1"), wake_ready_jobs=True)
    assert "refund €20.00" in admin.follow(admin.submit("/order/o1-R1", "/resolve-replacement/", resolution="refund"))


def test_reports_list_returned_units_and_link_replacements(shop, admin):
    def report(name, *columns):
        rows = csv.DictReader(admin.get(f"/reports?report={name}&from=2020-01-01").text.splitlines())
        return [tuple(row[column] for column in columns) for row in rows]

    shop.receive("pot", 1)
    for command in (
        commands.RefundOrder("o1", lines={1: 1}),
        commands.CreateReturn("o1", lines={1: 2}),
        commands.ReceiveReturn("o1", number=1, restock=False),
        commands.SettleReturn("o1", number=1, resolution="refund", fee=100, earlier_refunds="deduct"),
        commands.ResolveParcel("o1", problem="damaged", resolution="replace", skus={1: "pot"}),
    ):
        shop.handler.execute(command, actor="staff")
    drive(shop, lambda: shop.closed("o1-R2"), wake_ready_jobs=True)
    assert report("returns", "action", "quantity", "refund", "fee", "replacement_id") == [
        ("requested", "2", "0.00", "0.00", ""),
        ("written_off", "2", "0.00", "0.00", ""),
        ("refunded", "1", "9.00", "1.00", ""),
        ("already_refunded", "1", "0.00", "0.00", ""),
        ("claimed", "1", "0.00", "0.00", ""),
        ("replaced", "1", "0.00", "0.00", "o1-R2"),
    ]
    assert report("shipments", "order_id", "original_order_id") == [("o1", ""), ("o1-R2", "o1")]


def test_the_button_for_lacking_units_suggests_only_those(admin):
    units = (Units(line=1, sku="cup", quantity=1),)
    [button] = buttons(
        [
            Action(
                ActionName.RESHIP_PARCEL, "o1", parcel=1, units=units, reason="lost", when=Condition.PARCEL_LACKED_UNITS
            )
        ]
    )
    review = admin.review(
        f"/resolve-parcel/1/o1?{urlencode(button.arguments)}",
        "/resolve-parcel/1/",
        problem="lost",
        resolution="replace",
    )
    assert "Replace 1 x cup" in text(review)


def test_the_buttons_of_a_lost_parcel_open_their_forms(shop, admin, database):
    shop.handler.execute(commands.RefundOrder("o1", amount=100), actor="staff")
    shop.handler.execute(commands.RecordDelivery("o1", parcel=1, outcome="lost", correct=True), actor="staff")
    catch_up(database)
    links = [link for link in admin.page("/attention").links if link.startswith(("/resolve-parcel/", "/dismiss/"))]
    assert links == ["/resolve-parcel/1/o1", "/dismiss/o1?item=parcel-1"]
    assert [admin.get(link).status_code for link in links] == [200, 200]


@pytest.fixture
def wrapped(shop):
    """The delivered order o2, with goods of 40.00, shipping of 4.99 and gift wrapping of 3.00."""
    shop.receive("cup", 3)
    shop.receive("pot", 1)
    shop.place("o2", fees=(Fee(name="gift wrapping", amount=300),), total=4799)
    drive(shop, lambda: shop.closed("o2") and shop.is_idle(), wake_ready_jobs=True)


@pytest.mark.usefixtures("wrapped")
def test_the_refund_of_a_wholly_lost_order_includes_its_charges(shop, admin):
    review = text(admin.review("/order/o2", "/resolve-parcel/1/", problem="damaged", resolution="refund"))
    assert "The shop keeps €4.99 for shipping.The shop keeps €3.00 for order fees." in review
    shop.handler.execute(commands.RecordDelivery("o2", parcel=1, outcome="lost", correct=True), actor="staff")
    assert "create order o2-R1" in text(admin.review("/order/o2", "/resolve-parcel/1/", resolution="replace"))
    assert "refund €47.99" in admin.follow(admin.submit("/order/o2", "/resolve-parcel/1/", resolution="refund"))


@pytest.mark.usefixtures("wrapped")
def test_a_setting_preselects_the_shipping_of_a_complete_return(shop, admin, make_dashboard):
    dashboard = make_dashboard(refund_shipping_on_full_return=True)
    staff = Browser(dashboard).open_startup_link(dashboard)
    shop.handler.execute(commands.CreateReturn("o2", lines={1: 3}), actor="staff")
    assert "refund €10.00" in staff.follow(staff.submit("/order/o2", "/receive-return/1/", resolution="refund"))
    shop.handler.execute(commands.CreateReturn("o2"), actor="staff")
    assert "refund €30.00" in text(admin.review("/order/o2", "/receive-return/2/", resolution="refund"))
    assert "refund €34.99" in text(staff.review("/order/o2", "/receive-return/2/", resolution="refund"))


def test_the_listed_advice_for_a_cancelled_replacement_follows_the_original_order(shop, admin, database):
    def links_after(command):
        shop.handler.execute(command, actor="staff")
        drive(shop, shop.is_idle, wake_ready_jobs=True)
        catch_up(database)
        return [link for link in admin.page("/attention").links if link.startswith("/resolve-replacement/")]

    shop.handler.execute(commands.RecordDelivery("o1", parcel=1, outcome="lost", correct=True), actor="staff")
    shop.handler.execute(commands.ResolveParcel("o1", resolution="replace"), actor="staff")
    assert links_after(commands.CancelOrder("o1-R1"))[0] == "/resolve-replacement/o1-R1"
    assert links_after(commands.RefundOrder("o1", amount=3499)) == ["/resolve-replacement/o1-R1?resolution=none"]
    assert "without compensation" in text(admin.review("/order/o1-R1", "/resolve-replacement/"))
    assert links_after(commands.RecordDelivery("o1", parcel=1, outcome="delivered", correct=True)) == []
