"""The bell: who sleeps hears of new events, and who cannot hear is never told to sleep."""

import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager

import psycopg
import pytest

from orderwright.application.ports.store import AppendRequest, Meta
from orderwright.domain.stock import StockReceived
from orderwright.infrastructure.postgres import append_notifier
from orderwright.infrastructure.postgres.append_notifier import AppendNotifier, PostgresAppendListener
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.waiting import await_that

SESSIONS = (
    "SELECT pid FROM pg_stat_activity WHERE application_name = 'orderwright bell' AND datname = current_database()"
)


@pytest.fixture
def store(database: str) -> Iterator[PostgresStore]:
    with closing(PostgresStore(database)) as store:
        yield store


@pytest.fixture(autouse=True)
def _soon_quiet(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(append_notifier, "AWAKE_S", 0.0)


@contextmanager
def listening(dsn: str) -> Iterator[tuple[PostgresAppendListener, threading.Event]]:
    heard = threading.Event()
    with closing(PostgresAppendListener(dsn)) as one:
        one.listen(heard.set)
        yield one, heard


def deliver(store: PostgresStore, sku: str) -> AppendRequest:
    stream = f"stock-berlin+{sku}"
    event = StockReceived(quantity=1, delivery="d1", at=store.now())
    return AppendRequest(lock=stream, expected={stream: 0}, events=[(stream, event)], meta=Meta(command_id=sku))


def test_whoever_sleeps_is_woken_by_an_append(database: str, store: PostgresStore) -> None:
    with listening(database) as (one, heard):
        await_that(one.is_quiet)
        assert not heard.is_set()
        store.append([deliver(store, "mug")])
        await_that(heard.is_set)


def test_whoever_sleeps_is_woken_by_a_transaction(database: str, store: PostgresStore) -> None:
    with listening(database) as (one, heard):
        await_that(one.is_quiet)
        with store.transaction() as transaction:
            transaction.append([deliver(store, "mug")])
        await_that(heard.is_set)


def test_however_much_is_appended_the_bell_rings_seldom(
    database: str, store: PostgresStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(append_notifier, "RING_EVERY_S", 3600.0)
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute("LISTEN orderwright_bell")
        for number in range(5):
            store.append([deliver(store, f"mug{number}")])
        connection.execute("NOTIFY orderwright_bell, 'end'")
        assert [word.payload for word in connection.notifies(timeout=30, stop_after=2)] == ["", "end"]


def test_who_sleeps_is_woken_when_he_cannot_hear_any_more(database: str) -> None:
    with listening(database) as (one, heard), psycopg.connect(database, autocommit=True) as connection:
        await_that(one.is_quiet)
        connection.execute(f"SELECT pg_terminate_backend(p.pid, 5000) FROM ({SESSIONS}) p")
        await_that(heard.is_set)
        await_that(one.is_quiet, "he hears again")


def test_behind_a_pooler_nobody_is_told_to_sleep(pooled: str) -> None:
    with listening(pooled) as (one, _):
        one._thread.join(30)
        assert not one._thread.is_alive()
        assert not one.is_quiet()


def test_a_bell_that_cannot_be_rung_fails_nothing_and_is_tried_at_the_next_append(database: str) -> None:
    ringer = AppendNotifier()
    with psycopg.connect(database, autocommit=True) as closed:
        pass
    ringer.ring(closed)
    with (
        psycopg.connect(database, autocommit=True) as connection,
        psycopg.connect(database, autocommit=True) as listener,
    ):
        listener.execute("LISTEN orderwright_bell")
        ringer.ring(connection)
        assert len(list(listener.notifies(timeout=30, stop_after=1))) == 1
