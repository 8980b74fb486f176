"""Operators see a shop's lag and failures in `doctor`, the alert emails, the dashboard and the metrics."""

import json
import re
from io import BytesIO
from types import SimpleNamespace

import pytest
from typer.testing import CliRunner
from werkzeug.test import Client

from orderwright.application.pipeline.breakers.model import State
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import BreakerOpen, OrderwrightError
from orderwright.domain.process.core.attention_item import Kind
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks, health_scanner
from orderwright.entrypoints.bootstrap.web import metrics_application
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard.app import Dashboard
from orderwright.workers.alerts.check_schedule import PROBE_INTERVAL_S
from orderwright.workers.alerts.scanner import select_alerts
from tests.kit.shop.connected import STAFF
from tests.kit.web.browser import Browser


@pytest.fixture
def platform():
    return "woocommerce"


def advice(shop, runtime=None):
    """Return the shop's alert as text, which is empty if `doctor` is satisfied."""
    requests = shop.fake.request_count
    (finding,) = health_checks(runtime or shop.runtime).data["shops"]()
    assert (finding.check, shop.fake.request_count) == ("shop:main", requests)
    return "".join(f"{alert.why}: {alert.fix}" for alert in select_alerts([finding]).values())


def metrics(shop):
    text = Client(metrics_application(shop.runtime)).get("/").text
    return {name: float(value) for name, value in re.findall(r'orderwright_shop_(\w+)\{shop="main"\} (.+)', text)}


def page(shop, path):
    dashboard = Dashboard(shop.runtime)
    response = Browser(dashboard).open_startup_link(dashboard).get(path)
    assert response.status_code == 200
    return response.text


def test_each_problem_of_a_shop_is_reported_with_its_fix_until_it_ends(connect):
    shop = connect(start=False, publish_stock=True)
    assert "shops sync main --since DATE" in advice(shop)
    assert "has no start date" in page(shop, "/pipeline")
    shop.sync(since=shop.start, stock=False)
    assert "stock has not been published yet" in advice(shop)
    shop.sync()
    assert not advice(shop)
    assert "up to date" in page(shop, "/pipeline")

    shop.sql("UPDATE shops SET listed_at = now() - interval '1 hour', stock_published_at = now() - interval '2 hours'")
    shop.runtime.storage.tables().shops.wake("main", shop.fake.checkout({"CUP": 1}))
    assert re.search("1 h behind, with 1 order.*published 2 h ago.*`orderwright shop-sync` is running", advice(shop))
    assert "Nothing needs attention" not in page(shop, "/pipeline")
    expected = {"lag_seconds": 3600, "backlog_orders": 1, "problem_orders": 0, "failing": 0}
    assert metrics(shop) == pytest.approx(expected, rel=0.01)

    shop.fake.fault = lambda _request: "refuse"
    with pytest.raises(OrderwrightError):
        shop.sync()
    assert re.search("^the last pass failed: .*503.*shops check main", advice(shop))
    assert metrics(shop)["failing"] == 1
    shop.fake.fault = lambda request: "refuse" if "/products" in request.target else ""
    shop.sync()
    assert re.search("^cannot read the shop's stock.*shops check main", advice(shop))
    assert metrics(shop)["failing"] == 1
    shop.fake.fault = lambda _request: ""
    shop.sync()
    assert (advice(shop), metrics(shop)["failing"]) == ("", 0)

    with Runtime(load({"database_url": shop.url, "broker_url": "memory://"})[0]) as without_shop:
        assert "shops disconnect main" in advice(shop, without_shop)


def test_a_breaker_that_is_forced_open_pauses_the_connection(connect):
    shop = connect(start=False)
    shop.runtime.breakers.control().force("shop:main", State.OPEN, duration=None, who="operator", why="maintenance")
    requests = shop.fake.request_count
    with pytest.raises(BreakerOpen):
        shop.sync(since=shop.start)
    assert shop.fake.request_count == requests


def test_an_open_breaker_and_an_order_that_was_not_imported_need_attention(connect):
    shop = connect()
    shop.fake.add_product("", stock=5)
    shop.order({"": 1})
    assert metrics(shop)["problem_orders"] == 1
    assert "cannot be imported" in page(shop, "/attention?kind=shop_sync")
    assert "kind=shop_sync" in page(shop, "/pipeline")

    control = shop.runtime.breakers.control()
    control.force("shop:main", State.OPEN, duration=None, who="operator", why="maintenance")
    assert "breaker shop:main" in advice(shop)
    control.force("shop:main", None, duration=None, who="operator", why="done")
    alerts = select_alerts(health_checks(shop.runtime).data["attention"]())
    assert alerts.keys() == {"breaker shop:main", "shop orders"}
    assert re.fullmatch("Check the shop main; .*orderwright shops check main", alerts["breaker shop:main"].fix)
    assert "jobs" not in alerts["breaker shop:main"].why


def shipping_pages(shop, order):
    """Return the pages that staff see before they ship the order's parcel."""
    dashboard = Dashboard(shop.runtime)
    browser = Browser(dashboard).open_startup_link(dashboard)
    paths = ["/warehouse", "/pack", *(f"/{name}/1/{order}" for name in ("pack", "shipped", "warehouse/parcel"))]
    tracking_file = (BytesIO(f"Reference,Tracking number\n{order}/P1,TRACK1\n".encode()), "portal.csv")
    responses = [
        *map(browser.get, paths),
        browser.review(f"/shipped/1/{order}", "/shipped"),
        browser.post("/ship-parcels/preview", {"parcel": f"{order}/1"}),
        browser.post("/tracking-file", {"file": tracking_file, "carrier": "DHL"}),
    ]
    assert {response.status_code for response in responses} == {200}
    return [response.text for response in responses]


def test_the_shipping_pages_say_that_the_last_read_is_old_until_the_next_read(connect):
    shop = connect(settings=STAFF | {"carrier_service": "manual"})
    order = shop.id(shop.order())
    shop.sql("UPDATE shops SET listed_at = listed_at - interval '2 hours'")
    for text in shipping_pages(shop, order):
        assert text.count("Orders may be out of date: the shop main was last read 2 h") == 1
    shop.sync()
    assert not any("out of date" in text for text in shipping_pages(shop, order))


@pytest.mark.parametrize("command", ["parcels list", "parcels shipped {} --dry-run"])
def test_the_shipping_commands_say_that_the_last_read_is_old(connect, command):
    shop = connect(settings=STAFF | {"carrier_service": "manual"})
    arguments = command.format(shop.id(shop.order())).split()
    environment = {"DATABASE_URL": shop.url, "ORDERWRIGHT_SHOPS": json.dumps({"main": shop.fake.settings()})}
    assert "out of date" not in CliRunner().invoke(app, arguments, env=environment).stderr
    shop.sql("UPDATE shops SET listed_at = listed_at - interval '2 hours'")
    assert "the shop main was last read 2 h" in CliRunner().invoke(app, arguments, env=environment).stderr


def test_a_shop_has_one_item_for_as_long_as_its_last_read_is_old(connect):
    shop = connect()
    shop.sql("UPDATE shops SET listed_at = listed_at - interval '2 hours'")
    (item,) = shop.items()
    assert (item.kind, item.key, item.command) == ("breaker", "shop:main", "orderwright shops sync main")
    assert shop.runtime.queries.attention.counts() == {"breaker": 1}
    assert "The shop main was last read 2 h" in page(shop, "/attention")
    shop.sync()
    assert not shop.items()

    shop.sql("UPDATE shops SET listed_at = listed_at - interval '2 hours'")
    shop.runtime.breakers.control().force("shop:main", State.OPEN, duration=None, who="operator", why="maintenance")
    assert [item.key for item in shop.items()] == ["shop:main"]
    assert shop.runtime.queries.attention.counts() == {"breaker": 1}


@pytest.mark.parametrize("is_breaker_open", [False, True])
def test_a_shop_that_is_removed_from_the_settings_lags_until_it_is_disconnected(connect, is_breaker_open):
    shop = connect(settings=STAFF | {"carrier_service": "manual"})
    order = shop.id(shop.order())
    settings = shop.runtime.settings.model_copy(update={"shops": {}})
    environment = {"DATABASE_URL": shop.url}
    with Runtime(settings) as runtime:
        removed = SimpleNamespace(runtime=runtime)
        assert runtime.queries.attention.counts() == {}  # another process may have the setting, and read the shop

        shop.sql("UPDATE shops SET listed_at = listed_at - interval '2 hours'")
        if is_breaker_open:
            control = shop.runtime.breakers.control()
            control.force("shop:main", State.OPEN, duration=None, who="operator", why="closed down")
        assert all("the shop main was last read 2 h" in text for text in shipping_pages(removed, order))
        assert "the shop main was last read 2 h" in CliRunner().invoke(app, "parcels list", env=environment).stderr
        (item,) = runtime.queries.attention.page(Kind.BREAKER).items
        assert (item.key, item.command) == ("shop:main", "orderwright shops disconnect main")
        assert runtime.queries.attention.counts() == {"breaker": 1}
        assert "or to disconnect it" in page(removed, "/attention")
        assert item.command in select_alerts(health_checks(runtime).data["attention"]())["breaker shop:main"].fix

        assert CliRunner().invoke(app, "shops disconnect main", env=environment).exit_code == 0
        assert runtime.queries.attention.page(Kind.BREAKER).items == []


def test_a_webhook_that_the_shop_has_disabled_raises_an_alert(connect):
    shop = connect()
    other = {"id": 9, "topic": "order.updated", "status": "disabled", "delivery_url": "https://crm.example/orders"}
    shop.fake.hooks.append(other)
    now = 0.0
    scanner = health_scanner(shop.runtime, lambda: now)
    assert "shop:main webhooks" not in scanner.scan().alerts

    shop.fake.hooks[0]["status"] = "disabled"
    requests = shop.fake.request_count
    scanner.scan()
    assert shop.fake.request_count == requests
    now += PROBE_INTERVAL_S
    assert "disabled order webhooks (ID 1)" in scanner.scan().alerts["shop:main webhooks"].why

    shop.fake.hooks[0]["status"] = "active"
    assert "shop:main webhooks" not in scanner.scan().alerts


def test_a_failing_shop_gets_no_second_finding_about_its_webhooks(connect):
    shop = connect()
    shop.fake.fault = lambda _request: "refuse"
    assert list(health_checks(shop.runtime).services["shop:main"]()) == []
