"""Compare promise dates with what the worker allocates when every delivery arrives on time."""

from contextlib import closing
from datetime import timedelta
from random import Random

import pytest

from orderwright import commands as c
from orderwright.application.back_office.api.order_response import build_order
from orderwright.domain.process.stock.promise_dates import awaited_skus, promise
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.projections import verify
from orderwright.infrastructure.postgres.projections.queries import ReadModelQueries
from tests.kit.event_histories import store_events
from tests.kit.plugins.seeds import run_seed
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.shop import Shop

DAYS = range(1, 5)
COUNTRIES = {"north": "NO", "south": "DE", "west": "FR"}


def populate(shop, random, *, simple):
    """Place random orders and announce random deliveries. A `simple` shop has only ordinary `ship-partial` orders."""
    warehouses, orders = shop.rules.warehouses, [f"o{number}" for number in range(random.randint(3, 8))]
    for warehouse in warehouses:
        if stock := {sku: random.randint(1, 3) for sku in ("cup", "pot") if random.random() < 0.3}:
            shop.fill(warehouse, **stock)
    for order_id in orders:
        skus = random.sample(["cup", "pot"] if simple else ["cup", "pot", "set"], random.randint(1, 2))
        options = {} if simple or random.random() < 0.6 else {"shipping_policy": "ship-complete"}
        if not simple and random.random() < 0.15:
            options |= {"service": "pick-up", "pickup_at": random.choice(warehouses)}
        quantities = {sku: random.randint(1, 2 if sku == "set" else 4) for sku in skus}
        shop.buy(order_id, country=COUNTRIES[random.choice(warehouses)], options=options, **quantities)
    for order_id in orders:
        if random.random() < 0.1:
            shop.do(random.choice([c.HoldOrder, c.CancelOrder])(order_id))
    deliveries = []
    for number in range(random.randint(2, 6)):
        day, warehouse = random.choice(DAYS), random.choice(warehouses)
        items = {sku: random.randint(1, 10) for sku in random.sample(["cup", "pot"], random.randint(1, 2))}
        shop.expect(f"PO-{number}", day, warehouse, **items)
        deliveries.append((day, c.ReceiveDelivery(f"PO-{number}", [(warehouse, *item) for item in items.items()])))
    return orders, deliveries


def waiting_lines(shop, orders):
    built = [build_order(shop.store.read_orders([order_id]), lambda *_: "") for order_id in orders]
    return {(order.order_id, line.number) for order in built for line in order.lines if line.backordered}


def promised_and_actual(seed, *, simple):
    """Return the promised day and the day of allocation of each backordered line."""
    random = Random(seed)
    with closing(Shop.with_promises(tuple(COUNTRIES)[: 1 if simple else random.randint(1, 3)])) as shop:
        orders, deliveries = populate(shop, random, simple=simple)
        promises = dict(zip(orders, shop.promises(*orders), strict=True))
        promised = {(order, line): day for order in orders for line, day in promises[order].lines.items()}
        shop.random = random
        waiting, actual = waiting_lines(shop, orders), {}
        for day in DAYS:
            shop.store.clock.advance(timedelta(days=1))
            for delivery in (delivery for on, delivery in deliveries if on == day):
                shop.do(delivery)
            filled = waiting - waiting_lines(shop, orders) - actual.keys()
            actual |= dict.fromkeys(filled, shop.day(day))
        return promised, actual


def test_ordinary_orders_at_one_warehouse_are_allocated_exactly_on_their_dates():
    for seed in range(run_seed(), run_seed() + 8):
        promised, actual = promised_and_actual(seed, simple=True)
        assert promised == actual, seed


@pytest.mark.slow
def test_no_line_is_allocated_after_its_date():
    exact = 0
    for seed in (227, *range(run_seed(), run_seed() + 25)):
        promised, actual = promised_and_actual(seed, simple=False)
        assert [line for line, day in promised.items() if line not in actual or actual[line] > day] == [], seed
        exact += len(promised.items() & actual.items())
    assert exact > 50


def test_the_read_model_gives_the_same_dates_as_the_events(database):
    random = Random(run_seed())
    with closing(Shop.with_promises(tuple(COUNTRIES))) as shop, closing(Database(database, size=1)) as pool:
        orders, deliveries = populate(shop, random, simple=False)
        shop.expect("PO-last", 9, cup=99, pot=99)
        stored = 0
        for _, delivery in deliveries:
            events = shop.store.read_all(after=stored, limit=10_000)
            store_events(database, [(recorded.stream, recorded.event) for recorded in events])
            catch_up(database, models=["stock_levels"])
            views, stored = [shop.view(order_id) for order_id in orders], events[-1].position
            supplies = ReadModelQueries(pool).supplies(set().union(*(awaited_skus(v.order) for v in views)), orders)
            assert [promise(view, supplies, shop.rules, shop.store.now()) for view in views] == shop.promises(*orders)
            shop.do(delivery)
        assert verify(database, ["stock_levels"]) == []
