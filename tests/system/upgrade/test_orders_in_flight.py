"""Upgrade a database whose orders an early release left unfinished."""

import psycopg
import pytest

from tests.kit.program import Program, order_line
from tests.kit.waiting import await_that
from tests.system.upgrade.releases import SECOND_RELEASE, STORED_FORMATS, checkout_release

pytestmark = pytest.mark.night


def run(program, command):
    result = program.call(*command.split())
    assert result.code == 0, result
    return result


def count_events(dsn, event_type):
    with psycopg.connect(dsn) as connection:
        return connection.execute("SELECT count(*) FROM events WHERE type = %s", [event_type]).fetchone()[0]


def test_unfinished_orders_finish_and_are_charged_once(empty_database, simulator, tmp_path):
    """A-0 is killed during its capture, A-1 is on hold, A-2 is backordered, and A-3 has not started."""
    environment = {"DATABASE_URL": empty_database, "ORDERWRIGHT_GATEWAY_URL": simulator.url}
    old, new = checkout_release(SECOND_RELEASE, tmp_path / "old", environment), Program(tmp_path, environment)
    backordered = order_line(2, lines=[{"sku": "CUP", "quantity": 5, "amount": 500}])
    cancel_one_unit = "orders cancel A-2 --line 1:1 --note duplicate"
    run(old, "migrate up")
    run(old, "stock receive MAIN TEA 10 --delivery D-1")
    assert old.call("submit", "-", stdin=b"\n".join([order_line(0), order_line(1), backordered])).code == 0
    run(old, "orders hold A-1 --note callback")
    simulator.behave(latency_of={"capture": {"fixed_ms": 60_000}})
    with old.running("worker"):
        await_that(lambda: count_events(empty_database, "StockBackordered"), within_s=60)
        run(old, f"{cancel_one_unit} --command-id ticket-1")
        await_that(lambda: count_events(empty_database, "LinesCancelled"), within_s=60)
        await_that(lambda: simulator.rows("SELECT amount FROM captures"), within_s=60)
    assert old.call("submit", "-", stdin=order_line(3)).code == 0
    simulator.reset()

    run(new, "migrate up")
    run(new, f"{cancel_one_unit} --key ticket-1")  # keys stored by the old release are still duplicates
    run(new, "stock receive MAIN TEA 10 --delivery D-1")
    run(new, "orders release A-1 --note confirmed")
    run(new, "stock receive MAIN CUP 5 --delivery D-2")
    with new.running("worker"), new.running("relay"), new.running("projector"):
        await_that(lambda: count_events(empty_database, "OrderClosed") == 4, within_s=90)

    assert sorted(simulator.rows("SELECT amount FROM captures")) == [(400,), (500,), (500,), (500,)]
    assert count_events(empty_database, "StockReceived") == 2
    run(new, "reconcile")
    run(new, "replay --verify")


def test_a_ship_complete_order_that_missed_its_stock_ships_after_the_upgrade(empty_database, simulator, tmp_path):
    environment = {"DATABASE_URL": empty_database, "ORDERWRIGHT_GATEWAY_URL": simulator.url}
    old, new = checkout_release(STORED_FORMATS[14], tmp_path / "old", environment), Program(tmp_path, environment)
    order = order_line(0, lines=[{"sku": "CUP", "quantity": 5, "amount": 500}], shipping_policy="ship-complete")
    run(old, "migrate up")
    run(old, "stock receive MAIN CUP 3 --delivery D-1")
    assert old.call("submit", "-", stdin=order).code == 0
    with old.running("worker"):
        await_that(lambda: count_events(empty_database, "StockBackordered"), within_s=60)
    run(old, "stock receive MAIN CUP 2 --delivery D-2")

    run(new, "migrate up")
    with new.running("worker"), new.running("relay"):
        await_that(lambda: count_events(empty_database, "StockAllocated"), within_s=60)
