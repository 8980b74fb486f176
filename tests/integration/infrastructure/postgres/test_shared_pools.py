"""`database_connections` limits all runtimes, clients and sessions of a process together."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from threading import Barrier

import psycopg
import pytest

from orderwright import Client
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import Misconfigured, StoreUnavailable
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.infrastructure import postgres_connection_limit
from orderwright.infrastructure.postgres import shared_pools
from orderwright.infrastructure.postgres.database import connect
from tests.kit.program import order_line

LIMIT = 6


def limited_runtime(dsn, **settings):
    return Runtime(load({"database_url": dsn, "database_connections": LIMIT, **settings}, environment={})[0])


@pytest.fixture
def runtime(database):
    with limited_runtime(database) as runtime:
        yield runtime


def test_a_session_beyond_the_limit_opens_only_after_another_has_ended(runtime, monkeypatch):
    monkeypatch.setattr(postgres_connection_limit, "WAIT_S", 0.0)
    dsn = runtime.storage.dsn()
    with ExitStack() as stack:
        sessions = [stack.enter_context(connect(dsn, application="test")) for _ in range(LIMIT)]
        with pytest.raises(StoreUnavailable):
            connect(dsn, application="test")
        with pytest.raises(psycopg.OperationalError):
            sessions[0].execute("SELECT pg_terminate_backend(pg_backend_pid())")
        stack.enter_context(connect(dsn, application="test"))
        runtime.close()
        stack.enter_context(connect(dsn, application="test"))


def test_nested_queries_finish_although_their_threads_hold_the_whole_pool(runtime):
    store = runtime.storage.store()
    pool_is_empty = Barrier(shared_pools.MIN_POOL_SIZE, timeout=30)

    def backends(_):
        with store.transaction() as transaction:
            pool_is_empty.wait()
            [(inner,)] = store.pool.rows("SELECT pg_backend_pid()")
            return transaction.connection.info.backend_pid, inner

    with ThreadPoolExecutor() as threads:
        assert all(outer != inner for outer, inner in threads.map(backends, range(pool_is_empty.parties)))


def test_a_slow_customer_page_leaves_a_connection_for_orders(runtime, monkeypatch):
    monkeypatch.setattr(shared_pools, "WAIT_S", 0.0)
    page = runtime.with_own_pools()
    with page.storage.store().connection(), ThreadPoolExecutor() as threads:
        for reader in (page.storage.store(), runtime.queries.event_log):
            assert isinstance(threads.submit(reader.head).exception(), StoreUnavailable)
        threads.submit(runtime.storage.store().head).result()
        threads.submit(page.maintenance.ping, 30).result()


def test_the_process_notices_a_change_of_the_live_settings(runtime):
    store = runtime.live_settings.store()
    assert store.wait(0, 0.01) is None
    with ThreadPoolExecutor() as threads:
        waiting = threads.submit(store.wait, 0, 30)
        revision = store.change(0, {"batch": 7}, who="test", why="test", request="R-1")
        assert waiting.result() == revision


def test_the_clients_of_a_process_share_its_limit(hosted_database, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ORDERWRIGHT_DATABASE_CONNECTIONS", str(LIMIT))
    with hosted_database.connection_limit(LIMIT), ExitStack() as stack:
        first, *others = [stack.enter_context(Client.connect(hosted_database.dsn)) for _ in range(LIMIT + 2)]
        first.submit(order_line(0))
        first.close()
        for number, client in enumerate(others, start=1):
            client.submit(order_line(number))
            assert client.get_order(f"A-{number}").order_id == f"A-{number}"


@pytest.mark.parametrize(
    ("setting", "message"), [("keys_url", "at least 7"), ("outbox_url", "at least 7"), ("replica_url", "own address")]
)
def test_a_further_url_that_does_not_fit_is_refused(database, setting, message):
    with limited_runtime(database, **{setting: database}) as runtime, pytest.raises(Misconfigured, match=message):
        runtime.storage.store()
