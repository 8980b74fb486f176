"""Run the manual's commands and `shop-sync` as real processes, against a fake shop."""

import json
import signal
import tomllib
from contextlib import closing
from datetime import UTC, datetime, timedelta

import psycopg
import pytest
import urllib3

from tests.kit.docs.page import Page, run
from tests.kit.fixtures.shops import FAKES
from tests.kit.program import Program
from tests.kit.servers.fake_shop import is_report
from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that

PAGE = Page("docs/how-to/connect-a-shop.md")
SERVICES = 'warehouse_service = "manual"\ncarrier_service = "manual"\nrisk_service = "none"\nmail_service = "none"\n'


@pytest.fixture
def fake(platform):
    with closing(FAKES[platform](live=True)) as shop:
        shop.add_product("CUP", stock=50)
        yield shop


@pytest.fixture
def program(tmp_path, database, fake, simulator):
    """A CLI whose shop has its key in a file and its secret in the environment. It polls only when it starts."""
    assert tomllib.loads(PAGE.blocks("toml")[0])["shops"]["main"].keys() >= {"platform", "url", "key", "secret"}
    shop = fake.settings() | {"key_file": "key", "poll_s": 3600, "publish_stock": True}
    (tmp_path / "key").write_text(shop.pop("key") + "\n")
    environment = {"DATABASE_URL": database, "ORDERWRIGHT_SHOP_MAIN_SECRET": shop.pop("secret")}
    lines = "".join(f"{name} = {json.dumps(value)}\n" for name, value in shop.items())
    (tmp_path / "orderwright.toml").write_text(
        f'{SERVICES}gateway_url = "{simulator.url}"\nlease_s = 1\n[shops.main]\n{lines}'
    )
    return Program(tmp_path, environment)


@pytest.mark.further_cases_at_night
def test_a_shop_is_connected_survives_a_crash_and_keeps_no_erased_data(program, fake, database):
    def rows(statement):
        with psycopg.connect(database) as connection:
            return connection.execute(statement).fetchall()

    since = f"{datetime.now(UTC) - timedelta(days=1):%Y-%m-%d}"
    check, preview, connect, serve = (command.replace("2026-12-01", since) for command in PAGE.console_commands())
    first = fake.checkout({"CUP": 2})
    assert "CUP" in run(program, check).out
    run(program, "stock receive MAIN CUP 10 --delivery D1")
    assert "--since DATE" in program.call("shops", "sync", "main").err
    assert "50 to 10" in (out := run(program, preview).out) or "48 to 8" in out
    [order_id] = [
        entry["subject"] for entry in json.loads(run(program, f"{connect} --json").out) if entry["action"] == "import"
    ]
    assert fake.available("CUP") == 8

    port = reserve_port()
    with program.running("worker"), program.running("web", "--serve", "webhooks", "--port", str(port)) as web:
        with program.running(*serve.split()[1:]) as connector:
            await_that(lambda: rows("SELECT FROM events WHERE type = 'PickStarted'"))
            fake.fault = lambda request: connector.process.kill() or "drop_reply" if is_report(request) else ""
            run(program, f"parcels shipped '{order_id}' --tracking 1Z999 --carrier UPS")
            await_that(lambda: connector.process.poll() is not None)
        fake.fault = lambda _request: ""
        run(program, f"orders parcel '{order_id}' 1 delivered")
        with psycopg.connect(database) as connection:
            connection.execute("UPDATE shop_orders SET due_at = now()")  # instead of waiting for the next look
        with program.running(*serve.split()[1:]) as connector:
            await_that(
                lambda: fake.state(first) == "completed" and rows("SELECT FROM events WHERE type = 'ParcelReported'")
            )
            assert fake.reports(first) == [("1Z999", {"CUP": 2})]

            web.await_output(str(port))
            fake.webhooks.clear()
            fake.checkout({"CUP": 1}, street="Gartenweg 3")
            headers, body = fake.webhooks[0]
            url = f"http://127.0.0.1:{port}/webhooks/shops/main"
            assert urllib3.request("POST", url, body=body + b" ", headers=headers).status == 400
            assert urllib3.request("POST", url, body=body, headers=headers).status == 200
            await_that(lambda: len(rows("SELECT FROM events WHERE type = 'OrderPlaced'")) == 2)
            assert connector.stop(signal.SIGTERM).code == 0
        await_that(lambda: rows("SELECT FROM events WHERE type = 'OrderClosed'"))

    run(program, f"customers erase --order '{order_id}' --reason request --yes")
    keys = rows("SELECT count(*) FROM person_keys")
    fake.change_address(first, "Seeweg 4")
    run(program, connect)
    assert rows("SELECT count(*) FROM person_keys") == keys
    stored = str([rows(f"SELECT t::text FROM {table} t") for table in ("events", "shops", "shop_orders")])
    assert not any(text in stored for text in ("Torstra", "Seeweg", "Gartenweg", "example.com"))

    assert "remove main from" in program.call("shops", "disconnect", "main").err
    (program.folder / "orderwright.toml").write_text("")
    program.environment = {k: v for k, v in program.environment.items() if not k.startswith("ORDERWRIGHT_SHOP_MAIN_")}
    run(program, PAGE.span("orderwright shops disconnect"))
    assert rows("SELECT FROM shop_orders UNION ALL SELECT FROM subscriptions") == []

    rows("INSERT INTO subscriptions (name, position) VALUES ('shop:main', 0) RETURNING name")  # as after a crash
    assert "no shop named main" in program.call("shops", "disconnect", "main").err
    assert rows("SELECT FROM subscriptions") == []


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_dev_reports_simulated_parcels_to_a_shop_only_with_the_flag(program, fake, database):
    def is_shipped():
        with psycopg.connect(database) as connection:
            return connection.execute("SELECT FROM events WHERE type = 'HandedOver'").fetchall()

    settings = program.folder / "orderwright.toml"
    settings.write_text("[shops.main]" + settings.read_text().partition("[shops.main]")[2])
    order = fake.checkout({"CUP": 2})
    run(program, "stock receive MAIN CUP 10 --delivery D1")
    run(program, f"shops sync main --since {datetime.now(UTC) - timedelta(days=1):%Y-%m-%d}")
    requests = []
    fake.fault = lambda request: requests.append(request) or ""
    with program.running("dev", "--workers", "1", "--headless") as dev:
        dev.await_output("shops are not synchronized")
        await_that(is_shipped, within_s=90)
        assert dev.stop(signal.SIGINT).code == 0
    assert not requests
    assert "payment, carrier, mail, risk" in run(program, "shops check main").out
    with program.running("dev", "--workers", "1", "--headless", "--sync-shops") as dev:
        await_that(lambda: fake.state(order) == "completed", within_s=90)
        assert dev.stop(signal.SIGINT).code == 0
