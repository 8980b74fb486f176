"""A morning in a warehouse that packs from paper. Support changes five orders after the printing.

The test reads the printed labels, and keeps its own record of which label is on each box of the trolley.
"""

import re
from base64 import b64decode
from typing import NamedTuple

import pytest
from selenium.webdriver.common.by import By

from orderwright.entrypoints.web.dashboard.roles import Role
from tests.kit.orders import BERLIN
from tests.kit.program import order_line
from tests.kit.waiting import await_that
from tests.kit.web.dashboard_server import open_shop
from tests.kit.web.users import PASSWORD, add_users
from tests.system.browser.staff import Staff

pytestmark = [pytest.mark.process, pytest.mark.xdist_group("chromium")]

PRICES = {f"M-{number}": 2000 + number for number in range(1, 101)}
NEW_STREETS = {"M-7": "Hafenweg 7", "M-48": "Deichweg 48", "M-93": "Elbufer 93"}
CANCELLED = ("M-12", "M-60")
CONFIRMED_LATE = "M-93"
FEW_PRICES = {order_id: PRICES[order_id] for order_id in ("M-1", "M-2", *NEW_STREETS, *CANCELLED)}
PHONE = {"width": 360, "height": 740, "deviceScaleFactor": 2, "mobile": True}
MAIN_ACTIONS = ".toolbar :is(a.button, button):not(.secondary)"
LABEL_SOURCES = "return [...document.querySelectorAll('article img')].map((image) => image.src)"


class Label(NamedTuple):
    street: str
    tracking: str


@pytest.mark.night
@pytest.mark.parametrize("prices", [FEW_PRICES, PRICES], ids=len)
def test_no_box_leaves_with_an_old_address_or_for_a_cancelled_order(browser, database, tmp_path, prices):
    with open_shop(tmp_path, database) as shop:
        shop.submit([order(order_id) for order_id in prices])
        add_users(database, Role.WAREHOUSE, Role.OPERATE)
        staff = Staff(browser, shop.address)

        sign_in(staff, Role.WAREHOUSE)
        trolley = print_new_documents(staff, shop, "To print", len(prices))
        assert {label.street for label in trolley.values()} == {BERLIN["street"]}

        sign_in(staff, Role.OPERATE)
        change_the_addresses(staff)
        cancel_the_orders(staff)
        await_that(shop.is_idle)

        sign_in(staff, Role.WAREHOUSE)
        ship_the_unchanged_parcels(staff, shop, trolley)
        new_labels = print_new_documents(staff, shop, "Needs correction", 3)
        assert new_labels.keys() == NEW_STREETS.keys()
        ship_the_corrected_parcels(staff, shop, trolley, new_labels)
        pull_the_cancelled_parcels(staff, shop, trolley)
        ship_the_last_parcel(staff, trolley, new_labels)

        shipped = {order_id: price for order_id, price in prices.items() if order_id not in CANCELLED}
        assert shop.ledger_by_order("captures") == shipped
        assert shop.ledger_by_order("voids") == {order_id: PRICES[order_id] for order_id in CANCELLED}
        streets = {order_id: label.street for order_id, label in trolley.items()}
        assert streets == dict.fromkeys(shipped, BERLIN["street"]) | NEW_STREETS
        for order_id in NEW_STREETS:
            assert shop.valid_labels(order_id) == [trolley[order_id].tracking]
        assert (shop.on_hand("TEA"), shop.allocated("TEA")) == (100 - len(shipped), 0)
        staff.click_link("Home")
        staff.see("Nothing needs attention.")
    assert not staff.faults, "\n".join(staff.faults)


def order(order_id):
    lines = [{"sku": "TEA", "name": "Green tea", "quantity": 1, "amount": PRICES[order_id]}]
    return order_line(0, order_id=order_id, ship_to=BERLIN, lines=lines, total=PRICES[order_id])


def sign_in(staff, role):
    staff.start()
    staff.sign_in(role, PASSWORD)


def see_on_a_phone(staff, *texts):
    """Check the page as `see` does, and also that it fits the width of a phone."""
    staff.see(*texts)
    staff.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", PHONE)
    staff.faults += [f"{texts[0]} is too wide for a phone: {part}" for part in staff.evaluate("horizontalOverflow()")]
    staff.browser.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})


def open_tab(staff, title, *texts):
    """Open a tab, and check that it has one main action and that a phone shows a parcel without scrolling."""
    staff.open_tab(title)
    assert len(staff.browser.find_elements(By.CSS_SELECTOR, MAIN_ACTIONS)) == 1
    staff.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", PHONE)
    first = staff.browser.find_element(By.CSS_SELECTOR, ".to-pull li a, .picks tbody .goods")
    assert first.rect["y"] + first.rect["height"] < PHONE["height"]
    staff.browser.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})
    see_on_a_phone(staff, *texts)
    staff.browser.refresh()  # the check of the width has opened the menu and the filters


def print_new_documents(staff, shop, tab, count):
    """Print the labels and slips that are not printed yet, and return the labels by order ID."""
    open_tab(staff, tab, f"Print {count} new labels")
    staff.click_link(f"Print {count} new labels")
    staff.wait_for_text("Shipping labels")
    labels = {}
    for source in staff.browser.execute_script(LABEL_SOURCES):
        lines = re.findall(r">([^<]+)</text>", b64decode(source.partition(",")[2]).decode())
        [order_id] = re.findall(r"Parcel (M-\d+)", " ".join(lines))
        [tracking] = [line for line in lines if line.startswith("trk")]
        labels[order_id] = Label(lines[lines.index("TO") + 2], tracking)
    assert len(labels) == count

    await_that(shop.is_idle)
    staff.browser.back()
    staff.browser.refresh()
    staff.click_link(f"Print {count} new slips")
    assert re.findall(r"Order (M-\d+)", staff.wait_for_text("Packing slip for parcel")) == list(labels)
    await_that(shop.is_idle)
    staff.visit("/warehouse?tab=to_print")
    assert not re.search(r"Print \d+ new", staff.wait_for_text("Pick list"))
    return labels


def change_the_addresses(staff):
    for order_id, street in NEW_STREETS.items():
        staff.visit(f"/address/{order_id}?reveal=1")
        staff.fill(street, "Street")
        staff.click_button("Save address")
        staff.wait_for_text("Change the address", street, "is already printed")
        if order_id == CONFIRMED_LATE:
            see_on_a_phone(staff, "is already printed")
        staff.click_button("Confirm")
        staff.wait_for_text("will go to the new address")


def cancel_the_orders(staff):
    for order_id in CANCELLED:
        staff.visit(f"/cancel/{order_id}")
        staff.click_button("Review")
        staff.wait_for_text("Confirm", "is already printed")
        staff.click_button("Confirm")
        staff.wait_for_text("You confirmed:")


def review_all_parcels(staff, count):
    """Open the review of the whole tab, and return its questions by order ID."""
    staff.browser.find_element(By.CSS_SELECTOR, "[data-select-all]").click()
    staff.click_button(f"Ship selected\N{NO-BREAK SPACE}({count})")
    see_on_a_phone(staff, f"Ship {count} parcel", "Confirm")
    questions = staff.browser.find_elements(By.CSS_SELECTOR, ".question")
    return {question.find_element(By.TAG_NAME, "legend").text.split()[0]: question for question in questions}


def replace_the_label(question, order_id, trolley, new_labels):
    assert "The address changed after printing" in question.text
    assert new_labels[order_id].tracking in question.text
    trolley[order_id] = new_labels[order_id]
    question.parent.execute_script("arguments[0].scrollIntoView()", question)  # the buttons cover the window's end
    question.find_element(By.TAG_NAME, "input").click()


def parcels_to_pull(staff):
    return [link.text for link in staff.browser.find_elements(By.CSS_SELECTOR, "#to-pull li a")]


def ship_the_unchanged_parcels(staff, shop, trolley):
    unchanged = trolley.keys() - {*NEW_STREETS, *CANCELLED}
    open_tab(staff, "Printed", "5 parcels need correction. 2 of them must not ship.")
    assert review_all_parcels(staff, len(unchanged)) == {}
    assert parcels_to_pull(staff) == list(CANCELLED)
    staff.click_button("Confirm")
    staff.see(f"Shipped {len(unchanged)} parcels.", "No printed parcels are waiting", "5 parcels need correction.")
    await_that(shop.is_idle, within_s=60)
    assert shop.ledger_by_order("captures").keys() == unchanged


def ship_the_corrected_parcels(staff, shop, trolley, new_labels):
    """Printing a new label confirms nothing, so the batch skips the box that the packer has not corrected yet."""
    count = len(NEW_STREETS)
    open_tab(staff, "Needs correction", "The address changed after printing.", "Replace the packing slip.")
    questions = review_all_parcels(staff, count)
    assert questions.keys() == NEW_STREETS.keys()
    assert parcels_to_pull(staff) == list(CANCELLED)
    for order_id in sorted(NEW_STREETS.keys() - {CONFIRMED_LATE}):
        replace_the_label(questions[order_id], order_id, trolley, new_labels)
    staff.click_button("Confirm")
    see_on_a_phone(
        staff, f"Shipped {count - 1} parcels.", "Do not give a skipped parcel to the carrier.", CONFIRMED_LATE
    )
    assert trolley.keys() - shop.ledger_by_order("captures").keys() == {CONFIRMED_LATE, *CANCELLED}


def pull_the_cancelled_parcels(staff, shop, trolley):
    staff.click_link("Home")
    see_on_a_phone(staff, "must not ship", *CANCELLED)
    open_tab(staff, "Needs correction", "Do not ship these 2 printed parcels")
    for order_id in parcels_to_pull(staff):
        del trolley[order_id]
        staff.click_button("Unpack", beside=order_id)
        staff.wait_for_text(f"of order {order_id} is recorded as unpacked")
    assert parcels_to_pull(staff) == []
    await_that(shop.is_idle)


def ship_the_last_parcel(staff, trolley, new_labels):
    staff.open_tab("Needs correction")
    questions = review_all_parcels(staff, 1)
    replace_the_label(questions[CONFIRMED_LATE], CONFIRMED_LATE, trolley, new_labels)
    staff.click_button("Confirm")
    staff.see("Shipped 1 parcel.", "No parcels to ship.")
