"""Compare the backorder queue, and its shortcuts for long queues, with a plain walk over all orders."""

from datetime import timedelta
from random import Random

import pytest

from orderwright.domain import stock as stocks
from orderwright.domain.bundles import Component
from orderwright.domain.stock.backorder_queue import BackorderQueue
from tests.kit.orders import NOON
from tests.kit.plugins.seeds import run_seed

WAREHOUSES = ("a", "b", "c")
SET = (Component(sku="pot", quantity=1), Component(sku="cup", quantity=1))


def received(quantity):
    return stocks.StockReceived(quantity=quantity, delivery="d", at=NOON)


def waiting(number, quantity, **terms):
    since = NOON + timedelta(seconds=number)
    return stocks.StockBackordered(order_id=f"o{number}", quantity=quantity, since=since, **terms)


def walk(free, orders):
    """Return what is left for each order and for a new one, and what each order takes, by warehouse."""
    free, left, taken = dict(free), {}, {}
    for home, order in sorted(orders.values(), key=lambda item: item[1].since):
        left[order.order_id], missing = dict(free), order.quantity
        for warehouse in (home, *(order.only_at or WAREHOUSES)):
            units = min(missing, free[warehouse])
            free[warehouse] -= units
            missing -= units
        usable = {name: min(order.quantity, left[order.order_id][name]) for name in order.only_at or WAREHOUSES}
        taken[order.order_id] = usable if order.bundle else {"total": order.quantity - missing}
    return left | {"new": free}, taken


def random_queue(random):
    free = {warehouse: random.choice([0, 0, 1, 3, 9]) for warehouse in WAREHOUSES}
    ledgers = {warehouse: stocks.Ledger(stocks.Stock(on_hand=units)) for warehouse, units in free.items()}
    orders, particular = {}, random.choice([0, 0.4])
    for number in random.sample(range(9), random.randint(1, 6)):  # so some join ahead of others
        home = random.choice(WAREHOUSES)
        only_at = tuple(sorted({home, random.choice([home, "a"])})) if random.random() < particular else ()
        order = waiting(
            number, random.randint(0, 4), only_at=only_at, bundle=SET if random.random() < particular else ()
        )
        ledgers[home].apply(order)
        orders[order.order_id] = (home, order)
    return free, ledgers, orders


def test_an_order_can_use_what_the_older_orders_leave():
    random = Random(run_seed())
    for _ in range(1000):
        free, ledgers, orders = random_queue(random)
        needed = random.randint(1, 4)
        for order_id, expected in walk(free, orders)[0].items():
            actual = BackorderQueue("cup", ledgers).available_to(order_id, needed)
            assert [min(needed, actual[name]) for name in free] == [min(needed, expected[name]) for name in free]


def test_exactly_the_orders_that_can_get_more_are_woken():
    random = Random(run_seed())
    for _ in range(2000):
        free, ledgers, orders = random_queue(random)
        before, warehouse = walk(free, orders), random.choice(WAREHOUSES)
        versions = {name: ledger.version for name, ledger in ledgers.items()}
        if random.random() < 0.3:
            ledgers[warehouse].propose(received(2))
            free[warehouse] += 2
        else:  # an order leaves, with or without the units that it can get at one warehouse
            home, order = orders.pop(random.choice(list(orders)))
            warehouse = random.choice(order.only_at or WAREHOUSES)
            if units := random.choice([0, min(order.quantity, before[0][order.order_id][warehouse])]):
                ledgers[warehouse].propose(stocks.StockAllocated(fulfillment_id="x+1", order_id="x", quantity=units))
                free[warehouse] -= units
            ledgers[home].propose(stocks.BackorderWithdrawn(order_id=order.order_id))
        queue = BackorderQueue("cup", ledgers)
        entries = list(queue.entries())
        woken = queue.gainers(
            {name: ledger.version - versions[name] for name, ledger in ledgers.items()}, lambda *_: True
        )
        gainers = [
            order_id
            for order_id, share in walk(free, orders)[1].items()
            if any(units > before[1][order_id][source] for source, units in share.items())
        ]
        # An older bundle can take its units at any warehouse, so a later one may be woken as a precaution.
        later_bundles = [entry.order_id for entry in entries if entry.claim.bundle][1:]
        precautions = set(later_bundles) - set(gainers)
        assert [entry.order_id for entry in woken if entry.order_id not in precautions] == gainers
        assert list(queue.entries()) == entries


@pytest.mark.parametrize("stocked", ["a", "b"])
@pytest.mark.parametrize("terms", [{}, {"bundle": SET}, {"only_at": ("a", "b")}])
def test_filling_a_long_queue_reads_each_order_a_few_times(stocked, terms, monkeypatch):
    ledgers = {warehouse: stocks.Ledger() for warehouse in WAREHOUSES}
    for number in range(300):
        ledgers["a"].apply(waiting(number, 1, **terms))
    ledgers[stocked].apply(received(200))
    if stocked == "b" and "bundle" in terms:
        ledgers["a"].apply(received(50))  # the other part is only at b
    queue, reads, claim_of = BackorderQueue("cup", ledgers), [], stocks.Stock.claim_of
    monkeypatch.setattr(stocks.Stock, "claim_of", lambda stock, name: reads.append(name) or claim_of(stock, name))
    for number in range(200):
        assert not any(queue.available_to("new", 1).values())
        assert queue.available_to(f"o{number}", 1)[stocked]
        ledgers[stocked].propose(stocks.StockAllocated(fulfillment_id=f"o{number}+1", order_id="o", quantity=1))
        ledgers["a"].propose(stocks.BackorderWithdrawn(order_id=f"o{number}"))
        assert queue.gainers({"a": 2} if stocked == "a" else {"a": 1, "b": 1}, lambda _, name: name == stocked) == []
    assert len(reads) <= 3 * 200
