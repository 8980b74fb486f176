"""`reconcile --since` agrees with the full run on the period's differences, and reads nothing older."""

from contextlib import closing, suppress
from dataclasses import replace
from datetime import timedelta
from random import Random

import pytest
from msgspec import structs

from orderwright.application.back_office.reconcile.payments import PaymentReconciler, RecentOperations
from orderwright.application.back_office.reconcile.reconciliation import ReconciliationQuery
from orderwright.application.back_office.reconcile.stock import RecentStockReconciler, reconcile_stock
from orderwright.application.pipeline.engine.stock_cache import StockCache
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.core.restore import Restore
from orderwright.domain.reconciliation.ledgers import LedgerEntry, keys_of
from orderwright.domain.returns import ReplacementLinked, ReturnCredited
from orderwright.domain.streams import category_of, order_id_of
from tests.kit import return_histories as histories
from tests.kit.memory.stock import MemoryStock
from tests.kit.orders import eur
from tests.kit.plugins.seeds import run_seed
from tests.kit.shop.shop import Shop

DAY = timedelta(days=1)
TABLES = {"authorize": "authorizations", "capture": "captures", "void": "voids", "refund": "refunds"}


class Records:
    """A copy of a shop's events and gateway ledger that a test can corrupt. `rows_read` counts what is read of both.

    As in PostgreSQL, the events of one transaction have different times. The gateway's clock is a minute behind.
    """

    def __init__(self, shop):
        self.now, self.rows_read = shop.store.now, 0
        self.events = [
            structs.replace(row, recorded_at=row.recorded_at + timedelta(microseconds=row.position))
            for row in shop.store.read_all(after=0, limit=100_000)
        ]
        started = {key: row.recorded_at for row in reversed(self.events) for key in keys_of(row.event)}
        self.ledger = [
            (at, LedgerEntry(key=key, operation=name, reference=row["reference"], amount=eur(row["amount"]), at=at))
            for name, table in TABLES.items()
            for row in shop.ledger(table)
            if (at := started[key := row["key"]] - timedelta(minutes=1))
        ]
        self.stock = MemoryStock(self.read, None, None)

    def _count(self, rows):
        self.rows_read += len(rows)
        return rows

    def read(self, streams):
        return self._count([row for row in self.events if row.version > streams.get(row.stream, row.version)])

    def read_orders(self, order_ids):
        return self._count([row for row in self.events if order_id_of(row.stream) in order_ids])

    def read_all(self, *, after, up_to, limit, category):
        rows = [row for row in self.events if after < row.position <= up_to]
        return self._count([row for row in rows if category in {None, category_of(row.stream)}][:limit])

    def head(self):
        return self.events[-1].position

    low_water_mark = head

    def period_positions(self, since):
        return range(next((row.position for row in self.events if row.recorded_at >= since), 10**9), self.head() + 1)

    def read_ledger(self, since):
        return [self._count([entry for posted, entry in self.ledger if since is None or posted >= since])]

    def full(self):
        return {*PaymentReconciler(self, self.read_ledger(None)).compare(), *reconcile_stock(self)}

    def short(self, since):
        payments = PaymentReconciler(self, RecentOperations(self, self.read_ledger, since))
        found = {*payments.compare(), *RecentStockReconciler(self, self.stock, since).compare()}
        assert found or payments.recorded_totals == payments.gateway_totals
        return found

    def corrupt(self, random, start, end):
        """Make one change at a time between `start` and `end`, on the gateway's side or in the events."""
        posted, entry = item = random.choice(self.ledger)
        late = start + (end - start) * random.random()
        match random.randrange(6):
            case 0:  # posted late, for an order that may have no event in the period
                self.ledger.append((late, replace(entry, key=f"{entry.key}:{random.random()}")))
            case 1 if posted < late:
                self.ledger.append((late, replace(entry, at=late)))
            case 2 if start < posted + timedelta(minutes=1) < end:
                self.ledger.remove(item)
            case 3 if start < posted + timedelta(minutes=1) < end:
                self.ledger[self.ledger.index(item)] = (posted, replace(entry, amount=eur(entry.amount.amount + 1)))
            case 4 | 5:
                kinds = stocks.StockEvent | ReplacementLinked | ReturnCredited
                rows = [row for row in self.events if start < row.recorded_at < end and isinstance(row.event, kinds)]
                # A lost delivery is visible only in a count, and a lost restock would recur in later periods.
                if rows := [row for row in rows if getattr(row.event, "delivery", "return ").startswith("return ")]:
                    self.events.remove(random.choice(rows))
            case _:
                pass


def play(shop, random):
    """Place, ship, cancel, refund and return orders over several days, with too little stock for all of them."""
    orders = []
    for index in range(60):
        shop.store.clock.advance(timedelta(hours=2))
        if index % 20 == 0:
            for sku in ("cup", "pot", "mug"):
                shop.receive(sku, random.randint(3, 8), random.choice(["north", "south"]))
        if index % 10 == 0:
            orders.append(f"o{index}")
            shop.submit(orders[-1], **histories._order(random))
        order_id = random.choice(orders)
        with suppress(CommandRefused):
            if random.random() < 0.4:
                shop.ship(order_id)
            if replacement := shop.do(histories._command(random, shop.view(order_id))).effect.replacement_id:
                orders.append(replacement)


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        yield shop


@pytest.mark.parametrize("number", [0, *(pytest.param(number, marks=pytest.mark.night) for number in (1, 2))])
def test_the_short_run_finds_the_differences_of_its_period_and_invents_none(shop, number):
    random, kinds = Random(run_seed() * 1000 + number), set()
    play(shop, random)
    clean = Records(shop)
    assert clean.full() == set()
    for row in clean.events:  # also starts the period within transactions, and between a request and its result
        assert clean.short(row.recorded_at) == set(), row
    for _ in range(40):
        records, since = Records(shop), random.choice(clean.events).recorded_at
        first = clean.events[0].recorded_at
        records.corrupt(random, first, since)
        older = records.full()
        for _ in range(3):
            records.corrupt(random, since + timedelta(seconds=1), shop.store.now() + DAY)
        full, short = records.full(), records.short(since)
        assert subjects(short) <= subjects(full)
        # The repetition of an older unknown entry is `unknown here` in the short run, and `done twice` in the full run.
        assert {subject for _, subject in subjects(full) - subjects(older)} <= {item.subject for item in short}
        assert older or short == full
        kinds |= {item.kind for item in short}
    assert kinds >= {"unknown here", "done twice", "allocation"}


def subjects(differences):
    return {(item.kind, item.subject) for item in differences}


def test_the_short_run_reads_as_much_after_many_old_orders_as_after_few(shop):
    def rows_read(name, old_orders):
        for number in range(old_orders):
            shop.submit(f"{name}{number}")
            if number % 2:  # the others keep their allocations
                shop.ship(f"{name}{number}")
        old = Records(shop)
        shop.store.clock.advance(DAY)
        shop.submit(name)
        shop.ship(name)
        shop.take_back(f"{name}1", {1: 1})
        records, streams = Records(shop), ["stock-north+cup", "stock-north+pot"]
        cache = StockCache(old.stock, old.now)
        cache.read(streams)
        book = cache.book(streams)
        records.stock.save_snapshots({stream: (book[stream], book.version(stream)) for stream in streams})
        records.rows_read = 0
        assert records.short(shop.store.now() - DAY / 2) == set()
        shop.store.clock.advance(DAY)
        return records.rows_read

    shop.receive("cup")
    shop.receive("pot")
    assert 0 < rows_read("few", 2) == rows_read("many", 30)


def test_an_order_that_ships_during_the_run_is_no_difference(shop, monkeypatch):
    shop.receive("cup")
    shop.receive("pot")
    shop.submit()
    snapshots, actions = shop.store.stock.snapshots, [shop.ship]

    def ship_first(streams):
        while actions:
            actions.pop()()
        return snapshots(streams)

    monkeypatch.setattr(shop.store.stock, "snapshots", ship_first)
    assert list(RecentStockReconciler(shop.store, shop.store.stock, shop.store.now() - DAY).compare()) == []
    assert not actions


def test_an_entry_much_older_than_its_events_is_found_or_counted_as_not_covered(shop):
    shop.receive("cup")
    shop.receive("pot")
    shop.submit()
    records, since = Records(shop), shop.store.now() - timedelta(minutes=10)
    records.ledger = [(posted - 9 * DAY, entry) for posted, entry in records.ledger]
    assert records.short(since) == set()
    for start, expected in ((since, ([], 1)), (since - DAY, (["unknown there"], 0))):
        empty_file = RecentOperations(records, lambda _since: [], start, is_file=True)
        kinds = [item.kind for item in PaymentReconciler(records, empty_file).compare()]
        assert (kinds, len(empty_file.not_covered)) == expected


def test_a_restore_in_the_period_extends_it_to_the_lost_data(shop):
    now = shop.store.now()
    restore = Restore(at=now - DAY, since=now - 5 * DAY)
    query = ReconciliationQuery(store=None, bindings=None, stock_store=None, latest_restore=lambda: restore)
    starts = [query.period_start(now - days * DAY) for days in (0.5, 2, 9)]
    assert starts == [now - days * DAY for days in (0.5, 5, 9)]
