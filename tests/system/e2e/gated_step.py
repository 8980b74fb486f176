"""A custom step that records each call in the table `calls`, and returns when a test opens that call."""

import os

import psycopg

from orderwright import CustomStep, StepResult

CREATE = "CREATE TABLE calls (number serial, order_id text, pid integer, is_open boolean DEFAULT false)"


def _run(order, _key):
    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as connection:
        connection.execute("LISTEN calls")
        insert = "INSERT INTO calls (order_id, pid) VALUES (%s, %s) RETURNING number"
        number = connection.execute(insert, [order.order_id, os.getpid()]).fetchone()
        while not connection.execute("SELECT FROM calls WHERE number = %s AND is_open", number).rowcount:
            list(connection.notifies(timeout=1, stop_after=1))
    return StepResult.done()


def _is_slow(order):
    return order.order_id != "QUICK"


step = CustomStep("erp", before="allocate", run=_run, when=_is_slow, concurrency=2)
