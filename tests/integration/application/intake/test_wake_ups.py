"""Every accepted order has a wake-up message by the time that its submitting process has ended."""

import json
import os
import subprocess
import sys

import psycopg

from orderwright.application.engine import wakeups
from tests.kit.corpus import document
from tests.kit.waiting import await_that
from tests.kit.web.api_server import api_server

ORDER_IDS = [f"o{number}" for number in range(40)]
SCRIPT = """
import json, os, sys
from orderwright import Client

client = Client.connect(sys.argv[1])
for order in json.load(sys.stdin):
    client.submit(order)
os._exit(0)  # as the child process of a task queue does: no cleanup runs
"""


def queued_messages(database):
    with psycopg.connect(database) as connection:
        return connection.execute("SELECT count(*) FROM pgmq.q_ow_risk").fetchone()[0]


def test_a_script_that_exits_without_cleanup_has_notified_the_workers(database, tmp_path):
    subprocess.run(
        [sys.executable, "-c", SCRIPT, database],
        input=json.dumps([document(order_id=order_id) for order_id in ORDER_IDS]),
        env={**os.environ, "ORDERWRIGHT_BROKER_URL": "pgmq://"},
        cwd=tmp_path,
        text=True,
        check=True,
    )
    assert queued_messages(database) == len(ORDER_IDS)


def test_the_api_sends_the_first_wake_up_at_once_and_a_pending_batch_at_shutdown(database, monkeypatch):
    monkeypatch.setattr(wakeups, "UNPACED_WAKE_UPS_PER_S", 0.001)
    monkeypatch.setattr(wakeups, "SEND_INTERVAL_S", 1000)
    with api_server(database, broker_url="pgmq://") as api:
        for order_id in ORDER_IDS:
            assert api.send("POST", "/orders", json=document(order_id=order_id)).status == 201
            await_that(lambda: queued_messages(database) == 1)
    assert queued_messages(database) == 2
