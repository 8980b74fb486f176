"""A waiting client is told of its order's change, through both transports, and takes nothing from submissions."""

import asyncio
import json
import socket
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from http.client import HTTPResponse
from unittest.mock import Mock

import psycopg
import pytest

from orderwright import AsyncClient, Client, Misconfigured
from orderwright.application.back_office.api.scopes import Scope
from orderwright.commands import HoldOrder
from orderwright.entrypoints.client import client as client_module
from orderwright.entrypoints.client import http_transport
from orderwright.entrypoints.web import server
from orderwright.entrypoints.web.api import prefer_wait
from orderwright.infrastructure.postgres import order_watcher
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.order_watcher import OrderWatcher, notify_waiters
from tests.kit.corpus import document
from tests.kit.event_histories import generate_history, store_events
from tests.kit.postgres.projections import execute
from tests.kit.waiting import await_that
from tests.kit.web.api_server import api_server

LISTENERS = (
    "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'orderwright waiters'"
)


@pytest.fixture
def waiting(monkeypatch):
    """Return a function that counts the waits in progress. No wait ends because of its time limit."""
    monkeypatch.setattr(client_module, "MAX_WATCH_S", 3600)
    monkeypatch.setattr(prefer_wait, "MAX_WAIT_S", 3600)
    watch, changes = OrderWatcher.watch, []

    def record(*arguments, **options):
        changes.append(change := watch(*arguments, **options))
        return change

    monkeypatch.setattr(OrderWatcher, "watch", record)
    return lambda: sum(not change.done() for change in changes)


@pytest.fixture
def pool(database):
    with closing(Database(database)) as pool:
        yield pool


def send_wait(api, order_id, prefer, token=None):
    connection = socket.create_connection(("127.0.0.1", int(api.url.rpartition(":")[2])), timeout=60)
    head = f"Host: shop\r\nAuthorization: Bearer {token or api.token}\r\nPrefer: {prefer}"
    connection.sendall(f"GET /api/v1/orders/{order_id} HTTP/1.1\r\n{head}\r\n\r\n".encode())
    return connection


def read_response(connection):
    with connection, HTTPResponse(connection) as response:
        response.begin()
        return response.status, json.load(response)


@pytest.mark.parametrize("is_async", [False, True])
def test_the_order_is_read_once_per_change_even_without_a_notification(client, waiting, is_async):
    order_id = "#2026/7 ä"
    is_held = Mock(side_effect=lambda order: order.status == "held")

    def wait():
        if is_async:
            return asyncio.run(AsyncClient(client).wait_for(order_id, is_held))
        return client.wait_for(order_id, is_held)

    with ThreadPoolExecutor() as threads:
        result = threads.submit(wait)
        await_that(waiting)
        client.submit(document(order_id=order_id))
        await_that(lambda: is_held.called and waiting())
        client.execute(HoldOrder(order_id))
        assert result.result().status == "held"
    assert is_held.call_count == 2


def test_a_wait_ends_at_its_timeout_and_when_the_client_closes(client, waiting):
    client.submit(document(order_id="1"))
    with ThreadPoolExecutor() as threads:
        with client:
            result = threads.submit(client.wait_for, "1", timeout=120)
            await_that(waiting, within_s=30)
            with pytest.raises(TimeoutError):
                client.wait_for("1", timeout=0.05)
        assert isinstance(result.exception(timeout=30), Misconfigured)


def test_an_abandoned_wait_leaves_no_waiter(database, waiting):
    with Client.connect(database) as client:
        steps = client._poll_order("missing", "placed", 60)
        assert not next(steps).until.done()
        del steps  # as when a task is cancelled during that step
        assert waiting() == 0


@pytest.mark.parametrize("limit", [(server, "MAX_WAITING"), (http_transport, "MAX_WATCHES")])
def test_past_a_limit_the_client_polls_at_its_intervals(database, monkeypatch, limit):
    monkeypatch.setattr(*limit, 0)
    with api_server(database) as api, Client.connect(api.url, token=api.token) as client:
        client.submit(document(order_id="1"))
        is_met = Mock(return_value=False)
        with pytest.raises(TimeoutError):
            client.wait_for("1", is_met, timeout=0.5)
        assert is_met.call_count <= 8
        assert client.wait_for("1", Mock(side_effect=[False, False, False, True])).order_id == "1"


def test_the_clients_of_a_process_leave_most_open_files_to_the_application(database, waiting, monkeypatch):
    await_that(lambda: "orderwright-watch" not in {thread.name for thread in threading.enumerate()}, within_s=30)
    monkeypatch.setattr(http_transport.resource, "getrlimit", lambda _kind: (64, 64))
    with api_server(database) as api, ExitStack() as stack:
        clients = [stack.enter_context(Client.connect(api.url, token=api.token)) for _ in range(10)]
        changes = [client._transport().watch("missing", after=0, seconds=3600) for client in clients]
        assert [change.done() for change in changes] == [False] * 4 + [True] * 6
        await_that(lambda: waiting() == 4, within_s=30)


def test_under_gevent_a_forked_child_does_not_take_its_parents_response(database, waiting):
    program = """
from gevent import monkey; monkey.patch_all()
import gevent, gevent.os, os, sys
from orderwright import Client
change = Client.connect(sys.argv[1], token=sys.argv[2])._transport().watch("1", after=0, seconds=3600)
gevent.os.tp_read(0, 1)
if os.fork():
    os.write(1, b"forked\\n")
    monkey.get_original("os", "read")(0, 1)  # blocks the whole parent, so that only the child could read
    print(change.result(20).order_id)
else:
    gevent.wait([gevent.spawn(change.result)], timeout=60)
    os.write(1, b"the child has stopped waiting\\n")
    os._exit(0)
"""
    with api_server(database) as api:
        command = [sys.executable, "-c", program, api.url, api.token]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process:
            await_that(waiting, within_s=60)
            process.stdin.write(b".")
            lines = {process.stdout.readline()}
            assert api.send("POST", "/orders", json=document(order_id="1")).status == 201
            lines.add(process.stdout.readline())
            assert lines == {b"forked\n", b"the child has stopped waiting\n"}
            assert process.communicate(b".", timeout=60)[0] == b"1\n"


def test_waiting_requests_take_neither_threads_nor_connections_from_submissions(database, waiting, monkeypatch):
    monkeypatch.setattr(server, "MAX_CONNECTIONS", 10)
    monkeypatch.setattr(server, "MAX_QUEUED", 5)
    with api_server(database) as api, Client.connect(api.url, token=api.token) as client, ExitStack() as stack:
        client.submit(document(order_id="1"))
        prefer = f"respond-async, wait=3600; after={client.get_order('1').position}"
        connections = []
        for count in range(1, 61):
            connections.append(stack.enter_context(send_wait(api, "1", prefer)))
            await_that(lambda: waiting() == count)  # noqa: B023 - called at once
        client.submit(document(order_id="2"))
        assert waiting() == 60
        client.execute(HoldOrder("1"))
        assert {(code, order["status"]) for code, order in map(read_response, connections)} == {(200, "held")}


def test_any_http_client_gets_the_order_after_its_wait_or_at_a_shutdown(database, waiting):
    with api_server(database) as api:
        assert api.send("POST", "/orders", json=document(order_id="1")).status == 201
        position = api.send("GET", "/orders/1", headers={"Prefer": "wait=3600"}).json()["position"]
        assert (
            api.send("GET", "/orders/1", headers={"Prefer": f"wait=1;after={position}"}).json()["position"] == position
        )
        assert api.send("GET", "/orders/2", headers={"Prefer": "wait=1"}).status == 404
        for ignored in ("wait", "wait=0", "wait=-1", "wait=soon", "wait=3600; after=x", "wait=" + "9" * 5000):
            assert api.send("GET", "/orders/2", headers={"Prefer": ignored}).status == 404
        assert read_response(send_wait(api, "2", "wait=3600", "ow_wrong"))[0] == 401
        may_not_read = api.tokens.create("checkout", [Scope.SUBMIT], actor="test")
        assert read_response(send_wait(api, "2", "wait=3600", may_not_read))[0] == 403
        connection = send_wait(api, "1", f"wait=3600; after={position}")
        await_that(waiting)
    assert read_response(connection)[0] == 200


def test_a_notification_wakes_only_its_order_and_the_listener_reconnects(database, pool, monkeypatch):
    monkeypatch.setattr(OrderWatcher, "_poll", Mock())
    with closing(OrderWatcher(pool, listen_dsn=database)) as watcher:
        other = watcher.watch("A-2", after=0)
        for _ in range(2):
            change = watcher.watch("A-1", after=0)
            await_that(lambda: notify_waiters(pool, ["A-1", "A-3"]) or change.done(), within_s=30)  # noqa: B023
            execute(database, f"SELECT pg_terminate_backend(pid, 10000) FROM ({LISTENERS}) AS listeners")
        assert not other.done()
    assert other.done()


def test_an_idle_watcher_closes_its_connection_and_starts_again(database, pool, monkeypatch):
    monkeypatch.setattr(order_watcher, "IDLE_S", 0.01)
    with closing(OrderWatcher(pool, listen_dsn=database)) as watcher:
        for _ in range(2):
            change = watcher.watch("A-1", after=0)
            await_that(lambda: execute(database, LISTENERS), within_s=30)
            change.cancel()
            await_that(lambda: not execute(database, LISTENERS), within_s=30)


def test_the_watcher_knows_the_position_of_every_order(database, pool):
    store_events(database, generate_history(5, 600).appended)
    latest = """SELECT id, (SELECT max(position) FROM events_of_orders(ARRAY[id]))
        FROM (SELECT substr(stream, 7) FROM events WHERE type = 'OrderPlaced') AS orders (id)"""
    positions = dict(execute(database, latest))
    with closing(OrderWatcher(pool, listen_dsn=None)) as watcher:
        current = [watcher.watch(order_id, after=position) for order_id, position in positions.items()]
        for order_id, position in positions.items():
            watcher.watch(order_id, after=position - 1).result(30)
        assert len(current) > 20
        assert not any(change.done() for change in current)


def test_a_poll_does_not_scan_a_log_without_statistics(database):
    store_events(database, generate_history(5, 600).appended)
    scans = "SELECT seq_scan FROM pg_stat_xact_user_tables WHERE relname = 'events'"
    with psycopg.connect(database) as connection:
        connection.execute(order_watcher._SQL["positions"], {"orders": ["order.1", "order.2"]})
        assert connection.execute(scans).fetchall() == [(0,)]


def test_a_client_behind_pgbouncer_sees_the_change(pooled, waiting):
    with Client.connect(pooled) as client, ThreadPoolExecutor() as threads:
        result = threads.submit(client.wait_for, "1", "placed")
        await_that(waiting)
        client.submit(document(order_id="1"))
        assert result.result().order_id == "1"


def test_a_client_with_the_fewest_connections_opens_no_listener(database, waiting, monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_DATABASE_CONNECTIONS", "6")
    with Client.connect(database) as client, ThreadPoolExecutor(20) as threads:
        results = [threads.submit(client.wait_for, "1", "placed") for _ in range(20)]
        await_that(lambda: waiting() == 20, within_s=30)
        assert not execute(database, LISTENERS)
        client.submit(document(order_id="1"))
        assert {result.result().order_id for result in results} == {"1"}
