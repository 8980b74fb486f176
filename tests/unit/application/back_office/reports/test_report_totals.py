"""Test that report totals equal the reconciliation totals, however the reporting period is split."""

from collections import Counter
from datetime import UTC, date, datetime, timedelta
from random import Random
from zoneinfo import ZoneInfo

import pytest

from orderwright.application.back_office.reconcile.payments import PaymentReconciler
from orderwright.application.back_office.reconcile.stock import reconcile_stock
from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.period_reports import REPORTS
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.domain import stock
from orderwright.domain.process import stock_stream
from tests.kit.domain.random_scenarios import WEIGHTS, fail_refund, refund, release, run_scenario
from tests.kit.event_histories import generate_history
from tests.kit.memory.clock import Clock
from tests.kit.memory.store import MemoryStore

START = datetime(2030, 3, 9, tzinfo=UTC)
ALL_DAYS = Period(date(2000, 1, 1), date(2100, 1, 1), UTC)
LOS_ANGELES = ZoneInfo("America/Los_Angeles")


def hourly_store(events):
    """Record one event per hour from `START`."""
    clock, versions = Clock(), Counter()
    store = MemoryStore(clock)
    for hour, (stream, event) in enumerate(events):
        clock.now = START + timedelta(hours=hour)
        expected, meta = {stream: versions[stream]}, Meta(command_id=str(hour))
        store.append([AppendRequest(lock=stream, expected=expected, events=[(stream, event)], meta=meta)])
        versions[stream] += 1
    return store


def rows(name, store, period=ALL_DAYS):
    return list(REPORTS[name].rows(store, period))


def test_payment_totals_equal_the_ledger_reconciliation():
    seen = set()
    for seed in range(12):
        shop, rng = run_scenario(seed, WEIGHTS), Random(seed)
        shop.kill()
        for action in (release, refund, refund, fail_refund):
            action(shop, rng)
            shop.run_until_idle()
        store = hourly_store(shop.appended)
        reconciler = PaymentReconciler(store, [])
        list(reconciler.compare())
        totals = Counter()
        for row in rows("payments", store):
            totals[row.type] += abs(row.net) * 100
            seen |= {row.type, row.source}
        at_gateway = [row for row in rows("movements", store) if row.payment_method == "gateway"]
        assert [row.received - row.returned for row in at_gateway] == [row.net for row in rows("payments", store)]
        for operation in ("capture", "refund"):
            assert totals[operation] == reconciler.recorded_totals[operation, "EUR"], seed
    assert seen >= {"capture", "refund", "refund_failed", "checkout"}


@pytest.mark.slow
def test_closing_stock_reconciles_and_shipments_equal_the_stock_shipped():
    store = hourly_store(generate_history(2, 150).finish().appended)
    levels, shipped = rows("stock", store), Counter()
    assert not list(reconcile_stock(store, {stock_stream(row.warehouse, row.sku): row.closing for row in levels}))
    for row in rows("shipments", store):
        shipped[row.warehouse, row.sku] += row.quantity
    assert shipped == {(row.warehouse, row.sku): row.shipped for row in levels if row.shipped} != {}


@pytest.mark.parametrize("name", ["sales", "movements", "payments", "shipments"])
def test_each_row_belongs_to_exactly_one_day(name):
    store = hourly_store(generate_history(2, 100).finish().appended)
    days = [START.date() + timedelta(days=number) for number in range(-1, store.head() // 24 + 1)]
    daily = [row for day in days for row in rows(name, store, Period(day, day, LOS_ANGELES))]
    assert daily == rows(name, store, Period(ALL_DAYS.first, ALL_DAYS.last, LOS_ANGELES)) != []


def test_a_day_follows_the_time_zone_across_a_clock_change():
    store = hourly_store([("stock-north+cup", stock.StockReceived(quantity=1, delivery="d", at=START))] * 72)
    [row] = rows("stock", store, Period(date(2030, 3, 10), date(2030, 3, 10), LOS_ANGELES))
    assert (row.opening, row.received, row.closing) == (32, 23, 55)
