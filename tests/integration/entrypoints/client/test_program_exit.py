"""A script's threads and exit handlers can submit orders after its main thread has ended, and it exits silently."""

import json
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock

import pytest

from orderwright import Misconfigured
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.processes import intake_consumer
from orderwright.entrypoints.client.pooled_calls import CallPool
from tests.kit.corpus import document
from tests.kit.fixtures.api import connect_arguments
from tests.kit.postgres.projections import execute

ORDERS = 6
PLACED = "SELECT count(*) FROM events WHERE type = 'OrderPlaced'"
PROGRAM = """
import asyncio, atexit, json, sys, threading

kind, arguments, orders = json.loads(sys.argv[1])

def call(method, *arguments, **options):
    result = method(*arguments, **options)
    return asyncio.run(result) if kind == "AsyncClient" else result

def connect():
    import orderwright
    return call(getattr(orderwright, kind).connect, **arguments)

def wait_for_shutdown():
    while not threading._SHUTTING_DOWN:
        threading.main_thread().join(0.01)

def submit(client, order):
    wait_for_shutdown()
    call(client.submit, order)

def submit_all(client=None):
    wait_for_shutdown()
    client = client or connect()
    for order in orders:
        submit(client, order)
    call(client.close)
"""
ENDINGS = {
    "pool": "from concurrent import futures; futures.ThreadPoolExecutor(2).map(submit, [connect()] * 99, orders)",
    "thread": "threading.Thread(target=submit_all, args=[connect()]).start()",
    "first import at exit": "atexit.register(submit_all)",
}
READER = """
import logging
logging.basicConfig(level=logging.WARNING)
client = connect()
call(client.list_orders)
"""


def run(kind, arguments, ending):
    orders = [document() | {"order_id": f"o{number}"} for number in range(ORDERS)]
    command = [sys.executable, "-c", PROGRAM + ENDINGS[ending], json.dumps([kind, arguments, orders])]
    result = subprocess.run(command, capture_output=True, text=True, check=True, timeout=100)
    assert "Traceback" not in result.stderr


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize(
    ("kind", "transport", "ending"),
    [
        *(("Client", "postgresql", ending) for ending in ENDINGS),
        ("AsyncClient", "postgresql", "thread"),
        ("AsyncClient", "http", "first import at exit"),
        ("OrderProducer", "postgresql", "first import at exit"),
    ],
)
def test_every_order_is_stored(database, kind, transport, ending):
    with connect_arguments(transport, database) as arguments:
        arguments.pop("by", None)
        run(kind, arguments, ending)
    assert execute(database, PLACED) == [(ORDERS,)]


def test_every_order_through_a_broker_is_stored(database, monkeypatch):
    monkeypatch.setenv("DATABASE_URL", database)
    with Runtime(load({"broker_url": "pgmq://"})[0]) as runtime, ThreadPoolExecutor() as pool:
        intake = intake_consumer(runtime)
        pool.submit(intake.run)
        try:
            run("OrderProducer", {"url": "pgmq://"}, "thread")
        finally:
            intake.stop()
    assert execute(database, PLACED) == [(ORDERS,)]


@pytest.mark.parametrize("kind", ["Client", "AsyncClient"])
def test_a_client_that_is_never_closed_exits_without_waiting_for_its_pool(database, kind):
    """Python 3.13 logs each thread that it could not join, and later versions print a traceback."""
    command = [sys.executable, "-c", PROGRAM + READER, json.dumps([kind, {"url": database}, []])]
    result = subprocess.run(command, capture_output=True, text=True, check=True, timeout=100)
    assert result.stderr == ""


def test_a_call_runs_once_if_no_thread_can_start(monkeypatch):
    function, may_continue = Mock(return_value="result"), threading.Event()
    pool = CallPool(2, name="test")
    pool.submit(lambda: may_continue.wait(60))
    monkeypatch.setattr(threading.Thread, "start", Mock(side_effect=RuntimeError("can't start new thread")))
    future = pool.submit(function)
    may_continue.set()
    pool.shutdown(wait=True)
    assert (future.result(0), function.call_count) == ("result", 1)


def test_late_calls_keep_the_limit_and_end_before_the_shutdown():
    pool, running, counts = CallPool(2, name="test"), set(), []
    pool._executor.shutdown()  # as Python does when the main thread ends
    pairs = threading.Barrier(2, timeout=60)

    def call():
        running.add(threading.current_thread())
        pairs.wait()
        counts.append(len(running))
        running.remove(threading.current_thread())

    for _ in range(20):
        pool.submit(call)
    pool.shutdown(wait=True)
    assert (len(counts), max(counts)) == (20, 2)
    with pytest.raises(Misconfigured, match="closed"):
        pool.submit(call)
