"""Run the manual's procedure for a shop's opening stock, against a fake shop with open orders."""

import json
import shlex
from contextlib import closing
from datetime import UTC, datetime, timedelta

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


def test_the_opening_stock_counts_reserved_units_once_and_leaves_the_shop_unchanged(
    platform, database, simulator, tmp_path, monkeypatch
):
    def configure(**options):
        lines = "".join(f"{name} = {json.dumps(value)}\n" for name, value in (fake.settings() | options).items())
        (tmp_path / "orderwright.toml").write_text(f'{SERVICES}gateway_url = "{simulator.url}"\n[shops.main]\n{lines}')

    def run(command):
        result = CliRunner().invoke(app, shlex.split(command, comments=True)[1:], env={"DATABASE_URL": database})
        assert result.exit_code == 0, result.stdout + result.stderr
        return result.stdout + result.stderr

    def on_sale():
        return {sku: fake.available(sku) for sku in ("CUP", "TEA", "POT")}

    monkeypatch.chdir(tmp_path)
    since = f"{datetime.now(UTC) - timedelta(days=1):%Y-%m-%d}"
    _, preview, connect, _ = (command.replace("2026-12-01", since) for command in PAGE.console_commands())
    [count] = [line for line in PAGE.shell_blocks_under("Stock")[0].splitlines() if platform in line.lower()]
    with closing(FAKES[platform](live=True)) as fake:
        for sku, units in (ON_HAND | {"POT": 7}).items():
            fake.add_product(sku, stock=units)
        fake.checkout({"CUP": 2, "TEA": 1})
        fake.checkout({"CUP": 3}, paid=False)
        before = on_sale()
        assert before == {"CUP": 5, "TEA": 0, "POT": 7}
        (tmp_path / "export.csv").write_text(export(platform, fake))
        configure()

        output = run(count)
        assert "CUP at MAIN: the stock on hand changes from 0 to 10" in output
        assert "TEA at MAIN: the stock on hand changes from 0 to 1" in output
        assert "2 already recorded" in run(count)
        assert "once publish_stock is on" not in run(preview)
        run(connect)
        configure(publish_stock=True)
        run("orderwright shops sync main")
        assert on_sale() == before

        run("orderwright stock receive MAIN CUP 4 --delivery D1")
        run("orderwright shops sync main")
        assert on_sale() == before | {"CUP": 9}
