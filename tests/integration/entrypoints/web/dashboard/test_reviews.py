"""A review states the outcome of its action, and an outdated form is refused with the current values."""

import re
from datetime import UTC, datetime, timedelta

import pytest

from orderwright import commands as c
from orderwright.entrypoints.web.dashboard.routes import BY_NAME, URL_MAP
from tests.kit.web.browser import ParsedPage
from tests.kit.web.staff import text

CUP = {"sku": "CUP", "quantity": 2, "amount": 2000, "name": "Cup"}
ADDRESS = {
    "name": "Example Customer",
    "street": "Old Street 1",
    "postal_code": "10115",
    "city": "Berlin",
    "country": "DE",
}
REPAY = "/settle/o1?item=outside-2499"


def unshipped(staff):
    staff.order("o1", CUP)


def shipped(staff):
    unshipped(staff)
    staff.do(c.ShipParcel("o1"))


def returning(staff):
    shipped(staff)
    staff.do(c.CreateReturn("o1", lines={1: 2}))


def returned(staff):
    returning(staff)
    staff.do(c.ReceiveReturn("o1", number=1, restock=True))


def owed(staff):
    staff.order("o1", CUP, settled=[{"by": "PayPal", "amount": 2499}])
    staff.do(c.CancelOrder("o1"))


def invoiced(staff):
    staff.order("o1", CUP, settled=[{"by": "Invoice", "amount": 2499, "paid_later": True}])


def overpaid(staff):
    invoiced(staff)
    staff.do(c.CollectPayment("o1", how="elsewhere", amount=2999, excess=500))


def refunded_outside(staff):
    shipped(staff)
    staff.do(c.RefundOrder("o1", amount=500, outside_gateway=True))


def review(staff, path, **fields):
    return staff.browser.review(path, path.partition("?")[0], **fields)


def history(staff):
    return text(staff.browser.get("/order/o1").text).partition("Timeline")[2]


REVIEWS = [
    (unshipped, "/edit/o1", {"line_1_remove": "1"}, ["new total of €14.99"]),
    (shipped, "/resolve-parcel/1/o1", {"problem": "lost", "line-1": "2", "resolution": "refund"}, ["efund €2"]),
    (unshipped, "/cancel/o1", {}, ["Cancel 2 x Cup", "release €24.99"]),
    (unshipped, "/shipped/1/o1", {}, ["Ship 2 x Cup", "charge €24.99"]),
    (unshipped, "/short/1/o1", {"line-1": "1"}, ["write off 8 x Cup", "continues without"]),
    (shipped, "/refund/o1", {"amount_major": "5"}, ["Refund €5.00"]),
    (
        shipped,
        "/refund/o1",
        {"amount_major": "5", "outside_gateway": "on"},
        ["Owed to the customer from €0.00 to €5.00"],
    ),
    (shipped, "/parcel/1/o1", {"outcome": "lost"}, ["Record 2 x Cup (CUP) as lost"]),
    (shipped, "/create-return/o1", {"line-1": "1"}, ["return for 1 x Cup"]),
    (
        returning,
        "/receive-return/1/o1",
        {"damaged-1": "1", "resolution": "refund"},
        ["Goods written off 1", "refund €20.00"],
    ),
    (returned, "/settle-return/1/o1", {"resolution": "refund"}, ["refund €20.00"]),
    (refunded_outside, "/withdraw-refund/o1", {"number": "1"}, ["Owed to the customer from €5.00 to €0.00"]),
    (
        owed,
        REPAY,
        {"amount_major": "20"},
        ["Repaid to the customer from €0.00 to €20.00", "Owed to the customer from €24.99 to €4.99"],
    ),
    (
        owed,
        "/keep-rest/o1?item=outside-2499",
        {},
        ["Kept by the shop from €0.00 to €24.99", "Owed to the customer from €24.99 to €0.00"],
    ),
    (
        invoiced,
        "/record-payment/o1",
        {"amount_major": "20"},
        ["Paid by the customer from €0.00 to €20.00", "Still to pay from €24.99 to €4.99"],
    ),
    (overpaid, "/keep-excess/o1", {}, ["Kept by the shop from €0.00 to €5.00"]),
    (overpaid, "/reverse-payment/o1", {"number": "1"}, ["Paid by the customer from €29.99 to €0.00"]),
]


MOVES_NOTHING = {
    *("dismiss", "hold", "address", "comment", "contact", "texts", "label_details", "setting", "pack_scan"),
    *("approve_return", "reject_return", "cancel_return", "buy_return_label", "ready", "expect", "change_incoming"),
    *("complete_step", "skip_step", "retry_step", "dead_letters_bulk", "retry", "discard", "restore", "resolve"),
    *("import_shop_order", "ignore_shop_order"),
}
TESTED_WITH_THEIR_FEATURE = {
    *("collect", "release", "decide_refund", "resolve_replacement", "record_payments", "overdue_parcels"),
    *("collected", "move_parcel", "tracking_file", "receive", "adjust", "count", "transfer", "cancel_incoming"),
    *("departure_answers", "goods_left", "accept_shop_lines", "restock_shop_order"),
    *("release_reservation", "retry_payment", "stop_retries"),
}
"""The forms of stock, batches, connected shops and failed payments, which the tests of those features submit."""


def test_every_form_is_classified():
    urls = URL_MAP.bind("localhost")
    walked = {urls.match(path.partition("?")[0], "POST")[0] for _, path, _, _ in REVIEWS}
    assert {name for name, route in BY_NAME.items() if route.form} - walked == MOVES_NOTHING | TESTED_WITH_THEIR_FEATURE


@pytest.mark.parametrize(("prepare", "path", "fields", "outcome"), REVIEWS, ids=[row[1] for row in REVIEWS])
def test_a_form_that_moves_money_or_goods_states_the_outcome_before_it_acts(staff, prepare, path, fields, outcome):
    prepare(staff)
    before = history(staff)
    page = review(staff, path, note="agreed", **fields)
    assert [words for words in outcome if words not in text(page.text)] == [], text(page.text)
    assert history(staff) == before
    assert staff.browser.confirm(page).status_code == 303
    assert history(staff) != before


def test_keeping_the_rest_of_a_full_repayment_is_refused(staff):
    owed(staff)
    assert 'name="keep_rest"' not in staff.browser.get(REPAY).text
    assert review(staff, REPAY, keep_rest="on", note="fee").status_code == 409


def test_an_outdated_repayment_shows_the_open_amount_and_links_to_the_order(staff):
    owed(staff)
    other_tab = review(staff, REPAY, note="PayPal")
    staff.browser.submit(REPAY, "/settle/", amount_major="20", note="PayPal")
    refused = staff.browser.confirm(other_tab)
    assert (refused.status_code, "€4.99" in refused.text) == (409, True)
    assert "/order/o1" in ParsedPage(refused.text).links


@pytest.mark.parametrize(
    ("path", "first", "second", "current"),
    [
        (
            "/address/o1",
            {**ADDRESS, "street": "New <b>Street</b> 2"},
            {**ADDRESS, "company": "Shop"},
            "New <b>Street</b> 2",
        ),
        ("/contact/o1", {"email": "one@shop.example"}, {"email": "two@shop.example"}, "one@shop.example"),
        ("/texts/o1", {"text-1": "Size: Small"}, {"text-1": "Size: Large"}, "Size: Small"),
    ],
)
def test_an_outdated_form_is_refused_with_the_current_values(staff, path, first, second, current):
    unshipped(staff)
    browser = staff.browser
    one, other = browser.get(path), browser.get(path)
    assert browser.confirm(one, **first).status_code == 303
    assert "already submitted" in browser.follow(browser.confirm(one, **first))
    before = history(staff)
    refused = browser.confirm(browser.confirm(other, **second, edit="1"))  # showing it again keeps its version
    assert (refused.status_code, current in text(refused.text), history(staff)) == (409, True, before)
    assert "Old Street" not in refused.text
    assert browser.confirm(refused, **second).status_code == 303


def test_outdated_label_details_are_refused_and_empty_fields_keep_their_values(staff):
    staff.order("o1", CUP, duties_paid=True)  # the order waits for another label
    path = "/label-details/1/o1"
    other = staff.browser.review(path, path, weight_g="900")
    staff.browser.submit(path, path, weight_g="500", **{"hs-1": "691200", "origin-1": "DE", "price-1": "7"})
    refused = staff.browser.confirm(other)
    assert (refused.status_code, "500 g" in refused.text) == (409, True)
    merged = text(review(staff, path, **{"hs-1": "691110"}).text)
    assert all(value in merged for value in ("691110", "DE", "€7.00"))


def test_a_new_date_of_a_delivery_does_not_restore_its_old_quantity(staff):
    staff.expect("POT", 3)
    path = f"/stock/change-incoming?warehouse={staff.warehouse}&sku=POT&delivery=PO-3"
    other = staff.browser.get(path)
    staff.browser.submit(path, "/stock/change-incoming", quantity="20")
    staff.pipeline.run_until_idle(deliver=False)
    refused = staff.browser.confirm(other, date=str(datetime.now(UTC).date() + timedelta(days=9)))
    assert (refused.status_code, "Total units 20" in text(refused.text)) == (409, True)


@pytest.mark.parametrize("fields", [{}, {"keep_hold": "on"}])
def test_the_address_form_offers_to_keep_the_hold_that_it_would_release(staff, fields):
    unshipped(staff)
    assert "keep_hold" not in staff.browser.get("/address/o1").text
    staff.do(c.HoldOrder("o1", reason="INCORRECT_ADDRESS"))
    assert "keep_hold" in staff.browser.get("/address/o1").text
    assert staff.browser.submit("/address/o1", "/address/", **ADDRESS, **fields).status_code == 303
    assert ("On hold" in text(staff.html())) == bool(fields)


def test_a_parcel_whose_units_are_all_missing_is_cancelled_and_nothing_is_put_back(staff):
    unshipped(staff)
    assert staff.browser.get("/slip/1/o1").status_code == 200
    page = review(staff, "/short/1/o1", **{"line-1": "2"})
    for said in (text(page.text), staff.browser.follow(staff.browser.confirm(page))):
        assert re.search("is cancelled because it is empty; discard", said)
    steps = staff.browser.page("/warehouse/parcel/1/o1").text
    assert ("Put back" in steps, "Discard" in steps) == (False, True)


def test_the_review_of_a_confirmed_shipment_names_its_contents(staff):
    unshipped(staff)
    staff.browser.get("/slip/1/o1")
    staff.do(c.CancelOrder("o1", lines={1: 1}))
    staff.do(c.ShipParcel("o1", parcel=1))
    assert "contained 1 x Cup" in text(review(staff, "/shipped/1/o1", **{"line-1": "1"}).text)
