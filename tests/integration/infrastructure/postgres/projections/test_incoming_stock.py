"""Test transfers, incoming deliveries and backorder queues in the stock read model."""

from contextlib import closing
from datetime import date, timedelta
from importlib.resources import files

import psycopg
import pytest

from orderwright.domain import stock as stocks
from orderwright.domain.order import ShippingPolicy
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.projections import verify
from orderwright.infrastructure.postgres.projections.queries import ReadModelQueries
from tests.kit.event_histories import START, store_events
from tests.kit.orders import NOON, an_order
from tests.kit.postgres.projections import catch_up, execute

NORTH, SOUTH, DAY = "stock-north+mug", "stock-south+mug", date(2026, 2, 1)
BY = {"by": "cli:test", "at": START}


def expected(delivery, quantity, outstanding, origin=""):
    day = None if origin else DAY
    return stocks.StockExpected(
        delivery=delivery, quantity=quantity, outstanding=outstanding, expected_on=day, origin=origin, **BY
    )


@pytest.fixture
def queries(database):
    pool = Database(database, size=1)
    yield ReadModelQueries(pool)
    pool.close()


def test_levels_and_deliveries_follow_transfers_receipts_and_cancellations(database, queries):
    history = [
        (SOUTH, stocks.StockReceived(quantity=9, delivery="first", at=START)),
        (SOUTH, stocks.StockTransferred(quantity=5, delivery="T-1", destination="north", **BY)),
        (NORTH, expected("T-1", 5, 5, origin="south")),
        (NORTH, stocks.StockReceived(quantity=2, delivery="T-1", transferred=2, at=START)),
        *((NORTH, expected(name, 10, 10)) for name in ("PO-1", "PO-2", "PO-3")),
        (NORTH, stocks.StockReceived(quantity=11, delivery="PO-2", at=START)),
        (NORTH, stocks.IncomingStockCancelled(delivery="PO-3", quantity=10, lost=False, **BY)),
        ("stock-north+typo", stocks.StockBackordered(order_id="A1", quantity=1)),
    ]
    store_events(database, history)
    catch_up(database)
    announced = queries.deliveries(delivery="PO-1")[0].announced_at
    store_events(database, [(NORTH, expected("PO-1", 20, 20))])
    catch_up(database)

    assert [(r.on_hand, r.received, r.transferred, r.incoming, r.in_transit, r.known) for r in queries.stock()] == [
        (13, 11, 2, 23, 3, True),
        (0, 0, 0, 0, 0, False),
        (4, 9, -5, 0, 0, True),
    ]
    purchase, transfer = queries.deliveries(sku="mug", warehouse="north")
    assert (purchase.outstanding, purchase.expected_on, purchase.announced_at) == (20, DAY, announced)
    assert (transfer.quantity, transfer.outstanding, transfer.expected_on, transfer.origin) == (5, 3, None, "south")
    assert queries.deliveries(after=("north", "mug", "PO-1")) == [transfer]
    assert verify(database) == []


def test_the_migrations_derive_the_new_columns_and_the_queues_from_existing_events(database):
    cups, joined = "stock-north+cup", stocks.StockBackordered
    history = [
        ("order-o1", an_order(policy=ShippingPolicy.COMPLETE)),
        *((cups, joined(order_id=name, quantity=1)) for name in ("again", "o1", "held", "gone")),
        *((cups, joined(order_id=f"q{number}", quantity=2)) for number in range(300)),
        *((cups, stocks.BackorderWithdrawn(order_id=name)) for name in ("again", "gone")),
        *((cups, joined(order_id=name, quantity=units)) for name, units in (("again", 4), ("held", 0))),
        *((NORTH, stocks.StockAdjusted(quantity=units, reason="count", **BY)) for units in (1, -1)),
    ]
    store_events(database, history)
    catch_up(database, models=["stock_levels"])
    assert verify(database, ["stock_levels"]) == []
    store_events(database, [(cups, joined(order_id="not-projected", quantity=1))])
    execute(database, "DROP TABLE stock_deliveries_v1, stock_queue_v1, stock_queue_blocks_v1")
    execute(database, "ALTER TABLE stock_levels_v1 DROP transferred, DROP known")

    with psycopg.connect(database) as connection:
        for name in ("0063_incoming_stock.sql", "0065_backorder_queues.sql", "0075_one_backorder_queue.sql"):
            connection.execute(files("orderwright.migrations").joinpath(name).read_bytes())
    assert verify(database, ["stock_levels"]) == []
    with closing(Database(database, size=1)) as pool:
        supply = ReadModelQueries(pool).supplies(["cup"], ["o1", "held", "q200", "again", "gone"])["cup"]["north"]
    assert supply.queued == (605, 0)
    places = {order_id: (place.ahead.flexible, place.own) for order_id, place in supply.places.items()}
    assert places == {"o1": (0, 1), "held": (1, 0), "q200": (401, 2), "again": (601, 4)}
    assert execute(database, "SELECT step FROM step_runs WHERE order_id = 'held'") == []  # it stays paused


def test_the_units_ahead_of_an_order_are_those_of_the_older_orders_at_every_warehouse(database):
    def joins(number):
        home = "south" if number % 2 else "north"
        since, only_at = NOON + timedelta(seconds=number), (home,) if number % 4 == 1 else ()
        return f"stock-{home}+cup", stocks.StockBackordered(
            order_id=f"q{number}", quantity=1, since=since, only_at=only_at
        )

    store_events(database, [joins(number) for number in (*range(1, 600), 0)])  # the oldest order joins last
    catch_up(database, models=["stock_levels"])
    with closing(Database(database, size=1)) as pool:
        supplies = ReadModelQueries(pool).supplies(["cup"], ["q0", "q400"])["cup"]
    assert supplies["north"].places == {"q0": ((0, 0), 1), "q400": ((200, 0), 1)}
    assert supplies["south"].places == {"q0": ((0, 0), 0), "q400": ((100, 100), 0)}
