"""Returns through the CLI, and concurrent settlements, on PostgreSQL."""

import json

import pytest
from typer.testing import CliRunner

from orderwright import commands as c
from orderwright.application.pipeline.commands import handler
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.cli.registry import app
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive


@pytest.fixture(autouse=True)
def closed_order(shop):
    shop.receive("cup", 20)
    shop.receive("pot", 20)
    shop.place("o1")
    shop.worker()
    drive(shop, shop.is_idle, wake_ready_jobs=True)


@pytest.fixture
def cli(database, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "orderwright.toml").write_text('[[warehouses]]\nid = "north"\n')

    def run(line, code=0):
        env = {"DATABASE_URL": database, "ORDERWRIGHT_BROKER_URL": "memory://"}
        result = CliRunner().invoke(app, line.split(), env=env, catch_exceptions=False)
        assert result.exit_code == code, result.output
        return result

    return run


def test_a_return_a_reshipment_and_its_refund_are_listed(shop, cli, database):
    assert "o1: return 1 was created and approved (1 x cup)" in cli("returns create o1 --line 1:1").output
    assert "refund EUR 2.33, add 1 x cup at north" in cli("returns receive o1 1 --restock --refund --fee 1.00").output
    assert (
        "create order #7 at no extra charge"
        in cli("parcels reship o1 --problem damaged --line 2:1 --replacement-id #7").output
    )
    drive(shop, shop.is_idle, wake_ready_jobs=True)
    assert "refund EUR 30.00" in cli("parcels refund #7 --problem lost").output
    cli("returns create o1 --all --requested")
    catch_up(database)
    rows = json.loads(cli("returns list --json").stdout)
    assert [(row["order_id"], row["number"], row["status"], row["replacement_id"]) for row in rows] == [
        ("o1", 3, "requested", None),
        ("#7", 1, "settled", None),
        ("o1", 2, "settled", "#7"),
        ("o1", 1, "settled", None),
    ]
    assert json.loads(cli("returns list --status requested --json").stdout) == rows[:1]
    assert "EUR 2.33" in cli("returns list --order o1").output
    assert "returns approve o1 3" in cli("attention list").output
    assert "replacement for return 2 of order o1" in cli("orders show #7 --all").output


def test_requests_are_reviewed_and_a_cancelled_return_has_no_label(cli):
    for number, decision in enumerate(("reject", "approve"), 1):
        cli(f"returns create o1 --all --requested --key {decision}")
        cli(f"returns {decision} o1 {number}")
    cli("returns buy-label o1 2")
    assert "not bought yet" in cli("returns label o1 2 --file label.pdf", code=3).output
    cli("returns cancel o1 2")
    assert "must not be used" in cli("returns label o1 2 --file label.pdf", code=3).output


def test_a_cancelled_exchange_is_refunded(shop, cli):
    cli("returns create o1 --line 2:1")
    cli("returns receive o1 1 --write-off")
    cli("returns settle o1 1 --exchange --sku 2:kettle")
    cli("orders cancel o1-R1")
    drive(shop, shop.is_idle, wake_ready_jobs=True)
    assert "1 x kettle, refund EUR 30.00" in cli("returns resolve-cancelled o1-R1 --refund").output


def test_nothing_is_assumed_about_goods_or_money(cli):
    for line in ("create o1", "receive o1 1", "settle o1 1", "settle o1 1 --refund --exchange"):
        assert "specify" in cli(f"returns {line}", code=2).output


def test_a_fee_needs_the_decimal_places_of_its_currency(cli):
    assert "such as 5.00" in cli("parcels refund o1 --problem damaged --fee 5", code=2).output


def test_a_returned_parcel_can_be_restocked_without_compensation(shop, cli):
    assert "add 3 x cup" in cli("parcels close o1 --problem returned --restock").output
    assert not shop.view("o1").payment.refunds


def race(monkeypatch, rival):
    """Run `rival` once, after the next command has read its orders."""
    original, rivals = handler.read_views, [rival]

    def read_then_race(*arguments):
        views = original(*arguments)
        if rivals:
            rivals.pop()()
        return views

    monkeypatch.setattr(handler, "read_views", read_then_race)


def test_a_concurrent_refund_leaves_no_replacement_order(shop, monkeypatch):
    race(monkeypatch, lambda: shop.handler.execute(c.RefundOrder("o1"), actor="other"))
    with pytest.raises(CommandRefused, match="already got money back"):
        shop.handler.execute(c.ResolveParcel("o1", problem="damaged", resolution="replace"), actor="staff")
    assert shop.event_types("o1-R1") == []


def test_a_concurrent_order_with_the_same_id_leaves_the_parcel_unresolved(shop, monkeypatch):
    race(monkeypatch, lambda: shop.place("o1-R1"))
    with pytest.raises(CommandRefused, match="already exists"):
        shop.handler.execute(c.ResolveParcel("o1", problem="damaged", resolution="replace"), actor="staff")
    assert not shop.view("o1").returns.by_number
