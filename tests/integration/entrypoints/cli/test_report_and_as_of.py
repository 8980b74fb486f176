"""`orderwright report` and `--as-of` against a real database."""

import csv
import json

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from orderwright.domain.id_encoding import encode_id
from orderwright.entrypoints.cli.registry import app
from tests.kit.orders import an_order
from tests.kit.shop.pipeline import drive

ORDER = "=1+1"


@pytest.fixture
def run(shop, database):
    shop.receive("cup")
    shop.receive("pot")
    shop.place_lines(encode_id(ORDER), *(replace(line, line_id=f"item/{line.number}") for line in an_order().lines))
    shop.wake(shop.worker(), encode_id(ORDER))
    drive(shop, lambda: shop.closed(encode_id(ORDER)))

    def invoke(line, code=0):
        environment = {"DATABASE_URL": database, "ORDERWRIGHT_TIME_ZONE": "Asia/Tokyo"}
        result = CliRunner().invoke(app, line.split(), env=environment, catch_exceptions=False)
        assert result.exit_code == code, result.stderr
        return result.stderr if code else result.stdout

    return invoke


def test_shipments_carry_the_shops_ids_and_the_tracking_number(run, shop):
    parcel = shop.view(encode_id(ORDER)).fulfillments[1]
    rows = list(csv.DictReader(run("report shipments --from 2020-01-01 --output csv").splitlines()))
    assert [(row["order_id"], row["line_id"], row["sku"], row["carrier"], row["tracking_number"]) for row in rows] == [
        ("'=1+1", f"item/{units.line}", units.sku, parcel.carrier, parcel.tracking) for units in parcel.units
    ]
    assert rows[0]["shipped_at"].endswith("+09:00")
    assert json.loads(run("report payments --from 2020-01-01 --json"))[0]["order_id"] == ORDER
    assert "--to: 2020-01-01 is before" in run("report stock --from 2020-01-02 --to 2020-01-01", 2)


def test_as_of_accepts_the_positions_and_times_of_the_timeline(run):
    placed = json.loads(run(f"orders timeline {ORDER} --json"))[0]
    for as_of in (placed["position"], placed["at"]):
        assert json.loads(run(f"orders show {ORDER} --as-of {as_of} --json"))["captured"] == 0
        assert [row["on_hand"] for row in json.loads(run(f"stock show --sku cup --as-of {as_of} --json"))] == [1000]
    assert "--as-of" in run("stock show --as-of soon", 2)
