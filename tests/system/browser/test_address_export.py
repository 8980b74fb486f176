"""The pick list stays current when staff download a file from it."""

import pytest

from tests.kit.program import order_line
from tests.kit.waiting import await_that
from tests.kit.web.dashboard_server import open_shop
from tests.kit.web.driver import DashboardDriver

pytestmark = [pytest.mark.process, pytest.mark.xdist_group("chromium")]


def test_the_pick_list_updates_its_counts_after_an_address_export(browser, database, tmp_path):
    browser.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    with open_shop(tmp_path, database, {"ORDERWRIGHT_CARRIER_SERVICE": "manual"}) as shop:
        shop.submit([order_line(1)])
        user = DashboardDriver(browser, shop.address)
        user.start()
        user.open_tab("To print")
        user.click_link("Export 1 new address")
        await_that((tmp_path / "addresses.csv").exists)
        user.wait_for_text("To print 0", "Printed 1")
        assert "A-1/P1" in (tmp_path / "addresses.csv").read_text()


def test_the_pick_list_keeps_its_selection_after_an_address_export(browser, database, tmp_path):
    browser.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    with open_shop(tmp_path, database, {"ORDERWRIGHT_CARRIER_SERVICE": "manual"}) as shop:
        shop.submit([order_line(1)])
        user = DashboardDriver(browser, shop.address)
        user.start()
        user.open_tab("To print")
        browser.find_element("css selector", "[data-select-all]").click()
        user.expand("More")
        user.click_button("Addresses (CSV)")
        await_that((tmp_path / "addresses.csv").exists)
        # This timer ends after the one with which the page checks for a download.
        browser.execute_async_script("setTimeout(arguments[0], 2 * DOWNLOAD_POLL_MS)")
        assert browser.find_element("name", "parcel").is_selected()
