"""Submit the dashboard's forms in a real browser, and check the resulting payments and stock levels."""

import pytest
from selenium.webdriver import Keys
from selenium.webdriver.common.by import By

from orderwright.entrypoints.web.dashboard.confirmation import TIMES
from tests.kit.waiting import await_that
from tests.kit.web.dashboard_server import WRONG_AMOUNT_AUTHORIZED

pytestmark = [pytest.mark.process, pytest.mark.xdist_group("chromium")]

TWO_TEAS = {"lines": [{"sku": "TEA", "quantity": 2, "amount": 5000}], "total": 5000}


@pytest.fixture(params=[True, False], ids=["javascript", "no-javascript"])
def javascript(request, browser):
    browser.execute_cdp_cmd("Emulation.setScriptExecutionDisabled", {"value": not request.param})
    yield request.param
    browser.execute_cdp_cmd("Emulation.setScriptExecutionDisabled", {"value": False})


def open_form(user, order_id, action):
    user.visit(f"/order/{order_id}")
    user.choose(action)


def confirm_contents(user):
    """Answer the question about a changed parcel."""
    user.wait_for_text("This box contains exactly")
    user.browser.find_element(By.NAME, "contents").click()
    user.click_button("Review")


@pytest.mark.further_cases_at_night
def test_cancel_one_unit_then_ship_and_refund_twenty(shop, user, javascript):
    order_id, before = f"HURRY-{javascript}", shop.on_hand("TEA")
    shop.process_orders(order_id, **TWO_TEAS)
    open_form(user, order_id, "Cancel order or items")
    user.fill("1" + Keys.ENTER, "of 2")  # "All unshipped units" is preselected
    if not javascript:
        assert user.invalid_field() == (
            "1",
            'You entered quantities but chose to cancel all units: choose "Only these units", or clear the quantities',
        )
        user.check("Only these units")
        user.click_button("Review")
    user.confirm(f"Cancel 1 {TIMES} TEA and release €25.00")
    assert shop.ledger("voids", order_id) == []

    user.open_tab("Needs correction")
    user.click_button("Mark shipped", beside=order_id)
    confirm_contents(user)
    assert shop.ledger("captures", order_id) == []
    user.confirm(f"Ship 1 {TIMES} TEA and charge €25.00")
    assert (shop.ledger("captures", order_id), shop.on_hand("TEA")) == ([2500], before - 1)

    open_form(user, order_id, "Refund without a return")
    user.fill("1,000" + Keys.ENTER, "Amount in EUR")
    assert user.invalid_field()[0] == "1,000"
    user.fill("20" + Keys.ENTER, "Amount in EUR")
    assert shop.ledger("refunds", order_id) == []
    user.confirm("Refund €20.00")
    assert shop.ledger("refunds", order_id) == [2000]


def test_short_pick_names_the_whole_write_off(shop, user):
    shop.process_orders("SHORT", sku="JUG")
    user.click_link("Warehouse")
    user.click_link("Shelf is empty", beside="SHORT")
    user.fill("1" + Keys.ENTER, "of 2")
    assert shop.on_hand("JUG") == 80
    user.confirm(f"Report 1 {TIMES} JUG missing and write off 79 {TIMES} JUG at MAIN")
    assert shop.on_hand("JUG") == 1


def test_stock_is_received_and_adjusted(shop, user):
    user.visit("/stock?sku=NAIL")
    user.click_link("Receive stock")
    assert user.invalid_field() == ("NAIL", "The SKU NAIL is unknown.")
    user.browser.find_element("name", "accepted:sku").click()
    user.fill("D-2", "Delivery ID")
    user.fill("1.000" + Keys.ENTER, "Units")
    assert user.invalid_field()[0] == "1.000"
    user.fill("1000" + Keys.ENTER, "Units")
    user.wait_for_text("NAIL is new at MAIN")
    user.confirm(f"Add 1000 {TIMES} NAIL at MAIN")
    assert shop.on_hand("NAIL") == 1000
    user.click_link("Adjust")
    user.fill("3", "Units")
    user.fill("bent" + Keys.ENTER, "Reason")
    user.wait_for_text("choose whether to add the units to stock or write them off")
    user.check("Write off lost or damaged units")
    user.click_button("Review")
    user.confirm(f"Write off 3 {TIMES} NAIL at MAIN")
    assert shop.on_hand("NAIL") == 997


@pytest.mark.night
def test_money_owed_stays_on_the_home_page_until_settled(shop, user):
    shop.process_orders("GIFT", settled=[{"by": "gift card", "amount": 2000}], **TWO_TEAS)
    open_form(user, "GIFT", "Cancel order or items")
    user.click_button("Review")
    user.click_button("Confirm")
    user.wait_for_text("Owed to the customer")
    assert shop.ledger("voids", "GIFT") == [3000]
    user.click_link("Home")
    user.click_link("Record repayment", beside="GIFT")
    user.fill("card topped up" + Keys.ENTER, "How the customer was paid")
    user.confirm("Settle €20.00")
    assert shop.ledger("refunds", "GIFT") == []
    user.visit("/")
    assert "GIFT" not in user.text()


@pytest.mark.night
def test_redirected_parcel_is_lost_and_dismissed_without_a_refund(shop, user):
    shop.process_orders("MOVED")
    open_form(user, "MOVED", "Change address")
    user.click_link("Fill in the current address")
    user.fill("Germany" + Keys.ENTER, "Country (two letters)")
    assert user.invalid_field()[0] == "Germany"
    user.fill("DE", "Country (two letters)")
    user.fill("Ring 5" + Keys.ENTER, "Street")
    user.wait_for_text("the new address")
    assert shop.ledger("captures", "MOVED") == []
    user.click_link("Warehouse")
    user.click_link("MOVED")
    user.click_link("Partial or other carrier")
    user.fill("UPS", "Carrier")
    user.fill("1Z999" + Keys.ENTER, "Tracking number")
    user.confirm(f"Ship 2 {TIMES} TEA and charge €5.00")
    open_form(user, "MOVED", "Update delivery status")
    user.check("Lost")
    user.click_button("Review")
    user.confirm(f"Record 2 {TIMES} TEA as lost")
    assert "ups.com/track?tracknum=1Z999" in user.browser.page_source
    user.click_link("Dismiss")
    user.fill("replaced" + Keys.ENTER, "Reason")
    user.click_button("Confirm")
    assert "lost or returned" not in user.wait_for_text("Dismissed.").lower()
    assert (shop.ledger("captures", "MOVED"), shop.ledger("refunds", "MOVED")) == ([500], [])


def test_resolution_shows_the_amount_that_it_records(shop, user):
    shop.process_orders("UNKNOWN", behavior=WRONG_AMOUNT_AUTHORIZED)
    user.click_link("Home")
    user.click_link("Review failure", beside="UNKNOWN")
    user.click_link("Resolve manually")
    user.fill("auth_1", "Provider reference")
    user.fill("seen at the provider" + Keys.ENTER, "How you verified this")
    user.confirm("Record: €5.00 authorized")
    assert len(shop.ledger("authorizations", "UNKNOWN")) == 1


def test_order_id_with_dot_segments_never_leads_to_another_order(shop, user):
    shop.process_orders("W-9", "a/../W-9")
    user.click_link("Orders")
    user.click_link("a/../W-9")
    user.choose("Cancel order or items")
    user.click_button("Review")
    user.confirm(f"Cancel 2 {TIMES} TEA and release €5.00")
    assert "Order a/../W-9" in user.text()
    assert shop.ledger("voids", "W-9") == []
    assert shop.rows("SELECT stage FROM order_summary_v1 WHERE order_id LIKE 'a%%W-9'") == [("cancelled",)]


def test_a_size_is_swapped_on_an_order_that_is_on_the_pick_list(shop, user):
    shop.receive("SHIRT-M", "SHIRT-L")
    shop.process_orders("SIZE", lines=[{"sku": "SHIRT-M", "quantity": 1, "amount": 2500}], total=2500)
    [old_label] = shop.valid_labels("SIZE")
    user.click_link("Warehouse")
    user.wait_for_text("SHIRT-M")
    open_form(user, "SIZE", "Edit items")
    user.fill("shirt-l" + Keys.ENTER, "Swap for SKU")
    assert user.invalid_field() == ("shirt-l", "The SKU shirt-l is unknown. Did you mean SHIRT-L?")
    user.fill("shirt", "Swap for SKU")
    user.wait_for_text("10 available", "9 available")
    user.keys(Keys.DOWN, Keys.ENTER)  # selects the first suggestion, without submitting the form
    user.click_button("Review")
    user.wait_for_text(f"1 {TIMES} SHIRT-L for €25.00", "Its contents change")
    assert shop.valid_labels("SIZE") == [old_label]
    user.confirm("Edit the order, for a new total of €25.00")

    [new_label] = shop.valid_labels("SIZE")
    user.visit("/order/SIZE")
    user.wait_for_text("1 replaced by edit 1", "Added by edit 1 in place of line 1", new_label)
    assert (new_label != old_label, shop.allocated("SHIRT-M"), shop.allocated("SHIRT-L")) == (True, 0, 1)
    user.open_tab("Needs correction")
    user.wait_for_text("SHIRT-L", "Unpack the cancelled parcel 1")
    user.click_button("Mark shipped", beside="SIZE")
    user.wait_for_text("Check the contents", "Unpack the cancelled parcel 1")
    assert (user.evaluate("lowContrastText(4.5)"), user.evaluate("horizontalOverflow()")) == ([], [])
    confirm_contents(user)
    user.confirm(f"Ship 1 {TIMES} SHIRT-L and charge €25.00")
    ledger = [shop.ledger(table, "SIZE") for table in ("authorizations", "captures", "voids", "refunds")]
    assert (ledger, shop.on_hand("SHIRT-M"), shop.on_hand("SHIRT-L")) == ([[2500], [2500], [], []], 10, 9)


def test_filtered_parcels_are_selected_and_shipped_with_one_confirmation(shop, user):
    shop.receive("VASE")
    shop.process_orders("BATCH-1", "BATCH-2", sku="VASE")
    user.click_link("Warehouse")
    user.expand("Filters")
    user.fill("vase", "SKU")
    user.click_button("Apply filter")
    user.wait_for_text("SKU: vase")
    user.browser.find_element("css selector", "[data-select-all]").click()
    user.expand("More")
    user.click_button("Ship selected\N{NO-BREAK SPACE}(2)")
    user.wait_for_text("2 parcels are not printed", "charge €10.00")
    user.browser.find_element("name", "unprinted").click()
    user.click_button("Confirm")
    user.wait_for_text("Shipped 2 parcels.", "No parcels in this tab match these filters.")
    assert [shop.ledger("captures", order_id) for order_id in ("BATCH-1", "BATCH-2")] == [[500], [500]]


@pytest.mark.night
def test_a_reload_keeps_the_review_and_back_after_its_confirmation_shows_the_form(shop, user):
    shop.process_orders("BACK-1", **TWO_TEAS)
    open_form(user, "BACK-1", "Cancel order or items")
    user.fill("1" + Keys.ENTER, "of 2")
    user.wait_for_text("This cannot be undone.")
    user.browser.refresh()
    user.confirm(f"Cancel 1 {TIMES} TEA and release €25.00")
    user.browser.back()
    user.wait_for_text("All unshipped units")


def test_a_reload_keeps_the_pasted_lines_of_a_review(user):
    user.visit("/stock/receive")
    user.fill("RELOAD-1", "Delivery ID")
    user.browser.find_element(By.NAME, "lines").send_keys("TEA 7")
    user.click_button("Review")
    user.wait_for_text("Add 7 units of 1 SKU")
    user.browser.refresh()
    user.click_button("Edit")
    user.wait_for_text("Or enter many lines")
    assert user.browser.find_element(By.NAME, "lines").get_attribute("value") == "TEA 7\n"


def test_a_reload_keeps_a_filter_that_is_not_in_the_url(user):
    user.visit("/dead-letters")
    for text in ("reason~first", "reason~second"):
        user.fill(text + Keys.ENTER, "Filter")
        await_that(lambda text=text: f'value="{text}"' in user.browser.page_source)
        user.browser.refresh()
        assert user.browser.find_element(By.NAME, "q").get_attribute("value") == text
