"""Random histories of customers, staff in the shop and in the warehouse, lost replies, crashes and lost webhooks.

`ORDERWRIGHT_TEST_SHOP_HISTORIES=200` tries more seeds.
"""

import os
from collections import Counter
from contextlib import suppress
from itertools import islice
from random import Random

import pytest

from orderwright.commands import CancelOrder
from orderwright.domain.errors import CommandRefused, Transient
from orderwright.domain.process.core.attention_item import Kind
from orderwright.entrypoints.bootstrap import shops
from tests.kit.servers.fake_shop import NotPossible
from tests.kit.shop.connected import STAFF

LAST_SEED = int(os.environ.get("ORDERWRIGHT_TEST_SHOP_HISTORIES", "3"))
SKUS = ("CUP", "TEA", "JUG")
SAFETY_STOCK = 1


class History:
    def __init__(self, shop, rng):
        self.shop, self.fake, self.rng = shop, shop.fake, rng
        self.orders, self.trace = [], []
        self.received = Counter(CUP=20, TEA=20, JUG=2)
        self.most_wanted, self.shipped_in_shop, self.may_be_returned = {}, set(), set()
        self.webhooks = dict(shops.webhook_sources(shop.runtime))["main"]
        self.fake.add_product("JUG", price=1250, stock=4)  # more than the warehouse has, so that parcels split
        shop.pipeline.receive_stock("JUG", 2)

    def step(self):
        weights = {self.order: 5, self.change_in_shop: 9, self.sync: 9, self.shop.work: 6, self.ship: 5}
        weights |= {self.receive: 1, self.cancel_here: 1, self.wait: 2, self.deliver_webhooks: 2}
        [action] = self.rng.choices(list(weights), list(weights.values())) if self.orders else [self.order]
        with suppress(NotPossible, CommandRefused):
            self.trace.append((action.__name__, action()))
        for order in self.orders:
            self.most_wanted[order] = self.most_wanted.get(order, Counter()) | Counter(self.fake.wanted(order))

    def order(self):
        units = {sku: self.rng.randint(1, 3) for sku in self.rng.sample(SKUS, self.rng.randint(1, 2))}
        self.orders.append(self.fake.checkout(units, paid=self.rng.random() < 0.85))
        return self.orders[-1], units

    def change_in_shop(self):
        order, sku, fake = self.rng.choice(self.orders[-3:]), self.rng.choice(SKUS), self.fake
        action, *arguments = self.rng.choice(
            [
                *[
                    (fake.pay,),
                    (fake.pay,),
                    (fake.cancel,),
                    (fake.delete,),
                    (fake.hold,),
                    (self.release,),
                    (self.release,),
                ],
                *[(fake.set_quantity, sku, self.rng.randint(0, 3))] * 3,
                (fake.change_address, f"Torstraße {self.rng.randint(2, 99)}"),
                *[(fake.refund, {sku: 1})] * 3,
                (self.refund_amount,),
                (fake.ship, self.rng.choice(["", f"STAFF{len(self.trace)}"])),
            ]
        )
        had_shipped = bool(self.shop.id(order) and self.shop.shipped(order))
        action(order, *arguments)
        self.shipped_in_shop |= {order} if action == fake.ship else set()
        self.may_be_returned |= (
            {order} if action == fake.refund and (had_shipped or order in self.shipped_in_shop) else set()
        )
        return action.__name__, order, arguments

    def release(self, order):
        self.fake.hold(order, held=False)

    def refund_amount(self, order):
        self.fake.refund(order, amount=150)

    def sync(self):
        """Make a pass with faults, or end it early as a crash would."""
        rate, length = self.rng.choice([0, 0, 0.1, 0.3]), self.rng.choice([None, None, None, 1, 2])
        faults = ["refuse", "drop_request", "drop_reply", "drop_reply", "delay"]
        self.fake.fault = lambda _request: self.rng.choice(faults) if self.rng.random() < rate else ""
        entries, passing = [], self.shop.passing(poll=self.rng.random() < 0.8)
        with suppress(Transient):
            entries += islice(passing, length)
        passing.close()
        self.fake.fault = lambda _request: ""
        return rate, length, [tuple(entry) for entry in entries]

    def ship(self):
        for order in filter(self.shop.id, self.rng.sample(self.orders, len(self.orders))):
            with suppress(ValueError):  # no parcel is waiting
                return order, self.shop.ship(order)
        return None

    def receive(self):
        self.shop.pipeline.receive_stock("JUG", 2)
        self.received["JUG"] += 2

    def cancel_here(self):
        order = self.rng.choice(self.orders)
        return self.shop.id(order) and (order, self.shop.execute(CancelOrder, order, lines={1: 1}).status)

    def wait(self):
        self.fake.finish_delayed()
        self.shop.advance(seconds := self.rng.choice([1, 3, 60, 400]))
        return seconds

    def deliver_webhooks(self):
        """Deliver some webhooks, in any sequence and possibly twice."""
        for headers, body in self.rng.choices(self.fake.webhooks, k=3):
            signature = {name.lower(): value for name, value in headers.items()}[self.webhooks.signature_header.lower()]
            self.webhooks.verify(signature, body, self.webhooks.secrets())
            if event := self.webhooks.parse(body):
                self.shop.connector.store.wake("main", event.about)

    def calm_down(self):
        self.fake.finish_delayed()
        for seconds in (1000, 90_000, 1000):  # a deletion in Shopify shows only in the daily read
            self.shop.advance(seconds)
            self.shop.settle()

    def check_order(self, order):
        shop, fake, items = self.shop, self.fake, self.shop.items(order)
        state, wanted, reports = fake.state(order), Counter(fake.wanted(order)), fake.reports(order)
        assert not [item for item in items if item.kind is Kind.SHOP_SYNC and shop.id(order)]
        if not shop.id(order):
            assert not reports
            assert state in {"waiting", "ended"} or items or not wanted
            return
        view, shipped, unshipped = shop.view(order), Counter(shop.shipped(order)), Counter(shop.unshipped(order))
        numbers = [tracking for tracking, _ in reports]
        assert len(set(numbers)) == len(numbers)
        assert sum((Counter(units) for _, units in reports), Counter()) <= shipped <= self.most_wanted[order]
        assert state == "open" or not unshipped or view.order.holds, "goods would still ship"
        if any(item.kind in {Kind.SHOP_CHANGE, Kind.HOLD, Kind.EDIT} for item in items) or state == "waiting":
            return
        left = [parcel.tracking for parcel in view.fulfillments.values() if parcel.handed_over]
        assert order in self.shipped_in_shop or sorted(left) == sorted(numbers)
        assert not unshipped or shop.street(order) == fake.street(order)
        assert unshipped <= wanted
        if state != "ended" and order not in self.may_be_returned:
            assert shipped + unshipped == wanted or (shipped + unshipped < wanted and items)
            assert state == "completed" or unshipped or items or not shipped

    def check_stock(self):
        """The shop offers what the warehouse has and no order on either side needs.

        Units that were shipped in the shop and cancelled here are in doubt until the operator corrects the stock.
        """
        free, in_doubt = self.received.copy(), Counter()
        for order in self.orders:
            shipped, unshipped = (
                Counter(self.shop.id(order) and units(order)) for units in (self.shop.shipped, self.shop.unshipped)
            )
            is_open = self.fake.state(order) in {"open", "waiting"}
            only_in_shop = Counter(self.fake.wanted(order) if is_open else {}) - shipped - unshipped
            free.subtract(shipped + unshipped + only_in_shop)
            in_doubt += only_in_shop if order in self.shipped_in_shop else Counter()
        for sku in SKUS:
            least, most = (max(0, free[sku] + extra - SAFETY_STOCK) for extra in (0, in_doubt[sku]))
            assert least <= self.fake.available(sku) <= most, sku


@pytest.mark.parametrize(
    "seed", [1, *(pytest.param(seed, marks=pytest.mark.night) for seed in range(2, LAST_SEED + 1))]
)
def test_both_sides_agree_or_a_person_is_told(connect, seed):
    shop = connect(settings=STAFF if seed % 3 else {}, publish_stock=True, safety_stock=SAFETY_STOCK)
    history = History(shop, Random(seed))
    for _ in range(70):
        history.step()
    history.calm_down()
    print(*history.trace, sep="\n")  # noqa: T201 - shown on failure
    for order in history.orders:
        history.check_order(order)
    history.check_stock()
    assert [entry for entry in shop.sync() if entry.action not in {"skip", "problem"}] == []
