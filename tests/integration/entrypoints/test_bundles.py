"""Bundles through the CLI and the client, on PostgreSQL."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from threading import Barrier

import pytest
from typer.testing import CliRunner

from orderwright import Client, CommandRefused, NotFound
from orderwright import commands as c
from orderwright.application.pipeline.bundles.catalog import BundleCatalog
from orderwright.application.pipeline.bundles.csv_file import read_bundles
from orderwright.entrypoints.cli.registry import app
from orderwright.models import Bundle, BundleComponent
from tests.kit.fixtures.cli import keep_logging_configuration  # noqa: F401 - a fixture
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.bundles import submission
from tests.kit.web.api_server import api_server

PARTS = (BundleComponent(sku="pot", quantity=1, price_weight=3), BundleComponent(sku="cup", quantity=2, price_weight=1))
HEADER = "bundle,component,quantity,price_weight\n"


@pytest.fixture(autouse=True)
def _settings(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ORDERWRIGHT_WAREHOUSES", "north;south")
    monkeypatch.setenv("ORDERWRIGHT_BROKER_URL", "memory://")


@pytest.fixture
def cli(database):
    def run(line, code=0):
        result = CliRunner().invoke(app, line.split(), env={"DATABASE_URL": database}, catch_exceptions=False)
        assert result.exit_code == code, result.output
        return result

    return run


@pytest.fixture
def client(database):
    with Client.connect(database) as connected:
        yield connected


def test_the_cli_sets_lists_and_removes_bundles_and_audits_each_change(cli, database):
    define = "bundles set TEA/SET --component A:POT:1 --component A:2 --price-weight A:POT:30 --price-weight A:10"
    assert "dry run: bundle TEA/SET created" in cli(f"{define} --dry-run").output
    assert "created: 1 x A:POT, 2 x A" in cli(f"{define} --name A:Cup:blue").output
    Path("all.csv").write_text(
        "bundle,component,quantity,price_weight,name\nTEA/SET,A:POT,1,30,\nTEA/SET,A,2,10,Cup:blue\n", encoding="utf-8"
    )
    assert "unchanged" in cli("bundles set --file all.csv").output
    assert json.loads(cli("bundles list --json").stdout) == [
        {"bundle": "TEA/SET", "component": "A:POT", "quantity": 1, "price_weight": 30, "name": ""},
        {"bundle": "TEA/SET", "component": "A", "quantity": 2, "price_weight": 10, "name": "Cup:blue"},
    ]
    assert "is a bundle" in cli("stock receive north TEA/SET 1 --delivery d1", 3).output
    cli("bundles remove TEA/SET")
    assert "no bundle TEA/SET" in cli("bundles remove TEA/SET", 3).output
    catch_up(database)
    assert [row["action"] for row in json.loads(cli("audit export -o json").stdout)] == [
        "bundle TEA/SET: removed",
        "bundle TEA/SET: set to 1 x A:POT (price weight 30), 2 x A (price weight 10)",
    ]


def test_stock_at_a_warehouse_that_is_not_configured_prevents_a_bundle(shop, cli):
    for warehouse in ("old", "old.2", "z"):
        shop.receive("cup", 1, warehouse)
    shop.receive("set", 2, "old.2")
    assert shop.store.stock.warehouses() == ["old", "old.2", "z"]
    assert "2 unit(s) on hand at old.2" in cli("bundles set set --component cup:2", 3).output


def test_a_spreadsheet_export_is_read():
    Path("f.csv").write_bytes(
        "Kit SKU;Component;Qty;Price\r\nset;pot;1,0;30\r\n;;;\r\nset;tässe;2;10\r\n".encode("utf-16")
    )
    bundles, warnings = read_bundles(Path("f.csv"))
    assert bundles == {"set": [BundleComponent(sku="pot", quantity=1), BundleComponent(sku="tässe", quantity=2)]}
    assert any("'Price' was ignored" in warning for warning in warnings)


@pytest.mark.parametrize(
    ("rows", "message"),
    [
        ("", "no rows"),
        ("set,pot,1,\n,cup,2,\n", "line 3: bundle is empty"),
        ("set,pot,0,\n", "line 2: quantity must be at least 1"),
        ("set,pot,1,12.50\n", "line 2: price_weight must be a whole number"),
        ("set,pot,1,\nset,pot,1,\n", "line 3: pot is listed twice"),
        pytest.param(
            "".join(f"set,part{n},1,\n" for n in range(101)) + "set,pot,0,\n",
            "line 102: set has more than 100 components",
            id="too many components",
        ),
        ("set,5.01E+12,1,\n", "line 2: the component was shortened"),
    ],
)
def test_an_invalid_file_names_the_line_and_the_cause(rows, message):
    Path("f.csv").write_text(HEADER + rows, encoding="utf-8")
    with pytest.raises(CommandRefused, match=message):
        read_bundles(Path("f.csv"))


def test_a_quantity_with_a_thousands_separator_before_a_note_is_refused():
    Path("f.csv").write_text("bundle,component,quantity,note\nset,peg,1,200\n", encoding="utf-8")
    with pytest.raises(CommandRefused, match="line 2: the comma in 1,200 could be a thousands separator"):
        read_bundles(Path("f.csv"))


def test_the_http_api_manages_bundles_and_the_next_order_uses_the_new_recipe(database):
    with api_server(database) as server, Client.connect(server.url, token=server.token) as client:
        assert [client.set_bundle(sku, PARTS).status for sku in ("set", "set", "a/b")] == [
            "created",
            "unchanged",
            "created",
        ]
        first = client.list_bundles(limit=1)
        assert (*first.items, *client.list_bundles(cursor=first.next_cursor).items) == tuple(
            Bundle(sku=sku, components=PARTS) for sku in ("a/b", "set")
        )
        client.submit(submission().model_dump(mode="json", exclude_defaults=True))
        assert [(n.sku, n.amount) for n in client.get_order("o1").lines[0].components] == [("pot", 3000), ("cup", 2000)]
        with pytest.raises(CommandRefused, match="both a bundle and a component"):
            client.set_bundle("box", [BundleComponent(sku="set", quantity=1)])
        assert client.remove_bundle("set").status == "removed"
        with pytest.raises(NotFound):
            client.remove_bundle("set")


def test_a_bundle_is_available_where_all_of_its_components_are(shop, client, cli, database):
    def available():
        catch_up(database)
        stock = client.get_stock("set")
        return stock.available, {level.warehouse: level.available for level in stock.warehouses}

    client.set_bundle("set", PARTS)
    client.execute(c.ReceiveDelivery("d1", [("north", "pot", 3), ("south", "cup", 9)]))
    assert available() == (0, {"north": 0, "south": 0})
    client.execute(c.ReceiveDelivery("d2", [("north", "cup", 5), ("south", "pot", 1)]))
    assert available() == (3, {"north": 2, "south": 1})
    rows = json.loads(cli("stock show --sku set --warehouse north --json").stdout)
    assert [(row["sku"], row["available"]) for row in rows] == [("set", 2), ("pot", 3), ("cup", 5)]


def test_a_concurrent_delivery_and_definition_never_both_succeed(shop):
    catalog, start = BundleCatalog(shop.store, ["north"]), Barrier(2)

    def attempt(action, sku):
        start.wait(30)
        with suppress(CommandRefused):
            action(sku)

    with ThreadPoolExecutor(2) as pool:
        for sku in (f"set{number}" for number in range(5)):
            actions = (shop.receive, lambda name: catalog.set({name: PARTS}, actor="staff"))
            list(pool.map(attempt, actions, [sku, sku]))
            assert bool(shop.stock(sku).on_hand) != bool(shop.store.bundles.recipes([sku]))


def test_orders_show_lists_a_bundle_and_its_components(client, cli):
    client.set_bundle("set", PARTS)
    client.submit(submission().model_dump(mode="json", exclude_defaults=True))
    shown = " ".join(cli("orders show o1").output.split())
    assert all(row in shown for row in ("1 set 1 EUR 50.00 Tea set", "3 1 cup 2 EUR 20.00"))
