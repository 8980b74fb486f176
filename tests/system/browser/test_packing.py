"""Pack parcels with a barcode scanner and a keyboard."""

import pytest
from selenium.webdriver import Keys
from selenium.webdriver.common.by import By

from tests.kit.waiting import await_that
from tests.kit.web.dashboard_server import open_shop

pytestmark = [pytest.mark.process, pytest.mark.xdist_group("chromium")]

LINES = [
    {"sku": "TEA", "name": "Green tea, 100 g", "quantity": 2, "amount": 500},
    {"sku": "MUG", "name": "Stoneware mug", "quantity": 1, "amount": 0, "text": "Best teacher"},
]
MUG_AS_EAN_13 = "0036000291452"


@pytest.fixture
def shop(browser, database, tmp_path):
    """Each test counts the stock and the parcels, so it has its own installation."""
    with open_shop(tmp_path, database) as shop:
        yield shop


def scan(user, *codes):
    """Type all codes at once, without waiting for the server, and wait until the page has handled them."""
    user.keys(*(code + Keys.ENTER for code in codes))
    await_that(lambda: user.browser.find_element(By.ID, "pack").get_attribute("aria-busy") == "false")
    return user.text()


def shipped(shop):
    return shop.rows("SELECT count(*) FROM events WHERE type = 'HandedOver'")[0][0]


@pytest.mark.parametrize("count", [3, pytest.param(20, marks=pytest.mark.night)])
def test_parcels_are_packed_and_shipped_by_keyboard(shop, user, count):
    order_ids = [f"PACK-{number}" for number in range(1, count + 1)]
    shop.process_orders(*order_ids, lines=LINES, gift_message="Thank you for a great year")
    user.visit("/slips")
    slips = {
        slip.find_element(By.TAG_NAME, "h2").text.removeprefix("Order "): slip.find_element(By.TAG_NAME, "figure").text
        for slip in user.browser.find_elements(By.TAG_NAME, "article")
    }
    user.start()
    user.tab_to("Pack")
    user.enter()

    page = scan(user, slips["PACK-1"], "TEA", "JUG")
    assert all(text in page for text in ("Refused: wrong item", "Best teacher", "Thank you for a great year", "1 of 2"))
    user.keys(Keys.F2)
    user.wait_for_text("That key does nothing at this step")
    user.keys("TEA", Keys.TAB)
    page = scan(user, MUG_AS_EAN_13)
    assert all(text in page for text in ("Packed.", "Refused scans, not counted: JUG"))
    label = "return document.querySelector('iframe').contentDocument.body?.querySelector('img')?.naturalWidth"
    await_that(lambda: user.browser.execute_script(label))
    user.tab_to("Ship")
    user.keys(Keys.ENTER, Keys.ENTER)
    user.tab_to("Ship")
    assert "Refused: too many" in scan(user, MUG_AS_EAN_13)
    assert shipped(shop) == 0

    for order_id in order_ids:
        if order_id != "PACK-1":
            assert "Packed." in scan(user, slips[order_id], "TEA", MUG_AS_EAN_13, "TEA")
        user.keys(Keys.F2)
        user.wait_for_text(f"Parcel 1 of order {order_id} has shipped")
    assert shipped(shop) == count
    assert [shop.on_hand(sku) for sku in ("TEA", "MUG", "JUG")] == [100 - 2 * count, 100 - count, 80]
    assert shop.ledger("captures", order_ids[-1]) == [500]
