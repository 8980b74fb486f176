"""Test that the movements report and a SKU's past stock read only the events that they need."""

from collections import Counter
from contextlib import closing

import pytest

from orderwright.application.back_office.reports import movements
from orderwright.application.back_office.stock import stock_history
from orderwright.infrastructure.postgres import event_feed
from orderwright.infrastructure.postgres.store import PostgresStore
from orderwright.infrastructure.serialization import codec
from tests.kit.event_histories import SKUS, generate_history, store_events
from tests.kit.reports import ALL_DAYS


@pytest.fixture
def store(database):
    generator = generate_history(1, 200)
    for warehouse in ("berlin", "closed"):
        generator.receive(warehouse=warehouse, sku="COLD", quantity=3)
    store_events(database, generator.finish().appended)
    with closing(PostgresStore(database, size=1)) as store:
        yield store


@pytest.fixture
def order_reads(store, monkeypatch):
    """Count how often each order is read."""
    reads = Counter()
    read_orders = store.read_orders

    def counting(order_ids):
        reads.update(order_ids)
        return read_orders(order_ids)

    monkeypatch.setattr(store, "read_orders", counting)
    return reads


def report(store, monkeypatch, *, page_size):
    monkeypatch.setattr(event_feed, "PAGE_SIZE", page_size)
    return list(movements.movement_rows(store, ALL_DAYS))


def test_the_movements_report_reads_each_interleaved_order_once(store, order_reads, monkeypatch):
    rows = report(store, monkeypatch, page_size=5)
    assert set(order_reads.values()) == {1}
    assert rows
    assert rows == sorted(rows, key=lambda row: row.position) == report(store, monkeypatch, page_size=100_000)


@pytest.mark.parametrize("limit", [0, 10])
def test_the_movements_report_reads_orders_again_at_its_memory_limit(store, order_reads, monkeypatch, limit):
    monkeypatch.setattr(movements, "MAX_PENDING_EVENTS", limit)
    rows = report(store, monkeypatch, page_size=5)
    assert max(order_reads.values()) > 1
    assert rows == report(store, monkeypatch, page_size=100_000)


def test_the_movements_report_includes_events_that_commit_after_it_has_read_their_order(store, monkeypatch):
    expected = report(store, monkeypatch, page_size=100_000)
    late = expected[-1]
    read_orders = store.read_orders

    def before_the_commit(order_ids):
        if late.order_id in order_ids:
            monkeypatch.setattr(store, "read_orders", read_orders)
        return [recorded for recorded in read_orders(order_ids) if recorded.position < late.position]

    monkeypatch.setattr(store, "read_orders", before_the_commit)
    assert report(store, monkeypatch, page_size=1) == expected


@pytest.mark.parametrize(("warehouse", "events"), [(None, 2), ("closed", 1), ("unknown", 0)])
def test_the_past_stock_of_a_sku_reads_only_its_streams(store, monkeypatch, warehouse, events):
    decoded = []
    decode = codec.decode

    def counting(*row):
        decoded.append(row)
        return decode(*row)

    monkeypatch.setattr(codec, "decode", counting)
    rows = stock_history.stock_as_of(store, store.head(), sku="COLD", warehouse=warehouse)
    assert [row.on_hand for row in rows] == [3] * events
    assert len(decoded) == events


def test_the_past_stock_of_a_sku_equals_its_part_of_all_past_stock(store, monkeypatch):
    monkeypatch.setattr(stock_history, "EVENTS_PER_READ", 7)
    for recorded in store.read_all(after=0, limit=100_000)[::150]:
        for as_of in (recorded.position, recorded.recorded_at):
            everything = list(stock_history.stock_as_of(store, as_of))
            for sku in SKUS:
                expected = [row for row in everything if row.sku == sku]
                assert list(stock_history.stock_as_of(store, as_of, sku=sku)) == expected
