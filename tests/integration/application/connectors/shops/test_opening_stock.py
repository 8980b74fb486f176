"""Run the manual's procedure for a shop's opening stock, against a fake shop with open orders."""

import json
import re
import shlex
import tomllib
from contextlib import closing
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app
from tests.kit.docs.page import Page
from tests.kit.fixtures.cli import keep_logging_configuration  # noqa: F401
from tests.kit.fixtures.shops import FAKES

PAGE = Page("docs/how-to/connect-a-shop.md")
SERVICES = 'warehouse_service = "manual"\ncarrier_service = "manual"\nrisk_service = "none"\nmail_service = "none"\n'
ON_HAND = {"CUP": 10, "TEA": 1}


def export(platform, fake):
    """Return the shop's export, without the product POT."""
    if platform == "woocommerce":
        rows = [f"{number},simple,{sku},1,{fake.available(sku)}\n" for number, sku in enumerate(ON_HAND)]
        return "ID,Type,SKU,In stock?,Stock\n" + "".join(rows)
    rows = [f"{sku.lower()},{sku},Workshop,{fake.available(sku)},{units},\n" for sku, units in ON_HAND.items()]
    return "Handle,SKU,Location,Available (not editable),On hand (current),On hand (new)\n" + "".join(rows)


@pytest.fixture
def shop(platform, database, simulator, tmp_path, monkeypatch):
    """A shop with open orders, the manual's commands for it, and the means to configure and run them."""

    def configure(**options):
        lines = "".join(f"{name} = {json.dumps(value)}\n" for name, value in (options | fake.settings()).items())
        (tmp_path / "orderwright.toml").write_text(f'{SERVICES}gateway_url = "{simulator.url}"\n[shops.main]\n{lines}')

    def run(command):
        result = CliRunner().invoke(app, shlex.split(command)[1:], env={"DATABASE_URL": database})
        assert result.exit_code == 0, result.stdout + result.stderr
        return result.stdout + result.stderr

    monkeypatch.chdir(tmp_path)
    since = f"{datetime.now(UTC) - timedelta(days=1):%Y-%m-%d}"
    check, preview, connect, _ = (command.replace("2026-12-01", since) for command in PAGE.console_commands())
    with closing(FAKES[platform](live=True)) as fake:
        for sku, units in (ON_HAND | {"POT": 7}).items():
            fake.add_product(sku, stock=units)
        fake.checkout({"CUP": 2, "TEA": 1})
        fake.advance(-5 * 86400)
        fake.checkout({"CUP": 3}, paid=False)
        fake.advance(5 * 86400)
        yield SimpleNamespace(fake=fake, configure=configure, run=run, check=check, preview=preview, connect=connect)


def on_sale(fake):
    return {sku: fake.available(sku) for sku in ("CUP", "TEA", "POT")}


def test_the_manuals_setup_takes_the_opening_stock_from_the_shop(shop):
    def first_stock(command):
        entries = json.JSONDecoder().raw_decode(shop.run(f"{command} --json"))[0]
        return {entry["subject"]: entry["detail"] for entry in entries if entry["action"] == "first stock"}

    fake = shop.fake
    fake.add_product("CARD", stock=None)
    fake.add_product("OVERSOLD", stock=3)
    fake.checkout({"OVERSOLD": 3})
    fake.type_stock("OVERSOLD", fake.stock_figure("OVERSOLD") - 1)
    fake.set_weight("TEA", 0)
    shop.configure(**tomllib.loads(PAGE.blocks("toml")[0])["shops"]["main"])
    shop.run("orderwright stock receive MAIN POT 4 --delivery D1")
    findings = json.loads(shop.run(f"{shop.check} --json"))
    [weights] = [finding["why"] for finding in findings if finding["check"] == "weights"]
    assert re.fullmatch(r"1 product\(s\) have no weight .*: TEA", weights)

    previewed = first_stock(shop.preview)
    quantities = {sku: detail.split()[0] for sku, detail in previewed.items()}
    assert quantities == {"CUP": "10", "TEA": "1", "OVERSOLD": "2", "CARD": "ships"}
    assert "7 to 4" in shop.run(shop.preview)
    assert on_sale(fake) == {"CUP": 5, "TEA": 0, "POT": 7}

    assert first_stock(shop.connect) == previewed
    assert first_stock(shop.connect) == {}
    assert on_sale(fake) == {"CUP": 5, "TEA": 0, "POT": 4}
    assert fake.available("OVERSOLD") == 0


def test_an_export_counts_reserved_units_once_and_leaves_the_shop_unchanged(shop, platform, tmp_path):
    before = on_sale(shop.fake)
    (tmp_path / "export.csv").write_text(export(platform, shop.fake))
    shop.configure()
    option = "--add-reserved main" if platform == "woocommerce" else "--location Workshop"
    count = f"orderwright stock count MAIN --file export.csv --key opening {option}"

    output = shop.run(count)
    assert "CUP at MAIN: the stock on hand changes from 0 to 10" in output
    assert "TEA at MAIN: the stock on hand changes from 0 to 1" in output
    assert "2 already recorded" in shop.run(count)
    assert "once publish_stock is on" not in shop.run(shop.preview)
    shop.run(shop.connect)
    shop.configure(publish_stock=True)
    shop.run("orderwright shops sync main")
    assert on_sale(shop.fake) == before

    shop.run("orderwright stock receive MAIN CUP 4 --delivery D1")
    shop.run("orderwright shops sync main")
    assert on_sale(shop.fake) == before | {"CUP": 9}
