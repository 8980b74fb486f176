"""What support staff use in the dashboard: search, the shop's day, comments and the wording of an order."""

import re
from datetime import datetime, timedelta

import pytest

from orderwright import Client, commands
from orderwright.application.back_office.orders.flag_shop_change import FlagShopChange
from orderwright.application.back_office.reports import sales_journal
from orderwright.application.support.time_input import start_of_day
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.order.events import SettledElsewhere
from orderwright.domain.process import Policy
from orderwright.domain.process.core.events import MoneyOwedSettled
from orderwright.domain.redaction import unredacted
from tests.kit.corpus import document
from tests.kit.orders import CUPS, POT
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive
from tests.kit.web.browser import Browser, ParsedPage


def pick(shop, *order_ids):
    """Process orders until they are on the pick list."""
    shop.policy = Policy(sender="person")
    if not shop.workers:
        shop.worker()
    drive(
        shop,
        lambda: all(any(p.picking for p in shop.view(o).fulfillments.values()) for o in order_ids),
        wake_ready_jobs=True,
    )


def listed(browser, path):
    return sorted(
        link.rpartition("/")[2] for link in browser.page(path).links if re.match("/order/|/warehouse/parcel/", link)
    )


def test_search_finds_order_numbers_and_pasted_tracking_numbers(shop, database, admin):
    shop.receive("cup")
    shop.receive("pot")
    shop.place("WEB-2001", "2026-000042", "A-7", encode_id("#77"), "B-300", "B-300-R1", "C-55", "5501")
    pick(shop, "WEB-2001")
    label = shop.view("WEB-2001").fulfillments[1].tracking
    for tracking, correct in (("1z 999 aa1 0123", False), ("00340434161094022115", True)):
        shop.handler.execute(commands.ShipParcel("WEB-2001", tracking=tracking, correct=correct), actor="staff")
    catch_up(database)
    pasted = [label, "1Z999AA10123", "\u200e1z-999\u00a0aa1 0123.", "Tracking: 0034 0434 1610 9402 2115"]
    pasted += ["https://carrier.example/track?lang=en&id=00340434161094022115", "2001", "# \uff12001"]
    targets = dict.fromkeys(pasted, "/order/WEB-2001") | {"42": "/order/2026-000042", "007": "/order/A-7"}
    targets |= {"77": "/order/%2377", "300": "/orders?number=300", "55": "/orders?number=55"}
    targets |= dict.fromkeys(
        ["001", "2377", "1Z999", "Lovelace", "%", "\0", "9" * 5000, "a@example.com"], "/search-help"
    )
    assert {text: admin.post("/search", {"search": text}).headers["Location"] for text in targets} == targets
    assert listed(admin, "/orders?number=300") == ["B-300", "B-300-R1"]
    assert listed(admin, "/orders?number=55") == ["C-55"]
    assert "/orders?id_prefix=55" in admin.page("/orders?number=55").links
    assert listed(admin, "/search-help") == listed(admin, "/orders?number=999") == []


def test_a_search_with_too_many_matches_says_so(shop, database, admin, monkeypatch):
    monkeypatch.setattr("orderwright.application.back_office.orders.order_list.MAX_MATCHES", 2)
    shop.place("A-1", "B-1", "C-1")
    catch_up(database)
    assert "Only the newest" in admin.follow(admin.post("/search", {"search": "1"}))
    assert listed(admin, "/orders?number=1") == ["B-1", "C-1"]


def test_each_figure_of_the_day_links_to_what_it_counted(shop, database, make_dashboard, monkeypatch):
    shop.receive("cup")
    shop.place_lines("old", CUPS)
    pick(shop, "old")
    shop.place_lines("yen", CUPS)
    shop.place("half")
    shop.place_lines("held", POT)
    shop.place_lines("gone", POT)
    pick(shop, "yen", "half")
    shop.handler.execute(commands.CancelOrder("gone"), actor="staff")
    drive(shop, lambda: shop.closed("gone") and shop.view("held").order.waits(), wake_ready_jobs=True)
    shop.handler.execute(commands.HoldOrder("held"), actor="staff")
    catch_up(database)
    dashboard = make_dashboard(time_zone="Asia/Tokyo")
    admin, runtime = Browser(dashboard).open_startup_link(dashboard), dashboard._runtime
    now = shop.view("old").fulfillments[1].due + timedelta(microseconds=1)
    monkeypatch.setattr(runtime.queries, "now", lambda: now)
    midnight = start_of_day(now.astimezone(runtime.settings.zone).date(), runtime.settings.zone)
    shop.store.sql("UPDATE order_summary_v1 SET placed_at = %s", midnight)
    shop.store.sql("UPDATE order_summary_v1 SET placed_at = placed_at - interval '1 s' WHERE order_id = 'old'")
    shop.store.sql("UPDATE order_summary_v1 SET currency = 'JPY' WHERE order_id = 'yen'")
    tiles = admin.get("/attention").text.partition('aria-label="Today"')[2].partition("</nav>")[0]
    figures = {
        ParsedPage(tile).text: listed(admin, ParsedPage(tile).links[0]) for tile in re.findall("<a .*</a>", tiles)
    }
    assert figures == {
        "Orders 4": ["gone", "half", "held", "yen"],
        "Revenue €79.98": ["half", "held"],
        "Revenue ¥1,499": ["yen"],
        "Parcels to ship 3": ["half", "old", "yen"],
        "Late parcels 1": ["old"],
        "Backorders 2": ["half", "held"],
    }
    assert "must be a currency code" in admin.page("/orders?revenue=%00", 409).text


def test_revenue_omits_the_cancelled_units_of_an_order(shop, database, admin):
    shop.place("whole", "partial")
    shop.handler.execute(commands.CancelOrder("partial", lines={1: 1}), actor="staff")
    shop.worker()
    drive(shop, lambda: shop.view("partial").order.cancelled, wake_ready_jobs=True)
    catch_up(database)
    shop.store.sql("UPDATE order_summary_v1 SET placed_at = now() - interval '2 days' WHERE order_id = 'whole'")
    page = " ".join(admin.page("/attention").text.split())
    assert "Revenue €41.65" in page
    assert "Revenue in EUR €86.64" in page


def test_the_trend_compares_two_weeks_by_the_shops_days_and_keeps_currencies_apart(
    shop, database, make_dashboard, monkeypatch
):
    orders = {  # New York leaves daylight saving time on November 1
        "today": ("2026-11-03 00:00-05", "EUR"),
        "long-day": ("2026-11-01 23:59-05", "EUR"),
        "yen": ("2026-11-01 00:00-04", "JPY"),
        "first": ("2026-10-21 00:00-04", "EUR"),
        "later-that-day": ("2026-10-20 12:01-04", "EUR"),
        "earlier": ("2026-10-20 11:59-04", "EUR"),
        "earliest": ("2026-10-07 00:00-04", "EUR"),
        "too-old": ("2026-10-06 23:59-04", "EUR"),
    }
    shop.place(*reversed(orders))
    catch_up(database)
    for order_id, values in orders.items():
        shop.store.sql(
            "UPDATE order_summary_v1 SET placed_at = %s, currency = %s WHERE order_id = %s", *values, order_id
        )
    dashboard = make_dashboard(time_zone="America/New_York")
    admin = Browser(dashboard).open_startup_link(dashboard)
    queries = dashboard._runtime.queries
    monkeypatch.setattr(queries, "now", lambda: datetime.fromisoformat("2026-11-03 17:00Z"))
    page = " ".join(admin.page("/attention").text.split())
    for text in (
        "Orders 4 +100% against 2 in the 14 days before",
        "Revenue in EUR €134.97 +50% against €89.98 in the 14 days before",
        "Revenue in JPY ¥4,499 None in the 14 days before",
        "Nov 3, 2026 1 €44.99 ¥0 Nov 2, 2026 0 €0.00 ¥0 Nov 1, 2026 2 €44.99 ¥4,499",
    ):
        assert text in page
    shop.store.sql("UPDATE order_summary_v1 SET placed_at = '2026-11-03 12:00Z' WHERE order_id = 'first'")
    by_day = list(queries.shop_day().trends[0].by_day.values())
    assert (by_day[0], by_day[-1]) == (1, 2)  # past days come from the cache, and today does not


def test_the_repayment_form_warns_against_paying_what_the_shop_may_have_refunded(shop, admin):
    shop.place("imported", "direct", settled=(SettledElsewhere(by="PayPal", amount=4499),))
    shop.handler.execute(FlagShopChange("imported", change="refunded", revision="r1"), actor="import")
    shop.worker()
    for order_id in ("imported", "direct"):
        shop.handler.execute(commands.CancelOrder(order_id), actor="staff")
    drive(shop, lambda: shop.closed("imported", "direct"), wake_ready_jobs=True)
    assert "do not pay it again" in admin.page("/settle/imported?item=outside-4499").text
    assert "do not pay it again" not in admin.page("/settle/direct?item=outside-4499").text
    assert "Record repayment" in admin.page("/order/direct").text


@pytest.mark.parametrize("change", ["refunded", "fulfilled"])
def test_staff_settle_an_order_that_the_shop_has_handled_without_stating_a_repayment(shop, admin, change):
    shop.place("o1", settled=(SettledElsewhere(by="PayPal", amount=4499),))
    shop.handler.execute(FlagShopChange("o1", change=change), actor="import")
    shop.handler.execute(commands.CancelOrder("o1"), actor="staff")
    shop.worker()
    drive(shop, lambda: shop.closed("o1"), wake_ready_jobs=True)
    assert "Record as settled" in admin.page("/order/o1").text
    assert "why nothing is owed" in admin.page("/settle/o1?item=outside-4499").text

    review = admin.review("/order/o1", "/settle/o1", note=f"{change} in the shop")
    assert "repayment" not in review.text
    assert "Recorded." in admin.follow(admin.confirm(review))

    history = list(shop.store.read_orders(["o1"]))
    assert [row.event.notify for row in history if isinstance(row.event, MoneyOwedSettled)] == [False]
    journal = [(entry.type, entry.repaid) for _, _, entry in sales_journal.entries("o1", history)]
    assert journal == [("prepayment_refund", 4499)]


def test_an_order_is_described_in_shop_words(shop, admin):
    shop.receive("cup")
    shop.place("o1")
    shop.worker()
    drive(shop, lambda: "Delivered" in shop.event_types("o1"), wake_ready_jobs=True)
    shop.handler.execute(commands.CancelOrder("o1"), actor="staff")
    drive(shop, lambda: shop.closed("o1") and shop.is_idle(), wake_ready_jobs=True)
    page = admin.get("/order/o1?events=all").text
    headlines = ParsedPage("".join(re.findall("<summary>.*</summary>", page))).text
    assert not re.findall(r"key |o1\+1|took |Step succeeded|partially", headlines)
    assert "captured for parcel 1" in headlines
    assert "This order is complete, except for the cancelled items." in page
    assert shop.view("o1").order.closed == "partially_delivered"


def test_a_comment_is_encrypted_exported_and_erased(shop, database, admin, runtime, make_dashboard):
    with Client.connect(database, by="test") as client:
        client.submit(document(order_id="o1", customer_id="c-1"))
    text = "<b>Asked</b> for a callback"
    form = next(values for form, values in admin.page("/order/o1").forms if form["action"] == "/comment/o1")
    hidden = admin.follow(admin.post("/comment/o1", {**form, "note": text}))
    assert re.search(r"Comment added · A staff member · \w{3} \d+, \d{4}, \d\d:\d\d", hidden)
    assert "callback" not in hidden + unredacted(shop.store.read_orders(["o1"]))
    assert "already submitted" in admin.follow(admin.post("/comment/o1", {**form, "note": text}))
    assert text in admin.follow(admin.submit("/order/o1?reveal=1", "/comment/", note="second"))
    for refused in (" ", "x" * 1001, "card 4242 4242 4242 4242"):
        assert admin.submit("/order/o1", "/comment/", note=refused).status_code == 409
    assert shop.event_types("o1").count("CommentAdded") == 2

    shop.handler.execute(commands.CancelOrder("o1"), actor="staff")
    shop.worker()
    drive(shop, lambda: shop.closed("o1") and shop.is_idle(), wake_ready_jobs=True)
    catch_up(database)
    customer = runtime.customers.finder().customer("c-1")
    assert text in unredacted(runtime.customers.export().document(customer))
    runtime.storage.person_keys().destroy(list(customer.owners))
    restarted = make_dashboard()  # without cached keys
    admin = Browser(restarted).open_startup_link(restarted)
    assert "callback" not in admin.page("/order/o1?reveal=1&events=all").text
    assert "was erased" in admin.submit("/order/o1", "/comment/", note="late").text


def test_support_changes_the_texts_of_an_order(shop, database, admin):
    with Client.connect(database, by="test") as client:
        client.submit(document(order_id="o1", note="Ring twice"))
        assert admin.submit("/texts/o1", "/texts/").status_code == 409
        fields = {"text-1": "Size: Small", "remove-order_note": "on"}
        page = admin.follow(admin.submit("/texts/o1", "/texts/", **fields))
        assert ("changed the text of line 1 and note" in page, "Small" in page) == (True, False)
        customer = client.get_order("o1", personal_data=True).customer
    assert (customer.line_texts, customer.note) == ({1: "Size: Small"}, "")


def test_support_corrects_contact_details_and_sends_an_email_again(shop, database, admin):
    with Client.connect(database, by="test") as client:
        client.submit(document(order_id="o1", email="ada@exmaple.com"))
    shop.handler.execute(commands.CancelOrder("o1"), actor="staff")
    shop.worker()
    drive(shop, lambda: shop.closed("o1") and shop.is_idle(), wake_ready_jobs=True)
    assert "/contact/o1" in admin.page("/order/o1").links
    for refused in ("", "ada"):
        assert admin.submit("/contact/o1", "/contact/", email=refused).status_code == 409
    page = admin.follow(admin.submit("/contact/o1", "/contact/", email="ada@example.com", phone="+49 30 55501234"))
    assert "changed the customer's email address and phone number" in page
    assert "Cancellation notice not sent" in page  # this fixture's worker cannot read the personal data
    assert "ada@" not in page
    page = admin.follow(admin.submit("/order/o1", "/resend/1/"))
    assert "asked to send an email again (cancellation notice)" in page
    drive(shop, shop.is_idle, wake_ready_jobs=True)
    assert admin.page("/order/o1?events=all").text.count("Email not sent cancellation notice") == 2
    catch_up(database)
    for text, is_found in {"ada@example.com": True, "030 55501234": True, "ada@exmaple.com": False}.items():
        assert admin.post("/search", {"search": text}).location.startswith("/orders?customer=") == is_found
