"""Tests that stock is loaded correctly with valid, corrupt or missing snapshots."""

from collections.abc import Iterator

import psycopg
import pytest
from msgspec.structs import replace

from orderwright.application.pipeline.engine.stock_cache import FRESH_FOR, StockCache
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.contracts.stock import CUPS, TEN_RECEIVED, append_stock_events


@pytest.fixture
def store(database: str) -> Iterator[PostgresStore]:
    store = PostgresStore(database)
    yield store
    store.close()


@pytest.mark.parametrize(
    "corruption",
    [
        "UPDATE stock_snapshots SET format = 99, state = '[]'",
        "UPDATE stock_snapshots SET position = position + 1, state = '{}'",
        "UPDATE stock_snapshots SET version = 7, state = '{}'",
        "TRUNCATE stock_snapshots",
        "DROP TABLE stock_snapshots",
    ],
    ids=["another release's", "another history's", "beyond the stream", "emptied", "dropped"],
)
def test_stock_is_read_from_events_when_the_snapshot_is_unusable(
    store: PostgresStore, database: str, corruption: str
) -> None:
    state = append_stock_events(store, CUPS, *[TEN_RECEIVED] * 3)
    store.stock.save_snapshots({CUPS: (state, 3)})
    with psycopg.connect(database) as connection:
        connection.execute(corruption.encode())
    cache = StockCache(store.stock, store.now)
    cache.read([CUPS])
    assert cache.book([CUPS])[CUPS] == state


@pytest.mark.parametrize("delivery", ["it's; --", '{"a",b}\\', "100%s %(streams)b", "NULL", "Größe"])
def test_a_lookup_accepts_any_text_and_leaves_the_planner_settings_unchanged(
    store: PostgresStore, delivery: str
) -> None:
    append_stock_events(store, CUPS, replace(TEN_RECEIVED, delivery=delivery))
    assert store.stock.received([(CUPS, delivery), (CUPS, "other")]) == {(CUPS, delivery): 10}
    assert store.pool.rows("SHOW enable_seqscan") == [("on",)]


def test_only_events_after_the_snapshot_are_read(store: PostgresStore, monkeypatch: pytest.MonkeyPatch) -> None:
    state = append_stock_events(store, CUPS, *[TEN_RECEIVED] * 250)
    StockCache(store.stock, store.now).read([CUPS])
    read_from: list[int] = []
    events = store.stock.events
    monkeypatch.setattr(store.stock, "events", lambda after, most: read_from.append(after[CUPS]) or events(after, most))
    cache = StockCache(store.stock, store.now)
    cache.read([CUPS])
    assert cache.book([CUPS])[CUPS] == state
    assert read_from == [250]


def test_recently_read_stock_is_refreshed_only_under_lock(
    store: PostgresStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    now, read_from, events = [store.now()], list[int](), store.stock.events
    monkeypatch.setattr(store.stock, "events", lambda after, most: read_from.append(after[CUPS]) or events(after, most))
    cache = StockCache(store.stock, lambda: now[0])
    cache.read([CUPS])
    state = append_stock_events(store, CUPS, TEN_RECEIVED, TEN_RECEIVED, TEN_RECEIVED)
    cache.read([CUPS])
    with store.transaction() as transaction:
        book = cache.locked_book(transaction, [CUPS], extra_locks=())
        assert (book[CUPS], book.version(CUPS)) == (state, 3)
    cache.mark_committed([CUPS])
    assert read_from == [0]
    now[0] += 2 * FRESH_FOR
    cache.read([CUPS])
    assert read_from == [0, 3]


def test_committed_stock_without_open_orders_gets_its_snapshot(store: PostgresStore) -> None:
    now = store.now()
    cache = StockCache(store.stock, lambda: now)
    cache.read([CUPS])
    events = [TEN_RECEIVED] * 100
    cache.book([CUPS]).apply(CUPS, events)
    state = append_stock_events(store, CUPS, *events)
    cache.mark_committed([CUPS])
    cache.read([CUPS])
    assert store.stock.snapshots([CUPS]) == {CUPS: (state, 100)}
