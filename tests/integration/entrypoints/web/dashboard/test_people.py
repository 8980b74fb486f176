"""Customers in the dashboard: who sees their personal data, the search by name, and what the access log records."""

import re
from contextlib import suppress
from datetime import timedelta

import pytest

from orderwright import Client, CommandRefused, commands
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.customer.app import CustomerApplication
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from tests.kit.corpus import document
from tests.kit.orders import BERLIN
from tests.kit.postgres.projections import catch_up
from tests.kit.postgres.stores import make_key_store
from tests.kit.shop.pipeline import drive
from tests.kit.web.browser import Browser
from tests.kit.web.users import PASSWORD, add_users
from tests.kit.web.visitor import KEY, URL, Visitor

NAME = '<b>Test</b> "Ölçü" 山田'
CUSTOMER_PAGE = {"customer_url": URL, "customer_link_keys": KEY}
PAGES = ("/orders", "/attention", "/returns", "/order/o1", "/order/o2")


def order(order_id, name, **changes):
    return document(**{"order_id": order_id, "customer_id": None, "ship_to": BERLIN | {"name": name}, **changes})


def accesses(shop):
    return shop.store.sql("SELECT who, what FROM web_openings WHERE what NOT LIKE 'user %%' ORDER BY id")


@pytest.fixture
def client(database):
    with Client.connect(database, by="test") as client:
        yield client


@pytest.fixture
def sign_in(database, make_dashboard):
    """Return a function that signs in with a role, at a new dashboard with these settings."""
    add_users(database, Role.LOOK, Role.WAREHOUSE, Role.OPERATE)

    def sign_in(role, **settings):
        browser = Browser(make_dashboard(**settings))
        browser.sign_in(role, PASSWORD)
        return browser

    return sign_in


def test_the_setting_shows_personal_data_only_to_the_roles_that_may_see_it(shop, database, client, sign_in):
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    drive(shop, lambda: shop.closed("o1"), shop.worker(), wake_ready_jobs=True)
    client.execute(commands.CreateReturn("o1", lines={1: 1}))
    client.submit(order("o2", NAME))
    client.execute(commands.HoldOrder("o2"))
    sign_in("operate").submit("/order/o2", "/comment/", note="asked for a callback")
    catch_up(database)
    returner = client.get_order("o1", personal_data=True).customer.ship_to.name
    personal = (returner, NAME, BERLIN["street"], "Leave at the door", "asked for a callback")
    before = accesses(shop)
    hidden = [sign_in(role, show_personal_data=True) for role in ("look", "warehouse")] + [sign_in("operate")]
    for browser in hidden:
        text = "".join(browser.page(path).text for path in PAGES)
        assert [value for value in personal if value in text] == []
    assert accesses(shop) == before

    operator = sign_in("operate", show_personal_data=True)
    shown = {path: [value for value in personal if value in operator.page(path).text] for path in PAGES}
    assert shown == {
        "/orders": [returner, NAME],
        "/attention": [NAME],
        "/returns": [returner],
        "/order/o1": [returner, BERLIN["street"]],
        "/order/o2": list(personal[1:]),
    }
    assert operator.page("/address/o2").forms[-1][1]["name"] == NAME
    assert "Ölçü" not in operator.get("/orders.csv").text


def test_a_list_is_one_log_entry_and_a_refresh_logs_only_what_is_new(shop, database, client, sign_in):
    client.submit(order("o1", "Test One"))
    client.submit(order("o2", "Test Two"))
    catch_up(database)
    operator = sign_in("operate", show_personal_data=True)
    operator.page("/orders")
    assert 'data-live="/order/o1"' in operator.get("/order/o1").text
    for order_id in ("o1", "o1", "o2", "o2"):
        assert "Test " in operator.get(f"/order/{order_id}", **{"X-Refresh": "1"}).text
    operator.page("/order/o1")
    operator.page("/hold/o1")
    assert [what for _, what in accesses(shop)] == ["names in the orders o1, o2", "order o1", "order o2", "order o1"]


def test_a_damaged_order_does_not_hide_the_other_names(shop, database, client, sign_in):
    client.submit(order("o1", "Test One"))
    client.submit(order("o2", "Test Two"))
    catch_up(database)
    shop.store.sql(
        "SET session_replication_role = replica; "
        """UPDATE events SET data = jsonb_set(data, '{person,text}', '"AAAA"') WHERE stream = 'order-o1'"""
    )
    assert "Test Two" in sign_in("operate", show_personal_data=True).page("/orders").text


def found(browser, text):
    """Search, and return the listed order IDs."""
    location = browser.post("/search", {"search": text}).headers["Location"]
    return sorted(link.rpartition("/")[2] for link in browser.page(location).links if link.startswith("/order/"))


def test_a_name_finds_its_orders_and_appears_in_no_url_log_or_table(shop, database, client, sign_in):
    client.submit(order("o1", "Zoë Testø", customer_id="c1"))
    client.submit(order("o2", "Zoë Testø", customer_id="c1"))
    client.submit(order("o3", "Test Recipient", bill_to=BERLIN | {"name": "Payer Testo"}))
    catch_up(database)
    operator = sign_in("operate")
    response = operator.post("/search", {"search": "TESTO zoe"})
    assert "zoe" not in str(response.headers).lower()
    assert "Zoë Testø" in operator.follow(response)
    assert accesses(shop)[0] == ("web:operate", "orders by name")
    results = {text: found(operator, text) for text in ("testo", "recipient", "Zoe Payer", "Zo", "?")}
    assert results == {"testo": ["o1", "o2", "o3"], "recipient": ["o3"], "Zoe Payer": [], "Zo": [], "?": []}
    stored = [shop.store.sql(f"SELECT t::text FROM {table} t") for table in ("person_keys", "web_openings", "events")]
    assert "recipient" not in str(stored).lower()

    before = accesses(shop)
    for role in ("look", "warehouse"):
        assert found(sign_in(role, show_personal_data=True), "testo") == []
    assert accesses(shop) == before


def test_a_surname_that_is_also_a_sku_finds_the_sku_and_offers_the_customers(shop, database, client, sign_in):
    shop.receive("ROSE")
    client.submit(order("o1", "Test Rose"))
    client.submit(order("o2", "Test Cup", lines=[{"sku": "CUP", "quantity": 1, "amount": 2590}]))
    catch_up(database)
    operator = sign_in("operate")
    lists = [operator.post("/search", {"search": text}).location for text in ("Rose", "Cup")]
    assert lists == ["/stock?sku=ROSE&term=Rose", "/orders?sku=CUP&term=Cup"]
    assert not accesses(shop)
    for path, order_id in zip(lists, ("o1", "o2"), strict=True):
        customers = operator.page(operator.review(path, "/find-name").location)
        assert {link for link in customers.links if link.startswith("/order/")} == {f"/order/{order_id}"}
    assert "orders by name" in str(accesses(shop))
    assert "No customer has this name" in operator.follow(operator.post("/find-name", {"name": ""}))
    assert sign_in("look").post("/search", {"search": "Rose"}).location == "/stock?sku=ROSE"


def test_the_address_form_accepts_a_country_in_lowercase(database, client, sign_in):
    client.submit(order("o1", "Test One"))
    operator = sign_in("operate", show_personal_data=True)
    operator.follow(operator.submit("/address/o1", "/address/", street="Weg 2", country="de"))


def test_a_search_for_a_common_name_lists_the_newest_customers_and_says_so(database, client, sign_in, monkeypatch):
    monkeypatch.setattr("orderwright.entrypoints.web.dashboard.search.MAX_PSEUDONYMS", 2)
    for number in range(3):
        client.submit(order(f"o{number}", "Test Cup", lines=[{"sku": "CUP", "quantity": 1, "amount": 2590}]))
    catch_up(database)
    operator = sign_in("operate", show_personal_data=True)
    assert "Only the newest 2" in operator.follow(operator.post("/search", {"search": "test"}))
    assert found(operator, "cup") == ["o0", "o1", "o2"]  # the SKU
    assert found(operator, '"cup"') == ["o1", "o2"]


def test_the_name_of_a_new_address_is_found_unless_the_change_was_refused(shop, database, client, sign_in):
    def address(name):
        return commands.Address(**BERLIN | {"name": name})

    shop.receive("TEA-500")
    client.submit(order("o1", "First Name"))
    client.execute(commands.ChangeAddress("o1", address=address("Second Name")))
    client.execute(commands.ChangeAddress("o1", address=address("Preview Name")), dry_run=True)
    shop.world._outside = DecryptingGateway(shop.world.services.gateways(), make_key_store(shop.store))
    drive(shop, lambda: shop.closed("o1"), shop.worker(), wake_ready_jobs=True)
    with suppress(CommandRefused):
        assert not client.execute(commands.ChangeAddress("o1", address=address("Late Name")))
    client.execute(commands.CreateReturn("o1", lines={1: 1}))
    client.execute(
        commands.ReceiveReturn("o1", number=1, restock=False, resolution="replace", address=address("Third Name"))
    )
    catch_up(database)
    operator = sign_in("operate", show_personal_data=True)
    names = ("first", "second", "preview", "late", "third")
    assert [name for name in names if found(operator, name)] == ["first", "second", "third"]
    assert re.findall(r"\w+ Name", operator.page("/orders").text) == ["Third Name", "Second Name"]


def test_staff_pass_on_the_customers_link_and_lift_a_lockout(shop, database, client, sign_in):
    client.submit(document(order_id="A/1 ü"))
    path = "/A/1%20%C3%BC"
    operator = sign_in("operate", **CUSTOMER_PAGE)
    viewer = sign_in("warehouse", **CUSTOMER_PAGE)
    assert "/customer-link" not in sign_in("operate").get(f"/order{path}").text
    assert f"/customer-link{path}" in operator.page(f"/order{path}").links
    assert URL not in operator.get(f"/order{path}").text
    [link] = [link for link in operator.page(f"/customer-link{path}").links if link.startswith(URL)]
    with Runtime(load({"database_url": database, "broker_url": "memory://", **CUSTOMER_PAGE})[0]) as runtime:
        customer = Visitor(CustomerApplication(runtime), link)
        for _ in range(4):
            customer.unlock("wrong")
        assert "is locked" not in operator.page(f"/order{path}").text
        assert "is not locked" in operator.follow(operator.post(f"/lift-lockout{path}"))
        customer.unlock("wrong")
        assert "SW1Y 4JH" not in customer.unlock("SW1Y 4JH")
        assert "is locked" in viewer.page(f"/order{path}").text
        assert not re.search("/customer-link|/lift-lockout", viewer.get(f"/order{path}").text)
        assert "postal code again" in operator.follow(operator.submit(f"/order{path}", "/lift-lockout"))
        assert "SW1Y 4JH" in customer.unlock("SW1Y 4JH")
    assert accesses(shop) == [
        ("web:operate", "customer's link of order A/1 ü"),
        ("web:operate", "customer's page of order A/1 ü: lockout lifted"),
    ]


def test_a_link_that_no_longer_works_is_not_offered(shop, client, sign_in, monkeypatch):
    shop.place("expired")
    client.execute(commands.CancelOrder("expired"))
    drive(shop, lambda: shop.closed("expired"), shop.worker(), wake_ready_jobs=True)
    client.submit(document(order_id="erased"))
    shop.store.person_keys.destroy([shop.view("erased").placed.customer])
    operator = sign_in("operate", **CUSTOMER_PAGE)
    later = shop.store.now() + timedelta(days=91)
    monkeypatch.setattr(CommandHandler, "now", lambda _: later)
    assert "has expired" in operator.page("/customer-link/expired", 409).text
    assert "was erased" in operator.page("/customer-link/erased", 409).text
    assert accesses(shop) == []
