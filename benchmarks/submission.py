"""Benchmark `orderwright submit` with a file of orders.

For files over 1 MB, `submit` adds one process per CPU, up to four. Its memory use is constant (110 MB with two).
"""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import psycopg

from benchmarks.flow import fresh_database

SHIP_TO = {"name": "Ada Example", "street": "Main Street 1", "city": "Berlin", "postal_code": "10115", "country": "DE"}
RATE = """
    SELECT count(*), count(*) / extract(epoch FROM max(recorded_at) - min(recorded_at))::float
    FROM events WHERE type = 'OrderPlaced'"""


def submitted_per_s(orders: int) -> float:
    """Return orders per second from the first stored order to the last, which excludes startup time."""
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as directory, fresh_database() as dsn:
        file = Path(directory) / "orders.jsonl"
        file.write_text("".join(order_lines(orders)), encoding="utf-8")
        command = [sys.executable, "-m", "orderwright", "submit", str(file)]
        subprocess.run(command, env={**os.environ, "DATABASE_URL": dsn}, check=True, capture_output=True)
        with psycopg.connect(dsn) as connection:
            row = connection.execute(RATE).fetchone()
    assert row is not None
    assert row[0] == orders, f"{row[0]} of {orders} orders are stored"
    return float(row[1])


def order_lines(orders: int) -> Iterator[str]:
    for number in range(orders):
        line = {"sku": f"SKU{number % 50}", "quantity": 2, "amount": 4990}
        order = {"order_id": f"B{number:07d}", "customer_id": f"C{number % 1000}", "currency": "EUR", "lines": [line]}
        rest = {"shipping": 490, "total": 5480, "ship_to": SHIP_TO, "payment": {"token": "tok_ok"}}
        yield json.dumps(order | rest) + "\n"
