"""Tests for LISTEN/NOTIFY notifications of appended events."""

import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager

import psycopg
import pytest

from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.domain.stock import StockReceived
from orderwright.infrastructure.postgres import append_notifier
from orderwright.infrastructure.postgres.append_notifier import AppendNotifier, PostgresAppendListener
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.waiting import await_that

SESSIONS = (
    "SELECT pid FROM pg_stat_activity WHERE application_name = 'orderwright bell' AND datname = current_database()"
)


@pytest.fixture
def store(database: str) -> Iterator[PostgresStore]:
    with closing(PostgresStore(database)) as store:
        yield store


@pytest.fixture(autouse=True)
def _no_awake_period(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(append_notifier, "AWAKE_S", 0.0)


@contextmanager
def listening(dsn: str) -> Iterator[tuple[PostgresAppendListener, threading.Event]]:
    notified = threading.Event()
    with closing(PostgresAppendListener(dsn)) as listener:
        listener.listen(notified.set)
        yield listener, notified


def deliver(store: PostgresStore, sku: str) -> AppendRequest:
    stream = f"stock-berlin+{sku}"
    event = StockReceived(quantity=1, delivery="d1", at=store.now())
    return AppendRequest(lock=stream, expected={stream: 0}, events=[(stream, event)], meta=Meta(command_id=sku))


def test_append_wakes_the_listener(database: str, store: PostgresStore) -> None:
    with listening(database) as (listener, notified):
        await_that(listener.can_sleep)
        assert not notified.is_set()
        store.append([deliver(store, "mug")])
        await_that(notified.is_set)


def test_the_roles_of_a_process_share_one_connection(database: str, store: PostgresStore) -> None:
    with listening(database) as (listener, first), psycopg.connect(database) as connection:
        second = threading.Event()
        listener.listen(second.set)
        await_that(listener.can_sleep)
        store.append([deliver(store, "mug")])
        await_that(lambda: first.is_set() and second.is_set())
        assert connection.execute(SESSIONS).rowcount == 1


def test_committed_transaction_wakes_the_listener(database: str, store: PostgresStore) -> None:
    with listening(database) as (listener, notified):
        await_that(listener.can_sleep)
        with store.transaction() as transaction:
            transaction.append([deliver(store, "mug")])
        await_that(notified.is_set)


def test_notifications_are_rate_limited(database: str, store: PostgresStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(append_notifier, "NOTIFY_INTERVAL_S", 3600.0)
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute("LISTEN orderwright_bell")
        for number in range(5):
            store.append([deliver(store, f"mug{number}")])
        connection.execute("NOTIFY orderwright_bell, 'end'")
        assert [notification.payload for notification in connection.notifies(timeout=30, stop_after=2)] == ["", "end"]


def test_listener_wakes_the_caller_and_reconnects_after_a_disconnect(database: str) -> None:
    with listening(database) as (listener, notified), psycopg.connect(database, autocommit=True) as connection:
        await_that(listener.can_sleep)
        connection.execute(f"SELECT pg_terminate_backend(p.pid, 5000) FROM ({SESSIONS}) p")
        await_that(notified.is_set)
        await_that(listener.can_sleep, "the listener reconnects")


def test_listener_never_allows_sleep_behind_a_pooler(pooled: str) -> None:
    with listening(pooled) as (listener, _):
        listener._listener._thread.join(30)
        assert not listener._listener._thread.is_alive()
        assert not listener.can_sleep()


def test_failed_notification_is_ignored_and_retried_on_the_next_append(database: str) -> None:
    notifier = AppendNotifier()
    with psycopg.connect(database, autocommit=True) as closed:
        pass
    notifier.notify(closed)
    with (
        psycopg.connect(database, autocommit=True) as connection,
        psycopg.connect(database, autocommit=True) as listener,
    ):
        listener.execute("LISTEN orderwright_bell")
        notifier.notify(connection)
        assert len(list(listener.notifies(timeout=30, stop_after=1))) == 1
