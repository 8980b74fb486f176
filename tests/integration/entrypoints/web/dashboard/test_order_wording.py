"""The words with which the dashboard names an order's holds, delivery status and problems."""

import re

from orderwright import commands as c
from orderwright.domain.order import HoldReason
from tests.kit.web.staff import text

CUP = {"sku": "CUP", "quantity": 2, "amount": 2000, "name": "Cup"}


def test_messages_and_pages_name_holds_in_words_while_the_api_keeps_their_names(staff):
    staff.order("o1", CUP)
    staff.do(c.HoldOrder("o1", reason=HoldReason.INCORRECT_ADDRESS))
    browser = staff.browser
    held = browser.follow(browser.submit("/hold/o1", "/hold/", reason="INCORRECT_ADDRESS", note="no such street"))
    assert "The order has 2 holds: incorrect address, incorrect address 2." in held
    notice = staff.pipeline.client.execute(c.HoldOrder("o1", name="legal")).notice
    assert notice == "the order has 3 holds: INCORRECT_ADDRESS, INCORRECT_ADDRESS-2, legal"
    staff.pipeline.run_until_idle(deliver=False)
    pages = {path: browser.get(path).text for path in ("/release/o1", "/orders")} | {"o1": staff.html()}
    assert [name for name, html in pages.items() if "INCORRECT" in text(html)] == []
    assert [name for name, html in pages.items() if "incorrect address 2" not in text(html).lower()] == []
    released = browser.follow(browser.submit("/release/o1", "/release/", reason="INCORRECT_ADDRESS"))
    assert "still on hold: incorrect address 2, legal." in released


def test_a_hold_is_the_delivery_status_only_while_goods_remain_to_ship(staff):
    for order_id, lines in (("part", {1: 1}), ("sent", None), ("here", None)):
        staff.order(order_id, CUP)
        staff.do(c.HoldOrder(order_id))
        staff.do(c.ShipParcel(order_id, parcel=1, lines=lines))
    staff.do(c.RecordDelivery("here", parcel=1, outcome="delivered"))
    statuses = {"here": "delivered", "sent": "in transit", "part": "on hold"}
    badges = re.findall(r'class="badge \w+">([^<]+)', staff.browser.get("/orders").text.partition("<tbody>")[2])
    assert badges[1::2] == list(statuses.values())
    assert all(f">{status}</span>" in staff.html(order_id) for order_id, status in statuses.items())
    assert "hold: other" in staff.rows("/orders")[1]


def test_the_order_list_counts_problems_that_have_the_same_words(staff):
    staff.order("o1", CUP | {"quantity": 3})
    for _ in range(2):
        staff.do(c.CancelOrder("o1", lines={1: 1}))
    staff.do(c.ShipParcel("o1"))
    assert re.findall(r'class="mark">([^<]+)', staff.browser.get("/orders").text) == ["check parcel 1 (2 problems)"]
