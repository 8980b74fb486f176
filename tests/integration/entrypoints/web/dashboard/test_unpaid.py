"""Staff see the open amounts with their ages, export them, and record their payments."""

import csv
from datetime import UTC, datetime, timedelta

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.order import HoldReason
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.dashboard import record_payments
from orderwright.infrastructure.postgres.alerts import read_daily_stats
from orderwright.workers.alerts.email_rendering import render_email
from orderwright.workers.alerts.throttling import AlertEmail, AlertState
from tests.kit.postgres.backups import execute
from tests.kit.web.browser import ParsedPage
from tests.kit.web.staff import text

CUP = {"sku": "CUP", "quantity": 2, "amount": 2000, "name": "Cup"}
INVOICE = [{"by": "Invoice", "amount": 2499, "paid_later": True}]
UNPAID = "/orders?awaits_payment=1"
FORM = "/record-payments"


@pytest.fixture
def shop(staff):
    """Has an invoice, an order that waits for a transfer, an invoice in yen, and an order that is paid by card."""
    staff.order("o1", CUP, settled=INVOICE)
    staff.order("o/2", CUP, settled=INVOICE, wait_for_payment=True)
    staff.order("o3", CUP, settled=INVOICE, currency="JPY")
    staff.order("o4", CUP)
    return staff


def review(shop, *order_ids, path=UNPAID, **amounts):
    fields = {f"order:{order_id}": "0-2499" for order_id in order_ids}
    fields |= {f"amount:{order_id}": amount for order_id, amount in amounts.items()}
    return shop.browser.review(path, FORM, **fields)


def awaited(shop):
    return [shop.pipeline.client.get_order(order_id).balance.awaited for order_id in ("o1", "o/2", "o3")]


def test_the_list_home_and_the_daily_summary_give_the_sums_and_ages(shop):
    shop.do(c.CollectPayment("o1", how="elsewhere", amount=499))
    dsn = load()[0].database_url.get_secret_value()
    execute(dsn, "UPDATE order_summary_v1 SET placed_at = now() - interval '61.5 days' WHERE order_id = 'o1'")
    execute(dsn, "UPDATE order_summary_v1 SET placed_at = now() - interval '31.5 days' WHERE order_id = 'o3'")
    page = text(shop.browser.get(UNPAID).text)
    assert "2 orders €44.99 Up to 30 days: €24.99 Over 60 days: €20.00 Oldest: 61 days" in page
    assert "1 order ¥2,499 31 to 60 days: ¥2,499" in page
    assert "1 order €24.99" in text(shop.browser.get(f"{UNPAID}&stage=held&sku=CUP").text)
    assert "Unpaid €44.99 Oldest: 61 days" in text(shop.browser.get("/attention").text)
    now = datetime.now(UTC)
    email = AlertEmail(new=[], ongoing=[], resolved=[], period=(now, now))
    _, summary = render_email(email, AlertState(), read_daily_stats(dsn, now, now), now)
    assert "* EUR 44.99 for 2 orders, the oldest 61 days old\n* JPY 2499 for 1 order" in summary


def test_the_age_counts_from_the_orders_own_date(shop):
    shop.order("o5", CUP, settled=INVOICE, ordered_at=(datetime.now(UTC) - timedelta(days=77.5)).isoformat())
    assert "Over 60 days: €24.99 Oldest: 77 days" in text(shop.browser.get(UNPAID).text)
    shop.browser.submit("/shipped/1/o5", "/shipped/")
    shop.pipeline.run_until_idle()
    assert "77 days" in shop.rows(UNPAID)[0]


def test_a_fully_returned_unpaid_invoice_is_not_charged(shop):
    shop.browser.submit("/shipped/1/o1", "/shipped/")
    shop.pipeline.run_until_idle()
    shop.do(c.CreateReturn("o1", lines={1: 2}))
    shop.do(c.ReceiveReturn("o1", number=1, restock=True))
    shop.do(c.SettleReturn("o1", number=1, resolution="refund", shipping=True))
    shop.do(c.DismissItem("o1", item="invoice-2499", note="not paid"))
    assert "not charged" in shop.rows("/orders?id_prefix=o1")[0]
    assert "payment approved" not in shop.browser.get("/order/o1").text


def test_the_export_has_the_open_amount_as_a_column(shop):
    shop.do(c.CollectPayment("o1", how="elsewhere", amount=499))
    header, *rows = csv.reader(shop.browser.get("/orders.csv?awaits_payment=1").text.splitlines())
    assert header[3:11] == ["payment", "fulfillment", "country", "currency", "total", "captured", "refunded", "awaited"]
    assert [row[10] for row in rows] == ["2499", "24.99", "20.00"]
    assert [row[3] for row in rows] == ["awaiting_payment", "awaiting_payment", "partially_paid"]


def test_a_waiting_transfer_needs_no_attention_but_a_hold_without_a_deadline_does(shop):
    assert not shop.rows("/orders?stuck=1")
    assert 'class="status moves">Waiting for an advance payment of €24.99' in shop.html("o/2")
    assert shop.main_actions("o/2") == ["Record payment"]
    shop.do(c.ReleaseOrder("o/2", confirm=True))
    shop.do(c.HoldOrder("o/2", reason=HoldReason.AWAITING_PAYMENT))
    assert len(shop.rows("/orders?stuck=1")) == 1


def test_a_delivered_order_is_complete_only_after_its_payment(shop):
    shop.browser.submit("/shipped/1/o1", "/shipped/")
    shop.pipeline.run_until_idle()
    assert "Waiting for a payment of €24.99." in shop.html()
    assert shop.main_actions() == ["Record payment"]
    shop.browser.submit("/order/o1", "/record-payment/")  # the form has the amount
    shop.pipeline.run_until_idle()
    assert "This order is complete." in shop.html()


def test_a_repeated_or_stale_form_records_nothing_twice(shop):
    first = review(shop, "o1", "o/2", "o3", o1="10")
    stale = review(shop, "o1", o1="10")
    assert "Order o1: €10.00, which leaves €14.99 to pay" in first.text
    assert awaited(shop) == [2499] * 3
    assert "Recorded 3 payments with a total of €34.99 and ¥2,499." in shop.browser.follow(shop.browser.confirm(first))
    for form in (first, stale):
        assert "No new payment was recorded" in shop.browser.follow(shop.browser.confirm(form))
    assert awaited(shop) == [1499, 0, 0]
    assert not shop.pipeline.client.get_order("o/2").holds
    assert "order:o1" not in ParsedPage(shop.browser.confirm(stale, edit="1").text).forms[-1][1]


def test_two_forms_that_are_confirmed_together_record_one_payment(shop, monkeypatch):
    first, second = (review(shop, "o1", o1="10") for _ in range(2))
    apply = record_payments._apply

    def apply_after_the_other_form(*arguments):
        monkeypatch.setattr(record_payments, "_apply", apply)
        shop.browser.confirm(second)
        return apply(*arguments)

    monkeypatch.setattr(record_payments, "_apply", apply_after_the_other_form)
    assert "Check 1 skipped order: o1" in shop.browser.follow(shop.browser.confirm(first))
    assert awaited(shop)[0] == 1499


def test_a_change_during_the_review_needs_a_new_confirmation(shop):
    reviewed = review(shop, "o1", "o3")
    shop.do(c.CollectPayment("o1", how="elsewhere", amount=499))
    changed = shop.browser.confirm(reviewed)
    assert "Order o1 is skipped" in changed.text
    assert awaited(shop) == [2000, 2499, 2499]
    shop.browser.confirm(changed)
    assert awaited(shop) == [2000, 2499, 0]


def test_wrong_input_records_nothing_and_keeps_the_filter(shop):
    assert "Select at least one order" in review(shop).text
    assert "only €24.99 is open" in review(shop, "o1", "o3", o1="25").text
    refused = review(shop, "o1", o1="ten", path=f"{UNPAID}&id_prefix=o1")
    assert refused.status_code == 409
    fields = ParsedPage(refused.text).forms[-1][1]
    row = {name: value for name, value in fields.items() if ":" in name}
    assert row == {"order:o1": "0-2499", "amount:o1": "ten", "date:o1": "", "reference:o1": ""}
    assert awaited(shop) == [2499] * 3


def bank_columns(shop, query=""):
    rows = csv.DictReader(shop.browser.get(f"/reports?report=movements{query}").text.splitlines())
    return [(row["order_id"], row["bank_date"], row["bank_reference"]) for row in rows if row["type"] == "receipt"]


def test_both_forms_store_bank_details_and_the_report_reveals_references_on_request(shop):
    shop.browser.submit("/order/o1", "/record-payment/", bank_date="2021-01-29", bank_reference="=INV 1")
    today = str(datetime.now(UTC).date())
    fields = {"order:o3": "0-2499", "date:o3": today, "order:o/2": "0-2499", "reference:o/2": "INV 2"}
    shop.browser.submit(UNPAID, FORM, **fields)
    assert sorted(bank_columns(shop, "&reveal=1")) == [
        ("o/2", "", "INV 2"),
        ("o1", "2021-01-29", "'=INV 1"),
        ("o3", today, ""),
    ]
    assert "INV" not in str(bank_columns(shop))
    assert "INV 1" not in shop.browser.get("/order/o1").text
    assert "INV 1" in shop.browser.get("/order/o1?reveal=1").text


@pytest.mark.parametrize("day", ["29.01.2021", "2999-01-29"])
def test_a_malformed_or_future_bank_date_records_nothing(shop, day):
    assert shop.browser.submit("/order/o1", "/record-payment/", bank_date=day).status_code == 409
    assert awaited(shop)[0] == 2499


@pytest.mark.parametrize("path", [UNPAID, f"{FORM}?awaits_payment=1"])
def test_unpaid_orders_show_the_awaited_means_and_on_request_the_company(shop, path):
    payer = {"name": "Test Payer", "company": "Test Company", "street": "1 Test Street", "city": "Berlin"}
    settled = [{"by": "Gift card", "amount": 499}, {"by": "Trade account", "amount": 2000, "paid_later": True}]
    shop.order("o5", CUP, settled=settled, bill_to={**payer, "postal_code": "10115", "country": "DE"})
    page = shop.browser.get(path).text
    assert "Trade account" in page
    assert "Gift card" not in page
    assert "Test Company" not in page
    assert "Test Company, Test Payer" in shop.browser.get(f"{path}&reveal=1").text


@pytest.mark.parametrize(
    ("order_id", "fields", "notifies"),
    [
        ("o1", {"line_1_remove": "1"}, True),
        ("o1", {"line_1_sku": "CUP", "line_1_price": "30"}, True),
        ("o1", {"line_1_sku": "CUP", "line_1_price": "30", "paid_by": "Card terminal"}, False),
        ("o1", {"line_1_sku": "MUG", "line_1_name": "Mug"}, False),
        ("o1", {"line_1_remove": "1", "notify_amount": None}, False),
        ("o4", {"line_1_remove": "1"}, False),
    ],
)
def test_the_edit_form_preselects_the_email_if_the_amount_to_pay_changes(shop, order_id, fields, notifies):
    shop.pipeline.receive_stock("MUG", 2)
    shop.pipeline.run_until_idle()
    page = shop.browser.review(f"/order/{order_id}", "/edit/", **fields)
    for _ in range(2):
        assert shop.browser.confirm(page).status_code == 303
    with Runtime(load()[0]) as runtime:
        [edit] = runtime.handler().load_order(order_id).view.order.edits
    assert edit.request.notify == notifies


def test_a_repeated_payment_with_an_early_bank_date_needs_its_own_review(shop):
    payment = {"amount_major": "10.00", "bank_date": "0027-01-29", "bank_reference": "INV 1"}
    shop.browser.submit("/order/o1", "/record-payment/", **payment)
    row = {"order:o1": "1-1499", "amount:o1": "10.00", "date:o1": "0027-01-29", "reference:o1": "INV 1"}
    skipped = shop.browser.follow(shop.browser.review(UNPAID, FORM, **row))
    single = shop.browser.review("/order/o1", "/record-payment/", **payment)
    assert "Order o1 is skipped" in skipped
    for page in (single.text, skipped):
        assert "has the same amount and bank details" in page
        assert "is before the order" in page
    assert awaited(shop)[0] == 1499
    shop.browser.follow(shop.browser.confirm(single))
    assert awaited(shop)[0] == 499


def test_a_confirmation_covers_only_the_doubt_that_its_page_showed(shop):
    payment = {"amount_major": "5.00", "bank_reference": "INV 1"}
    first, second = (shop.browser.review("/order/o1", "/record-payment/", **payment) for _ in range(2))
    shop.browser.follow(shop.browser.confirm(first))
    asked = shop.browser.confirm(second)
    assert (asked.status_code, awaited(shop)[0]) == (409, 1999)
    assert "recorded payment 1 has the same amount" in asked.text
    for _ in range(2):
        shop.browser.follow(shop.browser.confirm(asked))
    assert awaited(shop)[0] == 1499


def test_a_form_without_a_review_page_gets_one_for_a_doubt(shop):
    shop.do(c.CollectPayment("o1", how="elsewhere", amount=500, bank_reference="INV 1"))
    page = shop.browser.review("/order/o1", "/record-payment/", amount_major="5.00", bank_reference="INV 1")
    form, values = ParsedPage(page.text).forms[-1]
    del values["confirmed"]
    asked = shop.browser.post(form["action"], values)
    assert (asked.status_code, awaited(shop)[0]) == (200, 1999)
    shop.browser.follow(shop.browser.confirm(asked))
    assert awaited(shop)[0] == 1499
