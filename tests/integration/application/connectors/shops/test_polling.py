"""The connector reads a shop's changes on time, however many parcels it has to report."""

from itertools import pairwise
from types import SimpleNamespace

import pytest

from orderwright.application.connectors.shops import connector, order_queue
from orderwright.entrypoints.bootstrap import shops
from orderwright.workers import shop_sync
from tests.kit.shop.connected import STAFF

POLL_S = 30
REQUESTS_PER_ORDER = 12
BATCH = 5


class Process:
    """Runs the loop of `orderwright shop-sync` in the test's thread, on a clock that each request advances by 1 s."""

    def __init__(self, shop, monkeypatch):
        self.now, self.polls, self.pauses = 1.0, [], []
        self._shop, self._is_done = shop, lambda: True
        clock = SimpleNamespace(monotonic=lambda: self.now)
        for module in (order_queue, shop_sync):
            monkeypatch.setattr(module, "time", clock)
        changes = shop.connector.calls.api.changes
        monkeypatch.setattr(shop.connector.calls.api, "changes", lambda at: self.polls.append(self.now) or changes(at))
        shop.fake.fault = self._request
        self._process = shop_sync.ShopSync({}, shops.leases(shop.runtime), lambda: None, None, 0)
        self._process._loop = SimpleNamespace(is_stopping=self._is_stopping, sleep=self._sleep)

    def run_until(self, is_done):
        self._is_done = is_done
        self._process._serve(self._shop.connector)

    def _is_stopping(self):
        assert self.now < 1000, "the connector does not finish"
        return self._is_done()

    def _request(self, _request):
        self.now += 1
        return ""

    def _sleep(self, seconds):
        self.pauses.append(seconds)
        self.now += seconds


def shipped_orders(shop, count):
    """Return orders whose parcels have shipped, and are not reported yet."""
    orders = [shop.fake.checkout({"CUP": 1}) for _ in range(count)]
    shop.fake.advance(10)
    shop.sync()
    shop.work()
    for order in orders:
        shop.ship(order, tracking=f"TRACK{order}", carrier="DHL")
    return orders


def test_reports_delay_a_poll_by_at_most_one_order(connect, monkeypatch):
    shop = connect(settings=STAFF)
    orders = shipped_orders(shop, 16)
    process = Process(shop, monkeypatch)
    process.run_until(lambda: all(shop.fake.state(order) == "completed" for order in orders))
    gaps = [later - earlier for earlier, later in pairwise([*process.polls, process.now])]
    print(f"seconds between polls: {gaps}")  # noqa: T201
    assert max(gaps) <= POLL_S + REQUESTS_PER_ORDER
    assert [len(shop.fake.reports(order)) for order in orders] == [1] * len(orders)


def test_a_late_pass_reads_every_change_and_then_reports_one_order(connect, monkeypatch):
    shop = connect(settings=STAFF)
    cancelled = shop.order({"TEA": 1})
    orders = shipped_orders(shop, BATCH + 2)
    monkeypatch.setattr(connector, "BATCH", BATCH)
    shop.sync(poll=False, limit_s=0)
    shop.fake.cancel(cancelled)
    new = shop.fake.checkout({"TEA": 1})
    shop.fake.advance(10)

    entries = shop.sync(limit_s=0)

    assert [entry.action for entry in entries if entry.action != "complete"] == ["update", "import", "report"]
    assert shop.id(new)
    shop.work()
    assert not shop.unshipped(cancelled)
    assert sum(len(shop.fake.reports(order)) for order in orders) == 2
    shop.sync()
    assert [len(shop.fake.reports(order)) for order in orders] == [1] * len(orders)


def test_a_backlog_of_new_orders_does_not_stop_the_reports(connect, monkeypatch):
    shop = connect(settings=STAFF)
    (order,) = shipped_orders(shop, 1)
    new = [shop.fake.checkout({"TEA": 1}) for _ in range(3 * BATCH)]
    monkeypatch.setattr(connector, "BATCH", BATCH)
    shop.sync(limit_s=0)
    assert shop.fake.reports(order)
    assert not all(map(shop.id, new))


@pytest.mark.parametrize(("status", "asked_s", "pause_s"), [(503, 600, POLL_S), (503, 20, 20), (429, 600, 600)])
def test_only_a_rate_limit_pauses_the_connector_beyond_its_next_poll(connect, monkeypatch, status, asked_s, pause_s):
    shop = connect()
    process = Process(shop, monkeypatch)
    reply = (status, {"Retry-After": str(asked_s)}, b"<h1>Come back later</h1>")
    monkeypatch.setattr(shop.fake, "respond", lambda _request: reply)
    process.run_until(lambda: process.pauses)
    assert process.pauses == [pause_s]
