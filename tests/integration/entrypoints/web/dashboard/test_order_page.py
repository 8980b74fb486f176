"""What the order page and the order list tell staff, and which actions they offer, in each state of an order."""

import json
import re
from datetime import UTC, datetime, timedelta

import pytest
from psycopg.sql import SQL
from typer.testing import CliRunner

from orderwright import commands as c
from orderwright.application.back_office.stock.products import save_names
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.application.pipeline.projections.query_interface import OrderFilter
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.order import HoldReason
from orderwright.domain.payment import Disputed
from orderwright.domain.process.core.events import RecoveryChecked
from orderwright.domain.values import Money
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard.formatting import day
from orderwright.entrypoints.web.dashboard.order_list import TABS
from orderwright.infrastructure.postgres.database import connect
from orderwright.infrastructure.postgres.projections.order_list import statements
from orderwright.models import BundleComponent
from tests.kit.orders import order_document
from tests.kit.web.browser import ParsedPage
from tests.kit.web.staff import MACHINERY, text

CUP = {"sku": "CUP", "quantity": 2, "amount": 2000, "name": "Cup"}
POT = {"sku": "POT", "quantity": 1, "amount": 3000, "name": "Teapot"}
SET = {"sku": "SET", "quantity": 2, "amount": 9000, "name": "Tea set"}
WARNING = re.compile(r'class="(?:status (?:waits|stuck)|badge (?:warning|danger)|mark|error)"')

# One order in 20 is open. Few of those are held or backordered, and they are the oldest.
MANY_ORDERS = """
INSERT INTO order_summary_v1 (order_id, customer_id, country, currency, payment, fulfillment, holds, stage, outcome,
    cancelling, failed_steps, total, authorized, captured, voided, lines, units, units_cancelled, units_backordered,
    units_shipped, units_delivered, parcels, parcel_details, placed_at, updated_at, placed_position, position, last_event,
    paid, returned, payment_phase, is_payment_routine, awaited)
SELECT 'o' || n, 'c', 'DE', 'EUR', payment, fulfillment, '{}', stage, CASE stage WHEN 'closed' THEN 'delivered' END,
    false, '{}', 1, 1, 1, 0, 1, 1, 0, (stage = 'backordered')::int, 0, 0, 0, '[]', now(), now(), n, n, 'OrderPlaced',
    1, 0, 'charging', true, (n <= 60)::int
FROM generate_series(1, %(orders)s) AS n
JOIN (VALUES
    (0, 0.001, 'authorized', 'backordered', 'backordered'), (0.001, 0.002, 'authorized', 'unfulfilled', 'held'),
    (0.002, 0.95, 'paid', 'delivered', 'closed'), (0.95, 0.99, 'paid', 'fulfilled', 'handed_over'),
    (0.99, 1, 'authorized', 'unfulfilled', 'labelled')
) AS share (low, high, payment, fulfillment, stage) ON n > low * %(orders)s AND n <= high * %(orders)s"""


def test_units_of_an_uncharged_order_are_cancelled_from_a_hint_and_leave_the_total(staff):
    staff.order("o1", CUP)
    assert "Nothing is charged yet, so there is nothing to refund." in text(staff.html())
    [link] = [link for link in ParsedPage(staff.html()).links if "scope=lines" in link]
    form = staff.browser.get(link).text
    assert re.findall(r'value="(\w+)" checked', form) == ["lines"]
    assert "The shop's decision" in text(form)
    assert "The shop's decision" in text(staff.browser.review(link, "/cancel/o1", **{"line-1": "1"}).text)

    staff.do(c.CancelOrder("o1", lines={1: 1}))
    staff.do(c.ShipParcel("o1", parcel=1))
    page = text(staff.html())
    assert re.search("paid in transit €14.99 .*Cancelled ?-€10.00 ?Total ?€14.99 .*Net paid €14.99", page)
    assert "nothing to refund" not in page
    assert "€14.99" in staff.rows("/orders")[0]


def test_the_cli_marks_waiting_and_cancelled_units_but_keeps_its_json(staff, monkeypatch):
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    staff.order("o1", CUP, POT)
    staff.do(c.CancelOrder("o1", lines={1: 1}))
    shown = CliRunner().invoke(app, ["orders", "show", "o1", "-o", "table"]).stdout
    assert re.search(r"Cup +1 cancelled\s.*Teapot +1 waiting for stock", shown)
    assert "state" not in json.loads(CliRunner().invoke(app, ["orders", "show", "o1", "--json"]).stdout)["lines"][0]


def test_a_normal_order_has_one_main_action_and_no_warning_at_any_stage(staff):
    def check(statuses, sentence, action):
        html = staff.html()
        assert statuses in text(html)
        assert sentence in text(html)
        assert staff.main_actions() == [action]
        assert not WARNING.findall(html)

    staff.pipeline.client.submit(order_document("o1", CUP, service="express"))
    check("payment pending processing", "Next step: ", "Edit items")
    staff.pipeline.run_until_idle()
    check("approved to ship", "Waiting for the warehouse to ship parcel 1.", "Mark parcel 1 shipped")
    staff.do(c.ShipParcel("o1", parcel=1))
    check("paid in transit", "In transit: parcel 1.", "Return or refund")
    staff.do(c.RecordDelivery("o1", parcel=1, outcome="delivered"))
    check("paid delivered", "This order is complete.", "Return or refund")
    assert (
        "Return or refundThe customer returns items Parcel 1 is lost, damaged or undeliverable Refund without"
        in text(staff.html())
    )
    staff.do(c.CreateReturn("o1", lines={1: 1}, reason="wrong_size"))
    check("paid delivered", "Return 1 is waiting for its goods.", "Receive return 1")
    assert {"/create-return/o1", "/resolve-parcel/1/o1", "/refund/o1"} < set(ParsedPage(staff.html()).links)
    staff.do(c.ReceiveReturn("o1", number=1, restock=True, resolution="refund"))
    check("partly refunded delivered", "This order is complete.", "Return or refund")


def test_the_main_action_of_a_held_order_is_the_first_step_of_its_advice(staff):
    for order_id, reason in (("o1", HoldReason.OTHER), ("o2", HoldReason.INCORRECT_ADDRESS)):
        staff.order(order_id, CUP)
        staff.do(c.HoldOrder(order_id, reason=reason))
    assert staff.main_actions("o1") == ["Release"]
    assert staff.main_actions("o2") == ["Change address"]
    assert any(link.startswith("/release/o2") for link in ParsedPage(staff.html("o2")).links)
    staff.do(c.HoldOrder("o1", reason=HoldReason.SHOP_CHANGE, name="shop-2"))
    assert re.search(r"On hold \(other\) .* Release On hold \(shop change 2\) .* Release", text(staff.html("o1")))
    assert re.findall(r'value="([\w-]+)" checked', staff.browser.get("/release/o1?hold=shop-2").text) == ["shop-2"]
    assert "/release/o1?hold=shop-2" in ParsedPage(staff.html("o1")).links
    assert "hold: shop change 2" in staff.rows("/orders")[1]


def test_the_main_action_of_an_order_with_a_problem_is_beside_that_problem(staff):
    staff.order("o1", CUP)
    staff.do(c.ShipParcel("o1", parcel=1))
    staff.do(c.RecordDelivery("o1", parcel=1, outcome="lost"))
    assert "paid not delivered" in text(staff.html())
    assert staff.main_actions() == ["Reship or refund"]
    assert {"/refund/o1", "/parcel/1/o1", "/shipped/1/o1"} < set(ParsedPage(staff.html()).links)


def test_a_dispute_and_a_hold_after_a_restore_are_described_without_codes(shop, admin):
    shop.place("o1")
    now = shop.store.now()
    doubt = "the providers show: EUR 44.99 authorized (auth_7f3a), parcel 1 handed over to the carrier (scan_91)"
    events = [
        (
            "payment-o1",
            Disputed(reference="dp_1", amount=Money(amount=500, currency="EUR"), reason="not_received", at=now),
        ),
        ("process-o1", RecoveryChecked(restored_at=now, at=now, doubts=(doubt,))),
    ]
    expected = {stream: 0 for stream, _ in events}
    shop.store.append([AppendRequest(lock="o1", expected=expected, events=events, meta=Meta(command_id="1"))])
    shop.handler.execute(c.HoldOrder("o1", reason=HoldReason.RECOVERY), actor="recovery")
    page = text(admin.get("/order/o1").text.partition("<main")[2])
    assert "On hold (recovery): the providers show: €44.99 authorized" in page
    assert "The customer disputes €5.00" in page
    assert not MACHINERY.findall(page.replace("dp_1", ""))


def test_a_waiting_line_shows_its_date_and_warns_if_the_backorder_expires_first(staff):
    staff.pipeline.receive_stock("POT", 1)
    staff.order("earlier", POT)
    staff.order("o1", CUP, POT)
    expiry = f"Unless the stock arrives by {day(datetime.now(UTC).date() + timedelta(days=30))}"
    assert "1. Cup CUP 2 €20.00 2. Teapot POT 1 waiting for stock No date is known." in text(staff.html())
    assert expiry in text(staff.html())
    assert not WARNING.findall(staff.html())
    late = staff.expect("POT", 40)
    assert f"Expected on {late}, which is too late." in text(staff.html())
    assert f"A delivery is expected too late for this order. {expiry}" in text(staff.html())
    soon = staff.expect("POT", 3)
    assert f"Expected on {soon}." in text(staff.html())
    assert not WARNING.findall(staff.html())
    staff.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="CUP", quantity=1)]))
    assert "waiting for stock" not in text(staff.html())
    assert "Remove 1 x Teapot (POT). Add 1 x Cup (CUP)." in text(staff.html())


def test_a_bundle_waits_as_a_whole_and_an_overdue_delivery_is_a_warning(staff):
    parts = [
        BundleComponent(sku="POT", quantity=1, price_weight=1),
        BundleComponent(sku="CUP", quantity=2, price_weight=1),
    ]
    staff.pipeline.client.set_bundle("SET", parts)
    with Runtime(load()[0]) as runtime:
        save_names(runtime.queries.products.catalog, {"POT": '<i>急須</i> "1"', "CUP": "Cup"})
    staff.order("o1", SET, CUP, shipping_policy="ship-complete")
    staff.expect("POT", -1)
    page = text(staff.html())
    assert "1. Tea set SET bundle 2 waiting for stock The delivery is overdue." in page
    assert '3. 2 x <i>急須</i> "1" POT 4. 4 x Cup CUP' in page
    assert "Waiting for stock. All items will ship together. A delivery that this order needs is overdue." in page
    soon = staff.expect("POT", 3)
    staff.do(c.EditOrder("o1", remove={1: 1}))
    assert f"bundle 1 waiting for stock Expected on {soon}." in text(staff.html())
    assert text(staff.html()).count("waiting for stock Expected") == 1


def test_a_store_pickup_is_prepared_and_collected_and_never_shipped(staff):
    def check(status, sentence, parcel, action):
        page = text(staff.html())
        assert f"{status} store pickup" in page
        assert sentence in page
        assert f"Parcel 1 {parcel}" in page
        assert staff.main_actions() == [action]
        assert status in staff.rows("/orders")[0]

    def submit(action):
        assert staff.browser.submit("/order/o1", action).status_code == 303
        staff.pipeline.run_until_idle(deliver=False)

    staff.order("o1", CUP, service="pick-up")
    check("to prepare", "Waiting for the store to prepare parcel 1.", "to prepare", "Ready for pickup")
    submit("/ready/")
    check("ready for pickup", "Waiting for the customer to collect parcel 1.", "ready for pickup", "Mark collected")
    submit("/collected/")
    check("paid collected", "This order is complete.", "collected", "Return or refund")


def test_the_forms_of_an_incoming_delivery_name_its_product(staff):
    staff.order("o1", POT)
    staff.expect("POT", 3)
    for form in ("change-incoming", "cancel-incoming"):
        page = staff.browser.get(f"/stock/{form}?warehouse={staff.warehouse}&sku=POT&delivery=PO-3")
        assert "expects 9 x Teapot POT in delivery PO-3." in text(page.text)


def test_each_tab_lists_its_orders_and_keeps_the_other_filters(staff):
    staff.expect("POT", 3)
    for order_id, line in (("ship", CUP), ("wait", POT), ("held", CUP), ("sent", CUP), ("gone", CUP)):
        staff.order(order_id, line)
    staff.do(c.HoldOrder("held"))
    staff.do(c.ShipParcel("sent", parcel=1))
    staff.do(c.CancelOrder("gone"))
    navigation = staff.browser.get("/orders").text.partition('class="tabs"')[2].partition("</nav>")[0]
    tabs = {title: staff.rows(path) for path, title in re.findall(r'href="([^"]+)"[^>]*>([^<]+)', navigation)}
    assert {title: [re.match("[a-z]{4}", row)[0] for row in rows] for title, rows in tabs.items()} == {
        "All": ["gone", "sent", "held", "wait", "ship"],
        "To ship": ["ship"],
        "Waiting for stock": ["wait"],
        "On hold": ["held"],
        "In transit": ["sent"],
        "Unpaid": [],
        "Needs attention": ["held"],
    }
    statuses = ["not charged cancelled", "paid in transit", "approved on hold", "approved waiting for stock", "to ship"]
    assert all(words in row for words, row in zip(statuses, tabs["All"], strict=True))
    tones = re.findall(r'badge (\w+)">(to ship|in transit)', staff.browser.get("/orders").text)
    assert tones == [("gray", "in transit"), ("accent", "to ship")]
    links = staff.browser.page("/orders?stage=held&sku=CUP").links
    assert {"/orders?sku=CUP", "/orders?sku=CUP&stuck=1", "/orders.csv?stage=held&sku=CUP"} < set(links)
    for query in ("payment=partially_paid&fulfillment=partial", "stage=planned&id_prefix=s&hold=NO_WAREHOUSE"):
        assert not MACHINERY.findall(staff.browser.page(f"/orders?{query}").text.partition("Filters")[2])


def test_each_tab_reads_about_one_page_of_orders(database):
    with connect(database, application="test") as connection:
        connection.execute(MANY_ORDERS, {"orders": 20_000})
        connection.execute("ANALYZE order_summary_v1")
        for title, own in TABS.items():
            criteria = OrderFilter(
                stage=own.get("stage"),
                backordered="backordered" in own,
                stuck="stuck" in own,
                awaits_payment="awaits_payment" in own,
            )
            [(query, arguments)] = statements(connection, criteria, limit=50, before=None, stalled=False)
            explain = SQL("EXPLAIN (ANALYZE, FORMAT JSON) ") + query
            constants = {"supplied": [], "overdue_after_s": 86_400, "first_label_check": 2}
            [([plan],)] = connection.execute(explain, {**arguments, **constants})
            assert rows_read(plan["Plan"]) <= 200, title


def rows_read(plan):
    """Count the rows of the order list's table that a plan read, including those that it discarded."""
    own = (plan["Actual Rows"] + plan.get("Rows Removed by Filter", 0)) * plan["Actual Loops"]
    return own * (plan.get("Relation Name") == "order_summary_v1") + sum(map(rows_read, plan.get("Plans", ())))


def test_an_order_paid_elsewhere_shows_its_payment_and_its_repayment(staff, monkeypatch):
    staff.order("o1", CUP, settled=[{"by": "PayPal", "amount": 2499}])
    assert "Paid by PayPal €24.99 Net paid €24.99" in text(staff.html())
    staff.do(c.CancelOrder("o1", lines={1: 1}))
    assert "Net paid €24.99 Owed to the customer €10.00" in text(staff.html())
    staff.do(c.SettleMoneyOwed("o1", item="outside-1000", note="refunded in PayPal"))
    page = text(staff.browser.get("/order/o1").text)
    assert "Paid by PayPal €24.99 Repaid to the customer €10.00 Net paid €14.99" in page
    assert "partly refunded to ship" in page
    assert "€0.00" not in page
    assert "partly refunded" in staff.rows("/orders?payment=partially_refunded")[0]

    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    shown = CliRunner().invoke(app, ["orders", "show", "o1", "-o", "table"]).stdout
    assert re.search(r"BALANCE\s.*\sEUR 24.99 +EUR 24.99 +EUR 10.00 +EUR 0.00 +EUR 0.00", shown, re.DOTALL)


@pytest.mark.parametrize("form", ["settle", "keep-rest"])
def test_the_forms_for_money_owed_refuse_a_hold(staff, form):
    staff.order("o1", CUP)
    staff.do(c.HoldOrder("o1", note="check"))
    assert "is not money owed" in text(staff.browser.get(f"/{form}/o1?item=hold-1").text)


def test_staff_decide_in_the_dashboard_whether_a_refund_counts_toward_cancelled_goods(staff):
    staff.order("o1", CUP, POT, settled=[{"by": "PayPal", "amount": 5499}])
    staff.do(c.RefundOrder("o1", amount=1000))
    staff.do(c.CancelOrder("o1", lines={1: 1}))
    staff.browser.submit("/decide-refund/o1?item=cancelled-1", "/decide-refund/", earlier_refunds="deduct")
    assert "Owed to the customer €10.00" in text(staff.html())


def test_staff_record_a_partial_repayment_and_keep_the_rest_in_the_dashboard_and_the_cli(staff, monkeypatch):
    staff.order("o1", CUP, settled=[{"by": "PayPal", "amount": 2499}])
    staff.do(c.CancelOrder("o1"))
    form = "/settle/o1?item=outside-2499"
    assert 'value="24.99"' in staff.browser.get(form).text
    assert "only €24.99 is owed" in text(staff.browser.submit(form, "/settle/", amount_major="25", note="PayPal").text)
    assert "Nothing was changed" in staff.browser.submit(form, "/settle/", amount_major="", note="PayPal").text
    assert "€4.99 stays owed" in text(staff.browser.review(form, "/settle/", amount_major="20", note="PayPal").text)
    staff.browser.submit(form, "/settle/", amount_major="20", note="PayPal")
    assert "Repaid to the customer €20.00 Net paid €4.99 Owed to the customer €4.99" in text(staff.html())

    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    assert "4.99" in CliRunner().invoke(app, "attention settle o1 outside-2499 --amount 0.09 --reason PayPal").stderr
    assert CliRunner().invoke(app, "attention settle o1 outside-2499-1 --amount 0.09 --reason PayPal").exit_code == 0
    staff.browser.submit("/settle/o1?item=outside-2499-2", "/keep-rest/", note="fee")
    page = text(staff.html())
    assert "Repaid to the customer €20.09 Net paid €4.90 Of which kept instead of repaid €4.90" in page
    assert "recorded that the shop keeps €4.90" in text(staff.browser.get("/order/o1").text)
    assert "Owed to the customer" not in page


def test_the_page_of_an_order_with_paid_duties_offers_to_ship_with_another_label(staff):
    staff.order("o1", CUP, duties_paid=True)
    page = text(staff.html())
    assert "the customer would pay the import duties again" in page
    assert "Buy a duty-paid (DDP) label" in page
    assert "Mark shipped" in page
    staff.browser.submit("/shipped/1/o1", "/shipped/", tracking="DDP1")
    assert "On hold" not in text(staff.html())


def test_staff_keep_an_excess_and_reverse_a_payment_in_the_dashboard_and_the_cli(staff, monkeypatch):
    staff.order("o1", CUP, settled=[{"by": "Invoice", "amount": 2499, "paid_later": True}])
    staff.browser.submit("/order/o1", "/record-payment/", amount_major="25", excess="0.01")
    assert 'choose "Keep the excess"' in text(staff.html())
    assert "keep the excess" in staff.browser.page("/settle/o1?item=outside-1").text
    staff.browser.submit("/order/o1", "/keep-excess/")
    assert "kept as an excess €0.01" in text(staff.html())
    assert "/keep-excess/" not in staff.html()
    assert "Payment 1, €25.00, recorded" in text(staff.browser.page("/reverse-payment/o1").text)
    staff.browser.submit("/order/o1", "/reverse-payment/", number="1")
    assert "Net paid €0.00 Still to pay by Invoice €24.99" in text(staff.html())
    assert "/reverse-payment/" not in staff.html()

    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    staff.browser.submit("/order/o1", "/record-payment/", amount_major="25.19", excess="0.20")
    assert CliRunner().invoke(app, "payments keep-excess o1 --amount 0.20").exit_code == 0
    assert "valid numbers: 2 (" in CliRunner().invoke(app, "payments reverse o1").stderr
    assert CliRunner().invoke(app, "payments reverse o1 --number 0").exit_code == 2
    assert "24.99 is still to pay" in CliRunner().invoke(app, "payments reverse o1 --number 2").stderr
    assert staff.pipeline.client.execute(c.ReversePayment("o1", number=2)).status == "no_change"


def test_staff_record_an_excess_in_the_dashboard_the_cli_and_the_client(staff, monkeypatch):
    staff.order("o1", CUP, settled=[{"by": "Invoice", "amount": 2499, "paid_later": True}])
    refused = staff.browser.submit("/order/o1", "/record-payment/", amount_major="30")
    assert "confirm the other €5.01 as the excess" in refused.text
    staff.browser.submit("/order/o1", "/record-payment/", amount_major="30", excess="5.01")
    assert "€5.01 is owed" in text(staff.html())
    assert "Record overpayment" in staff.html()
    staff.browser.submit("/order/o1", "/record-payment/", amount_major="24.99", excess="24.99")
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    repeated = CliRunner().invoke(app, "orders collect o1 --how elsewhere --amount 24.99 --key second")
    assert repeated.exit_code == 0
    assert "nothing to do" in repeated.stderr
    assert "add --excess" in repeated.stderr
    result = CliRunner().invoke(app, "orders collect o1 --how elsewhere --amount 2.00 --excess 2.00")
    assert result.exit_code == 0, result.output
    staff.pipeline.client.execute(c.CollectPayment("o1", how="elsewhere", amount=100, excess=100))
    assert "€33.00 is owed" in text(staff.html())


@pytest.mark.parametrize("waits", [False, True])
def test_staff_find_an_order_with_money_still_to_pay_and_record_it(staff, waits, monkeypatch):
    staff.order("o1", CUP, settled=[{"by": "Invoice", "amount": 2499, "paid_later": True}], wait_for_payment=waits)
    staff.order("o2", CUP)
    [row] = staff.rows("/orders?awaits_payment=1")
    assert "€24.99 to pay awaiting payment" in row
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    for arguments in (["list", "--awaits-payment"], ["show", "o1"]):
        assert "awaiting_payment" in CliRunner().invoke(app, ["orders", *arguments, "-o", "table"]).stdout
    assert "Net paid €0.00 Still to pay by Invoice €24.99" in text(staff.html())
    if waits:
        staff.do(c.HoldOrder("o1"))
        assert re.search(r"On hold \(awaiting payment\).* Record payment On hold \(other\)", text(staff.html()))
        assert (staff.main_actions(), "status stuck" in staff.html()) == (["Record payment"], False)
    assert "at most €24.99" in staff.browser.page("/record-payment/o1").text
    recorded = staff.browser.submit("/order/o1", "/record-payment/", amount_major="20")
    assert "Payment recorded. You confirmed: Record a payment and settle €20.00." in staff.browser.follow(recorded)
    assert "Net paid €20.00 Still to pay by Invoice €4.99" in text(staff.html())
    staff.browser.submit("/order/o1", "/record-payment/", amount_major="4.99")
    staff.pipeline.run_until_idle(deliver=False)
    assert not staff.rows("/orders?awaits_payment=1")
    assert "Record payment" not in staff.html()


def test_a_slip_says_what_is_still_to_pay_unless_it_is_for_a_gift(staff):
    invoice = [{"by": "Invoice", "amount": 2499, "paid_later": True}]
    staff.order("o1", CUP, settled=invoice)
    staff.order("o2", CUP, settled=invoice, gift_message="Enjoy")
    assert "€24.99 is still to pay" in staff.browser.page("/slip/1/o1").text
    assert "24.99" not in staff.browser.page("/slip/1/o2").text


def test_shipping_includes_its_tax_as_the_lines_do(staff):
    staff.order("o1", CUP | {"tax": 374}, tax=115, shipping_tax=115, total=2614)
    assert "Shipping, including tax €6.14 Total €26.14" in text(staff.html())


def test_a_reshipped_cash_order_awaits_the_cash_that_its_replacement_collects(staff):
    staff.order("o1", CUP, settled=[{"by": "Cash on delivery", "amount": 2499}], cash_on_delivery=2499)
    staff.do(c.ShipParcel("o1"))
    staff.do(c.RecordDelivery("o1", parcel=1, outcome="lost"))
    staff.do(c.ResolveParcel("o1", resolution="replace"))
    page = text(staff.html())
    assert "Net paid €0.00 Still to pay by Cash on delivery €24.99" in page
    replacement, original = staff.rows("/orders")
    assert "no charge" in replacement
    assert "awaiting payment" in original
    form = text(staff.browser.get("/record-payments").text)
    assert "€24.99 to pay on delivery" in form
    assert "Record the delivery" in form


def test_an_edit_of_an_unpaid_invoice_is_not_called_paid(staff):
    staff.order("o1", CUP, settled=[{"by": "Invoice", "amount": 2499, "paid_later": True}])
    staff.do(c.EditOrder("o1", add=[c.NewLine(sku="CUP", quantity=2, amount=2000)]))
    assert "€20.00 payable with the rest of the order" in text(staff.html())


@pytest.mark.parametrize(("lines", "cause"), [(None, "The order is cancelled"), ({1: 1}, "The price has fallen")])
def test_the_question_about_an_invoice_names_its_cause(staff, lines, cause):
    staff.order("o1", CUP, settled=[{"by": "Shop (unpaid at import)", "amount": 2499}])
    staff.do(c.CancelOrder("o1", lines=lines))
    assert f"{cause}, and it is unknown" in text(staff.html())
    staff.do(c.CollectPayment("o1", how="elsewhere", amount=2499))
    assert "is owed to the customer (paid by Shop)" in text(staff.html())
