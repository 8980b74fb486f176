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
