"""Every accepted order starts without the relay, however its submitting process ends."""

import json
import subprocess
import sys

import psycopg

from orderwright.application.pipeline.engine import wakeups
from tests.kit.corpus import document
from tests.kit.program import Program
from tests.kit.waiting import await_that
from tests.kit.web.api_server import api_server

ORDER_IDS = [f"o{number}" for number in range(40)]
SCRIPT = """
import json, os, sys
from orderwright import Client
from orderwright.application.pipeline.engine import wakeups

wakeups.UNPACED_WAKE_UPS_PER_S = 0.1  # even a slow machine exceeds this rate
client = Client.connect(sys.argv[1])
for order in json.load(sys.stdin):
    client.submit(order)
os._exit(0)  # as the child process of a task queue does: no cleanup runs
"""


def queued_messages(database):
    with psycopg.connect(database) as connection:
        return connection.execute("SELECT count(*) FROM pgmq.q_ow_risk").fetchone()[0]


def test_a_worker_starts_all_orders_of_a_script_that_exits_without_cleanup(database, simulator, tmp_path):
    program = Program(tmp_path, {"DATABASE_URL": database, "ORDERWRIGHT_GATEWAY_URL": simulator.url})

    def started_orders():
        with psycopg.connect(database) as connection:
            query = "SELECT count(*) FROM events WHERE stream LIKE 'order-%' AND version = 2"
            return connection.execute(query).fetchone()[0]

    with program.running("worker", ORDERWRIGHT_BROKER_URL="pgmq://"):
        subprocess.run(
            [sys.executable, "-c", SCRIPT, database],
            input=json.dumps([document(order_id=order_id) for order_id in ORDER_IDS]),
            env={**program.environment, "ORDERWRIGHT_BROKER_URL": "pgmq://"},
            cwd=program.folder,
            text=True,
            check=True,
        )
        await_that(lambda: started_orders() == len(ORDER_IDS), within_s=60)


def test_the_api_sends_the_first_wake_up_at_once_and_a_pending_batch_at_shutdown(database, monkeypatch):
    monkeypatch.setattr(wakeups, "UNPACED_WAKE_UPS_PER_S", 0.001)
    monkeypatch.setattr(wakeups, "SEND_INTERVAL_S", 1000)
    with api_server(database, broker_url="pgmq://") as api:
        for order_id in ORDER_IDS:
            assert api.send("POST", "/orders", json=document(order_id=order_id)).status == 201
            await_that(lambda: queued_messages(database) == 1)
    assert queued_messages(database) == 2
