"""A program that submits through the database wakes the workers for every order. No relay runs in these tests."""

import base64
import json
import subprocess
import sys
from itertools import accumulate, islice

import psycopg
import pytest

from orderwright import Client, OrderProducer
from tests.kit.corpus import document

ORDERS = 12
PROGRAM = """
import json, multiprocessing, os, sys
from concurrent.futures import ThreadPoolExecutor
import orderwright
from orderwright.application.pipeline.engine import wakeups

wakeups.UNPACED_WAKE_UPS_PER_S = 0.1  # even a slow machine exceeds this rate
wakeups.SEND_INTERVAL_S = 1.0
kind, url, orders = json.loads(sys.argv[1])
client = getattr(orderwright, kind).connect(url)

def submit(orders):
    for order in orders:
        client.submit(order)
"""
GEVENT = "from gevent import monkey; monkey.patch_all()"
THREADS = "list(ThreadPoolExecutor(3).map(client.submit, orders))"
FORK = """
submit(orders[:4])
child = multiprocessing.get_context("fork").Process(target=submit, args=[orders[4:8]])
child.start()
submit(orders[8:])
child.join()
"""


@pytest.fixture(autouse=True)
def _settings(monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_BROKER_URL", "pgmq://")


def wake_ups(database):
    """Return the order IDs of each queued message."""
    with psycopg.connect(database) as connection:
        rows = connection.execute("SELECT message->>'body' FROM pgmq.q_ow_risk").fetchall()
    return [json.loads(base64.b64decode(body))["orders"] for (body,) in rows]


@pytest.mark.parametrize("kind", [Client, OrderProducer])
def test_a_lone_order_wakes_a_worker_before_submit_returns(database, kind):
    with kind.connect(database) as client:
        client.submit(document() | {"order_id": "lone"})
        assert wake_ups(database) == [["lone"]]


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize(
    ("kind", "start", "end"),
    [
        pytest.param("Client", "", "submit(orders); client.close(); os._exit(0)", id="close"),
        pytest.param("Client", "", "submit(orders)", id="exit-without-close"),
        pytest.param("OrderProducer", "", THREADS, id="threads"),
        pytest.param("OrderProducer", "", FORK, id="fork"),
        pytest.param("Client", GEVENT, THREADS, id="gevent"),
        pytest.param("OrderProducer", GEVENT, FORK, id="gevent-fork"),
    ],
)
def test_a_busy_script_batches_its_wake_ups_and_sends_all_before_it_exits(database, kind, start, end):
    orders = [document() | {"order_id": f"o{number}"} for number in range(ORDERS)]
    command = [sys.executable, "-c", start + PROGRAM + end, json.dumps([kind, database, orders])]
    subprocess.run(command, check=True, timeout=100)
    messages = wake_ups(database)
    assert sorted(order_id for message in messages for order_id in message) == sorted(o["order_id"] for o in orders)
    assert len(messages) < ORDERS


def test_a_process_pool_that_kills_its_children_loses_no_wake_up(database):
    orders = [document() | {"order_id": f"o{number}"} for number in range(ORDERS)]
    end = "with multiprocessing.get_context('fork').Pool(1) as pool: pool.apply(submit, [orders])"
    subprocess.run(
        [sys.executable, "-c", PROGRAM + end, json.dumps(["Client", database, orders])], check=True, timeout=100
    )
    assert sum(map(len, wake_ups(database))) == ORDERS


def test_connecting_and_submitting_one_order_takes_few_round_trips(hosted_database):
    with Client.connect(hosted_database.direct_dsn) as client:
        client.submit(document() | {"order_id": "creates-the-queues"})
    proxy = hosted_database.proxy
    with psycopg.connect(hosted_database.dsn):
        per_login = proxy.round_trips  # depends on the server's authentication and TLS
        with Client.connect(hosted_database.dsn) as client:
            client.submit(document())
            assert proxy.round_trips - per_login * proxy.accepted <= 40


def test_a_polling_wait_sees_a_quick_payment_and_polls_rarely_afterwards(database):
    with Client.connect(database) as client:
        pauses = islice(client._poll_order("missing", "placed", 600, watch=False), 70)
        polled_at = [0, *accumulate(pause.seconds for pause in pauses)]
    assert polled_at[2] < 0.1
    assert len([at for at in polled_at if at < 1.0]) == 7
    assert len([at for at in polled_at if 20 <= at < 30]) == 10
