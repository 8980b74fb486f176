"""Dashboard counts, expected deliveries and transfers."""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from orderwright import commands as c
from orderwright.application.back_office.shipping.packing import PackParcel
from orderwright.domain.order import Service
from orderwright.domain.process import Policy
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.variations import Variation
from orderwright.entrypoints.web.dashboard import formatting
from orderwright.entrypoints.web.dashboard.confirmation import TIMES
from orderwright.entrypoints.web.dashboard.roles import Role
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive
from tests.kit.web.browser import Browser, ParsedPage
from tests.kit.web.users import PASSWORD, add_users

ZONE = "Asia/Tokyo"
LATER, EARLIER = (str(datetime.now(UTC).date() + timedelta(days=days)) for days in (7, -7))
LATER_SHOWN, EARLIER_SHOWN = (formatting.day(datetime.fromisoformat(day).date()) for day in (LATER, EARLIER))
ALLOCATION = {Step.RISK, Step.AUTHORIZE, Step.ALLOCATE}
CUPS = {"warehouse": "north", "sku": "cup"}


@pytest.fixture
def staff(shop, database, make_dashboard):
    """A user with the warehouse role, whose warehouse `north` has 50 cups."""
    shop.receive("cup", 50)
    catch_up(database)
    add_users(database, Role.WAREHOUSE)
    browser = Browser(make_dashboard(warehouses=[{"id": "north"}, {"id": "south"}], time_zone=ZONE))
    browser.sign_in(Role.WAREHOUSE, PASSWORD)
    return browser


def text(response):
    return " ".join(ParsedPage(response.text).text.replace(TIMES, "x").split())


def count(staff, **fields):
    return staff.review("/stock/count", "/stock/count", **CUPS, **fields)


def test_a_count_keeps_the_receipts_after_its_preview_or_its_time(shop, staff, database):
    assert "a number is required" in text(count(staff, quantity=" "))
    review = count(staff, quantity="47")
    assert "Record a count of 47 and write off 3 x cup at north The stock on hand changes from 50 to 47" in text(review)
    shop.receive("cup", 10)
    assert "Stock counted" in staff.follow(staff.confirm(review))
    assert "already submitted" in staff.follow(staff.confirm(review))
    assert shop.stock().on_hand == 57

    hour_ago = f"{datetime.now(ZoneInfo(ZONE)) - timedelta(hours=1):%Y-%m-%dT%H:%M}"
    assert "a later count" in text(count(staff, quantity="47", at=hour_ago))
    shop.receive("pot", 5)
    catch_up(database)
    staff.follow(staff.submit("/stock/count", "/stock/count", sku="pot", quantity="2", at=hour_ago))
    assert shop.stock("pot").on_hand == 7


def test_a_large_loss_needs_confirmation_and_names_the_orders_that_lose_units(shop, staff):
    shop.receive("pot")
    shop.place("o1")
    drive(shop, lambda: shop.stock().allocated, shop.worker(steps=ALLOCATION), wake_ready_jobs=True)
    review = count(staff, quantity="0", packed_included="yes")
    assert "This may be a mistake: " in text(review)
    assert "from 50 to 0 is unusually large" in text(review)
    assert ("These orders lose unitso1" in text(review), shop.stock().on_hand) == (True, 50)
    staff.follow(staff.confirm(review))
    assert shop.stock().on_hand == 0


def test_a_count_asks_about_packed_parcels_and_adds_their_units(shop, staff):
    shop.policy = Policy(sender="person")
    shop.receive("pot")
    shop.place("o1")
    drive(shop, lambda: "PickAccepted" in shop.event_types("o1"), shop.worker(), wake_ready_jobs=True)
    shop.handler.execute(PackParcel("o1", lines={1: 3, 2: 1}), actor="test")
    undecided = count(staff, quantity="47")
    assert "I counted them too" in text(undecided)
    included = text(staff.confirm(undecided, quantity="49", packed_included="yes"))
    assert ("changes from 50 to 49" in included, "This may be a mistake" in included) == (True, False)
    excluded = staff.confirm(undecided, quantity="46", packed_included="no")
    assert "changes from 50 to 49 (3 more in packed parcels)" in text(excluded)


def test_the_form_of_a_count_does_not_ask_about_picked_units_if_none_are_allocated(staff):
    assert "picked or packed" not in staff.page("/stock/count").text + count(staff, quantity="49").text


@pytest.mark.parametrize("fields", [{"sku": "cup", "quantity": "50"}, {"lines": "cup 50"}])
def test_a_count_that_changes_nothing_needs_no_review(staff, fields):
    assert "Stock counted" in staff.follow(staff.review("/stock/count", "/stock/count", warehouse="north", **fields))


def test_a_count_of_0_for_a_new_sku_needs_a_review(staff):
    review = staff.review("/stock/count", "/stock/count", warehouse="south", sku="cup", quantity="0")
    assert "SKU is new at this warehouse" in text(review)


def test_a_count_names_the_units_that_staff_may_have_picked_without_scanning(shop, staff, database):
    shop.policy = Policy(sender="person")
    shop.receive("pot")
    shop.place("o1")
    drive(shop, lambda: "PickAccepted" in shop.event_types("o1"), shop.worker(), wake_ready_jobs=True)
    question = count(staff, quantity="47", packed_included="no")
    assert "3 units on the pick list" in text(question)
    assert "clear this number" in text(staff.confirm(question, picked="3", packed_included="yes"))
    assert "from 50 to 48" in text(staff.confirm(question, picked="1"))
    many = {"sku": "", "quantity": "", "lines": "cup 47"}
    assert "this applies to one SKU" in text(staff.confirm(question, picked="3", **many))
    assert "3 units on the pick list" in text(staff.confirm(question, **many))

    review = staff.confirm(question, quantity="46", picked="3")
    assert "You counted 46, and 3 more were picked or packed for orders." in text(review)
    staff.follow(staff.confirm(review))
    assert (shop.stock().on_hand, shop.stock().available()) == (49, 46)
    catch_up(database)
    assert "Nothing needs attention" in staff.page("/attention").text


def test_an_unknown_sku_is_dismissed_from_the_home_page(shop, database, admin):
    shop.receive("cup")
    shop.place("o1")
    drive(shop, lambda: shop.stock("pot").backordered, shop.worker(steps=ALLOCATION), wake_ready_jobs=True)
    catch_up(database)
    assert {"/edit/o1", "/stock/expect?sku=pot"} <= set(admin.page("/attention").links)
    assert "The order waits for pot" in admin.page("/order/o1").text
    assert "Dismissed." in admin.follow(admin.submit("/attention", "/dismiss/", note="a new product"))
    catch_up(database)
    assert "Nothing needs attention" in admin.page("/attention").text
    assert "The order waits for pot" not in admin.page("/order/o1").text


def test_the_item_of_a_waiting_pickup_fills_in_the_transfer(shop, database, staff):
    shop.receive("pot", 1, warehouse="south")
    shop.place("o1", service=Service.PICK_UP, pickup_at="south")
    worker = shop.worker(steps=ALLOCATION, warehouses=(Warehouse(id="north"), Warehouse(id="south")))
    drive(shop, lambda: shop.stock("cup", "south").backordered, worker, wake_ready_jobs=True)
    catch_up(database)
    assert "can get cup only at south, which lacks 3 units" in text(staff.get("/order/o1"))
    staff.follow(staff.submit("/attention", "/stock/transfer", delivery="T-1"))
    assert (shop.stock().on_hand, shop.stock("cup", "south").incoming["T-1"].outstanding) == (47, 3)
    catch_up(database)
    assert "Nothing needs attention" in staff.page("/attention").text


def test_a_delivery_is_expected_changed_received_in_parts_and_cancelled(shop, database, staff):
    def act(action, **fields):
        catch_up(database)
        links = staff.page("/stock/incoming").links
        [form] = [link for link in links if link.startswith(f"/stock/{action}") and "all=1" not in link]
        return staff.review(form, f"/stock/{action}", **fields)

    review = act("expect", **CUPS, quantity="10", delivery="PO 1/2", date=EARLIER)
    assert f"Expect 10 x cup at north on {EARLIER_SHOWN} in delivery PO 1/2" in text(review)
    staff.follow(staff.confirm(review))
    catch_up(database)
    assert "overdue" in staff.page("/stock/incoming").text
    review = act("change-incoming", quantity="12", date=LATER)
    assert f"This replaces the 10 units that are expected on {EARLIER_SHOWN}" in text(review)
    staff.follow(staff.confirm(review))
    assert "Add 12 x cup at north, leaving none outstanding" in text(act("receive"))
    assert "overdue" not in staff.page("/stock/incoming").text

    staff.follow(staff.confirm(act("receive", quantity="4")))
    assert "if more have arrived, enter their delivery note number" in text(act("receive", quantity="4"))
    assert "leaving 4 outstanding" in staff.follow(staff.confirm(act("receive", quantity="4", part="2")))
    assert "Stop expecting cup at north" in staff.follow(staff.confirm(act("cancel-incoming")))
    assert (shop.stock().on_hand, dict(shop.stock().incoming)) == (58, {})


@pytest.mark.parametrize(("lost", "effect", "on_hand"), [("yes", "Write off", 45), ("no", "Take back", 50)])
def test_a_transfer_is_in_transit_until_it_is_lost_or_returned(shop, database, staff, lost, effect, on_hand):
    def transfer(destination):
        return staff.review("/stock", "/stock/transfer", **CUPS, quantity="5", delivery="T1", destination=destination)

    assert "select the warehouse" in text(transfer(""))
    review = transfer("south")
    assert "Transfer 5 x cup from north to south On hand at north50 → 45" in text(review)
    staff.follow(staff.confirm(review))
    assert "give a further transfer a new ID" in text(transfer("south"))
    catch_up(database)
    assert "5 in transit" in staff.page("/stock").text
    assert LATER_SHOWN in staff.follow(staff.submit("/stock/incoming", "/stock/change-incoming", date=LATER))

    undecided = staff.review("/stock/incoming", "/stock/cancel-incoming")
    assert "say whether they are lost" in text(undecided)
    review = staff.confirm(undecided, lost=lost)
    assert f"{effect} 5 x cup at north instead of receiving the units at south" in text(review)
    staff.follow(staff.confirm(review))
    assert (shop.stock().on_hand, dict(shop.stock("cup", "south").incoming)) == (on_hand, {})


def test_the_incoming_list_has_pages_and_escapes_ids(shop, database, staff, monkeypatch):
    monkeypatch.setattr("orderwright.entrypoints.web.dashboard.stock.PAGE_SIZE", 1)
    for sku in ("<i>a", "<i>b"):
        command = c.ExpectStock("north", sku, 1, delivery="<i>&", date=datetime.fromisoformat(EARLIER).date())
        shop.handler.execute(command, actor="test")
    catch_up(database)
    [first] = [link for link in staff.page("/attention").links if link.startswith("/stock/incoming")]
    [second] = [link for link in staff.page(first).links if "after_sku" in link]
    assert [("<i>a" in staff.page(link).text, "<i>b" in staff.page(link).text) for link in (first, second)] == [
        (True, False),
        (False, True),
    ]


def test_the_button_of_a_doubtful_transfer_opens_the_count_that_clears_its_item(database, staff):
    transfer = {**CUPS, "delivery": "T1"}
    staff.follow(staff.submit("/stock", "/stock/transfer", **transfer, quantity="5", destination="south"))
    staff.follow(staff.submit("/stock", "/stock/receive", **{**transfer, "warehouse": "south"}, quantity="7"))
    catch_up(database)
    page, problem = staff.page("/attention"), "The stock of cup at north may be too high after transfer T1"
    assert problem in page.text
    [button] = [link for link in page.links if link.startswith("/stock/count")]
    assert "Stock counted" in staff.follow(staff.submit(button, "/stock/count", quantity="43"))
    catch_up(database)
    assert problem not in staff.page("/attention").text


def test_a_variation_without_units_of_its_own_names_its_parent(shop, database, staff):
    shop.receive("red", 2)
    shop.receive("blue", 2)
    shop.handler.execute(c.AdjustStock("north", "red", -2, reason="counted in its parent"), actor="test")
    variations = {sku: Variation(parent_sku="cup", name="", options=sku) for sku in ("red", "blue")}
    shop.store.bundles.save_variations("main", variations, ())
    catch_up(database)
    page = text(staff.get("/stock"))
    assert "red north Uses the stock of cup" in page
    assert "blue north 2 0 0 0 2" in page
