"""Snapshots of stock are a help: whatever becomes of their rows, what is read is true."""

from collections.abc import Iterator

import psycopg
import pytest

from orderwright.application.engine.stock_cache import FRESH_FOR, StockCache
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.contracts.stock import CUPS, TEN, happen


@pytest.fixture
def store(database: str) -> Iterator[PostgresStore]:
    store = PostgresStore(database)
    yield store
    store.close()


@pytest.mark.parametrize(
    "accident",
    [
        "UPDATE stock_snapshots SET format = 99, state = '[]'",
        "UPDATE stock_snapshots SET position = position + 1, state = '{}'",
        "UPDATE stock_snapshots SET version = 7, state = '{}'",
        "TRUNCATE stock_snapshots",
        "DROP TABLE stock_snapshots",
    ],
    ids=["another release's", "another history's", "beyond the stream", "emptied", "dropped"],
)
def test_a_stock_is_read_from_its_events_when_its_snapshot_is_no_help(
    store: PostgresStore, database: str, accident: str
) -> None:
    state = happen(store, CUPS, *[TEN] * 3)
    store.stock.keep({CUPS: (state, 3)})
    with psycopg.connect(database) as connection:
        connection.execute(accident.encode())
    memory = StockCache(store.stock, store.now)
    memory.read([CUPS])
    assert memory.book([CUPS])[CUPS] == state


def test_only_the_events_behind_a_snapshot_are_read(store: PostgresStore, monkeypatch: pytest.MonkeyPatch) -> None:
    state = happen(store, CUPS, *[TEN] * 250)
    StockCache(store.stock, store.now).read([CUPS])
    asked: list[int] = []
    events = store.stock.events
    monkeypatch.setattr(store.stock, "events", lambda after, most: asked.append(after[CUPS]) or events(after, most))
    memory = StockCache(store.stock, store.now)
    memory.read([CUPS])
    assert memory.book([CUPS])[CUPS] == state
    assert asked == [250]


def test_what_was_read_a_moment_ago_is_read_again_under_the_locks_alone(
    store: PostgresStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    now, asked, events = [store.now()], list[int](), store.stock.events
    monkeypatch.setattr(store.stock, "events", lambda after, most: asked.append(after[CUPS]) or events(after, most))
    memory = StockCache(store.stock, lambda: now[0])
    memory.read([CUPS])
    state = happen(store, CUPS, TEN, TEN, TEN)
    memory.read([CUPS])
    with store.transaction() as transaction:
        book = memory.locked_book(transaction, [CUPS], beside=())
        assert (book[CUPS], book.version(CUPS)) == (state, 3)
    memory.settle([CUPS])
    assert asked == [0]
    now[0] += 2 * FRESH_FOR
    memory.read([CUPS])
    assert asked == [0, 3]
