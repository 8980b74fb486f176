"""Customers in the dashboard: who sees their personal data, and what the access log records."""

import pytest

from orderwright import Client, commands
from orderwright.entrypoints.web.dashboard.roles import Role
from tests.kit.corpus import document
from tests.kit.orders import BERLIN
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive
from tests.kit.web.browser import Browser
from tests.kit.web.users import PASSWORD, add_users

NAME = '<b>Test</b> "Ölçü" 山田'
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
