"""A routine day, played in the dashboard by a member of staff with the operate role."""

import json
from collections import Counter, defaultdict

import pytest
from selenium.webdriver import Keys
from selenium.webdriver.common.by import By

from orderwright.entrypoints.web.dashboard.roles import Role
from tests.kit.orders import BERLIN
from tests.kit.program import order_line
from tests.kit.servers.smtp import SHIP_FROM, smtp_server
from tests.kit.waiting import await_that
from tests.kit.web.dashboard_server import open_shop
from tests.kit.web.users import PASSWORD, add_users
from tests.system.browser.staff import Staff

pytestmark = [pytest.mark.process, pytest.mark.xdist_group("chromium")]

COLORS = ("navy", "red", "green", "black", "white", "gray", "sand", "olive")
NAMES = {
    f"TEE-{color.upper()}-{size}": f"T-shirt, {color}, {size}"
    for color in COLORS
    for size in ("XS", "S", "M", "L", "XL")
}
SKUS = list(NAMES)
NUMBERS = range(40, 340)
ORDERED = {f"A-{number}": SKUS[number % len(SKUS)] for number in NUMBERS}
PRICES = {f"A-{number}": 2000 + number for number in NUMBERS}
DELIVERED = 5
SWAPPED = "A-42"  # a TEE-NAVY-M, which becomes a TEE-NAVY-XL and is then returned
SCANNED = "A-45"
SHIPPING_SUBJECT = "Your parcel is on its way"
CUSTOMER = 'Exämple <i>"Bûyer"</i>'


@pytest.mark.night
@pytest.mark.parametrize("count", [50, 300])
def test_a_routine_day_ships_every_order_and_leaves_nothing_that_needs_attention(browser, database, tmp_path, count):
    order_ids = list(ORDERED)[:count]
    opening_stock = count // len(SKUS)  # of each SKU, so that the last orders wait for the delivery
    on_hand = opening_stock + DELIVERED
    with smtp_server() as mail:
        settings = {
            "ORDERWRIGHT_SHOW_PERSONAL_DATA": "true",
            "ORDERWRIGHT_PRODUCTS": json.dumps({sku: {"name": name} for sku, name in NAMES.items()}),
            "ORDERWRIGHT_TIME_ZONE": "Europe/Berlin",
            "ORDERWRIGHT_MAIL_SERVICE": f"smtp://127.0.0.1:{mail.port}",
            "ORDERWRIGHT_MAIL_FROM": "Shirts <orders@shop.example>",
            "ORDERWRIGHT_SHIP_FROM": SHIP_FROM,
        }
        with open_shop(tmp_path, database, settings) as shop:
            shop.receive(*SKUS, units=opening_stock)
            shop.submit([order(order_id) for order_id in order_ids])
            add_users(database, Role.OPERATE)
            staff = Staff(browser, shop.address)
            staff.start()
            staff.see("Password")
            staff.sign_in(Role.OPERATE, PASSWORD)
            staff.see("Nothing needs attention.")

            find_the_customer_and_swap_a_size(staff, shop)
            receive_the_delivery(staff, shop, count, on_hand)
            count_two_products(staff, shop, tmp_path / "count.csv", on_hand)
            pack_one_parcel(staff, shop)
            ship_the_rest_in_batches(staff, shop, count - 1)
            settle_a_return(staff, shop)

            assert shop.ledger_by_order("captures") == {order_id: PRICES[order_id] for order_id in order_ids}
            assert shop.ledger_by_order("refunds") == {SWAPPED: PRICES[SWAPPED]}
            assert shop.ledger_by_order("voids") == {}
            check_the_stock(shop, order_ids, on_hand)
            check_the_emails(mail, order_ids)
            staff.click_link("Home")
            staff.see("Nothing needs attention.")
    assert not staff.faults, "\n".join(staff.faults)


def order(order_id):
    sku = ORDERED[order_id]
    return order_line(
        0,
        order_id=order_id,
        customer_id=f"C-{order_id}",
        email=f"{order_id}@example.com",
        ship_to={**BERLIN, "name": CUSTOMER if order_id == SWAPPED else "Test Customer"},
        lines=[{"sku": sku, "name": NAMES[sku], "quantity": 1, "amount": PRICES[order_id]}],
        total=PRICES[order_id],
    )


def find_the_customer_and_swap_a_size(staff, shop):
    staff.keys("/")
    staff.enter("example buyer")
    assert "Test Customer" not in staff.see(CUSTOMER, SWAPPED)
    staff.click_link(SWAPPED)
    staff.see(f"Order {SWAPPED}", CUSTOMER, BERLIN["street"], "T-shirt, navy, M")
    staff.choose("Edit items")
    staff.see("Swap for")
    staff.fill("TEE-NAVY-XL" + Keys.ENTER, "Swap for SKU")
    staff.see("Confirm", "T-shirt, navy, XL", "€20.42")
    staff.click_button("Confirm")
    staff.see("You confirmed:", f"Order {SWAPPED}")
    await_that(shop.is_idle)
    staff.visit(f"/order/{SWAPPED}")
    staff.see("Applied", "T-shirt, navy, XL")


def receive_the_delivery(staff, shop, count, on_hand):
    staff.click_link("Stock")
    staff.see("On hand", *NAMES.values())
    staff.click_link("Receive stock")
    staff.see("Delivery ID")
    staff.fill("PO-7", "Delivery ID")
    staff.paste("\n".join(f"{sku}\t{DELIVERED}" for sku in SKUS))
    staff.click_button("Review")
    staff.see(f"{on_hand - DELIVERED} → {on_hand}", *NAMES.values())
    staff.confirm("Add 200 units of 40 SKUs at MAIN")
    await_that(shop.is_idle)
    assert shop.rows("SELECT sum(allocated), sum(backordered) FROM stock_levels_v1") == [(count, 0)]


def count_two_products(staff, shop, file, on_hand):
    found = on_hand - 1
    allocated = on_hand - DELIVERED + 1
    file.write_text(f"SKU;Counted\nTEE-RED-S;{found}\nTEE-RED-M;{on_hand}\n", encoding="utf-8")
    staff.click_link("Count stock")
    staff.see("Units counted")
    staff.browser.find_element(By.NAME, "file").send_keys(str(file))
    staff.click_button("Review")
    staff.see("Are any of these units picked or packed for orders?")
    staff.check("No, or I counted them too")
    staff.click_button("Review")
    staff.see(f"{on_hand} → {found}", "T-shirt, red, S", f"stays at {on_hand}", "Units added: 0. Units written off: 1.")
    staff.confirm(f"Record a count of {found + on_hand} units of 2 SKUs at MAIN")
    await_that(shop.is_idle)
    staff.fill("shirt red" + Keys.ENTER, "Product name")
    await_that(lambda: "navy" not in staff.text())
    staff.see("T-shirt, red, S", f"MAIN {found} {allocated} 0 3")


def pack_one_parcel(staff, shop):
    staff.visit(f"/slips?parcel={SCANNED}/1")
    staff.see(f"Order {SCANNED}", NAMES[ORDERED[SCANNED]])
    barcode = staff.browser.find_element(By.TAG_NAME, "figure").text
    staff.visit("/pack")
    staff.see("Ready for the next parcel.")
    staff.scan(barcode)
    staff.see("0 of 1", NAMES[ORDERED[SCANNED]])
    staff.scan(ORDERED[SCANNED])
    staff.see("Packed.")
    staff.keys(Keys.F2)
    staff.see(f"of order {SCANNED} has shipped")
    assert shop.ledger_by_order("captures") == {SCANNED: PRICES[SCANNED]}


def ship_the_rest_in_batches(staff, shop, count):
    """Ship the swapped order, and then the others page by page. Only their first batch gets the slow page checks."""
    question = ship_the_page(staff, shop, "Needs correction", 1, staff.see)
    assert all(text in question for text in (SWAPPED, "T-shirt, navy, XL"))
    for waiting in range(count - 1, 0, -100):
        look = staff.see if waiting == count - 1 else staff.wait_for_text
        assert "not printed" in ship_the_page(staff, shop, "To print", min(waiting, 100), look)
    staff.click_link("Warehouse")
    staff.see("No parcels to ship.")


def ship_the_page(staff, shop, tab, size, look):
    """Ship a tab's first page without printing it, and return the question that the review asked."""
    staff.open_tab(tab)
    staff.browser.find_element(By.CSS_SELECTOR, "[data-select-all]").click()
    staff.expand("More")
    look("Pick list", "Packing slips")
    staff.click_button(f"Ship selected\N{NO-BREAK SPACE}({size})")
    look("This cannot be undone.")
    [question] = staff.browser.find_elements(By.CSS_SELECTOR, ".question")
    text = question.text
    checkbox = question.find_element(By.TAG_NAME, "input")
    staff.browser.execute_script("arguments[0].scrollIntoView({block: 'center'})", checkbox)
    checkbox.click()
    staff.click_button("Confirm")
    staff.wait_for_text(f"Shipped {size} parcel")
    await_that(shop.is_idle, within_s=60)
    return text


def settle_a_return(staff, shop):
    staff.visit(f"/order/{SWAPPED}")
    staff.choose("The customer returns items")
    staff.see("Create a return", "T-shirt, navy, XL")
    staff.fill("1" + Keys.ENTER, "of 1")
    staff.see("Confirm")
    staff.click_button("Confirm")
    staff.see("Return 1", "Awaiting goods")
    await_that(shop.is_idle)
    staff.click_link("Returns")
    staff.see("To approve", SWAPPED)
    staff.click_link("Receive", beside=SWAPPED)
    staff.see("Units that arrived")
    staff.check("Refund")
    staff.click_button("Review")
    staff.see("Confirm", "€20.42")
    staff.click_button("Confirm")
    staff.see("You confirmed:")
    await_that(shop.is_idle)
    staff.visit(f"/order/{SWAPPED}")
    staff.see("Completed", "€20.42 refunded")


def check_the_stock(shop, order_ids, on_hand):
    expected = Counter(dict.fromkeys(SKUS, on_hand))
    expected.subtract(ORDERED[order_id] for order_id in order_ids if order_id != SWAPPED)
    expected["TEE-RED-S"] -= 1
    rows = shop.rows("SELECT sku, on_hand, allocated, backordered FROM stock_levels_v1 WHERE sku = ANY (%s)", SKUS)
    assert sorted(rows) == sorted((sku, units, 0, 0) for sku, units in expected.items())


def check_the_emails(mail, order_ids):
    """Each customer gets one shipping email, which names the product. The return adds two emails."""
    subjects = defaultdict(list)
    shipped = {**ORDERED, SWAPPED: "TEE-NAVY-XL"}
    for message in mail.messages:
        order_id = message["To"].addresses[0].username
        subject = message["Subject"].removesuffix(f": order {order_id}")
        subjects[order_id].append(subject)
        if subject == SHIPPING_SUBJECT:
            assert NAMES[shipped[order_id]] in message.get_body(("plain",)).get_content()
    expected = {order_id: [SHIPPING_SUBJECT] for order_id in order_ids}
    expected[SWAPPED] += ["Your return is approved", "Your refund"]
    assert subjects == expected
