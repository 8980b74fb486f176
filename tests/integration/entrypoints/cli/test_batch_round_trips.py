"""A batch of shipments or counts sends its wake-ups once, because round trips are slow on a remote database."""

from contextlib import suppress
from dataclasses import replace

import pytest
from typer.testing import CliRunner

from orderwright.commands import ShipParcel
from orderwright.domain.process import Policy
from orderwright.domain.values import OrderLine
from orderwright.entrypoints.cli.registry import app
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive

NAMES = [f"N{number}" for number in range(100)]


@pytest.fixture
def database(hosted_database):
    return hosted_database.direct_dsn


def add_parcels(shop, names):
    """Put one order per name on the pick list. Each has all the stock of the SKU with its name."""
    shop.policy = Policy(sender="person")
    for name in names:
        shop.receive(name, 2)
        shop.place_lines(name, OrderLine(number=1, sku=name, quantity=2, amount=1000))
    shop.worker()

    def is_listed(name):
        return any(parcel.picking for parcel in shop.view(name).fulfillments.values())

    drive(shop, lambda: all(map(is_listed, names)), wake_ready_jobs=True)


def run(hosted_database, *arguments):
    catch_up(hosted_database.direct_dsn)
    hosted_database.proxy.round_trip_s = 0
    environment = {"DATABASE_URL": hosted_database.dsn, "ORDERWRIGHT_WAREHOUSES": "north"}
    result = CliRunner().invoke(app, arguments, env=environment)
    assert result.exit_code == 0, result.output
    return result.output


def test_shipping_many_parcels_takes_few_round_trips_for_each(shop, hosted_database):
    add_parcels(shop, NAMES)
    assert "100 of 100 parcels shipped" in run(hosted_database, "parcels", "shipped", *NAMES)
    assert hosted_database.proxy.round_trips <= 300


def test_counts_that_take_units_from_parcels_take_few_round_trips_for_each(shop, hosted_database, tmp_path):
    add_parcels(shop, NAMES)
    file = tmp_path / "counts.csv"
    file.write_text("warehouse,sku,quantity\n" + "".join(f"north,{name},1\n" for name in NAMES))
    assert "100 written off" in run(hosted_database, "stock", "count", "--file", str(file), "--key", "k", "--yes")
    assert hosted_database.proxy.round_trips <= 3300  # each needs its own transaction


def test_an_interrupted_batch_sends_the_wake_ups_of_its_finished_commands(shop):
    add_parcels(shop, ["A", "B"])
    sent = []
    with suppress(KeyboardInterrupt), replace(shop.handler, send_wakeups=sent.append).batching_wakeups() as handler:
        handler.execute(ShipParcel("A"), actor="test")
        handler.execute(ShipParcel("B"), actor="test")
        raise KeyboardInterrupt
    assert [{order_id for _, order_id in wake_ups} for wake_ups in sent] == [{"A", "B"}]
