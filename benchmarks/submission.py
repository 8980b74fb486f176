"""Benchmark `orderwright submit` with a file of orders.

For files over 1 MB, `submit` adds one process per CPU, up to four. Its memory use is constant (110 MB with two).
As a program, this module compares the rate with that of another commit, in interleaved rounds.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from random import Random
from statistics import median

import psycopg

from benchmarks.resource_usage import CpuMeter, postmaster_of
from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.kit.keys import MASTER_KEY_ENV

GIVEN_NAMES = 2_000
SURNAMES = 50_000
SHIP_TO = {"name": "Ada Example", "street": "Main Street 1", "city": "Berlin", "postal_code": "10115", "country": "DE"}
RATE = """
    SELECT count(*), count(*) / extract(epoch FROM max(recorded_at) - min(recorded_at))::float
    FROM events WHERE type = 'OrderPlaced'"""


def submitted_per_s(orders: int) -> float:
    """Return orders per second from the first stored order to the last, which excludes startup time."""
    return measure(list(order_lines(orders)))[0]


def measure(lines: Sequence[str], checkout: Path | None = None) -> tuple[float, float]:
    """Submit orders with this code or that of a checkout. Return the rate, and the CPU seconds including PostgreSQL."""
    with (
        tempfile.TemporaryDirectory(prefix="ow-bench-") as directory,
        EmbeddedPostgres(Path(directory, "db")) as server,
    ):
        file = Path(directory) / "orders.jsonl"
        file.write_text("".join(lines), encoding="utf-8")
        environment = {**os.environ, **MASTER_KEY_ENV, "DATABASE_URL": server.dsn, **code_of(checkout)}
        run = partial(subprocess.run, env=environment, check=True, capture_output=True)
        run([sys.executable, "-m", "orderwright", "migrate", "up"])
        meter = CpuMeter({"postgres": [postmaster_of(server.dsn)]})
        before = os.times()
        run([sys.executable, "-m", "orderwright", "submit", str(file)])
        after = os.times()
        submit_s = after.children_user + after.children_system - before.children_user - before.children_system
        with psycopg.connect(server.dsn) as connection:
            [(stored, rate)] = connection.execute(RATE)
        assert stored == len(lines), f"{stored} of {len(lines)} orders are stored"
        return float(rate), submit_s + meter.used()["postgres"]


def code_of(checkout: Path | None) -> dict[str, str]:
    """Return the environment variables with which a process runs the code of another checkout."""
    return {"PYTHONPATH": str(checkout.resolve(strict=True) / "src")} if checkout else {}


def customer_name(random: Random) -> str:
    """Return a name whose words follow Zipf's law. `Family1` is the surname of 6% of the customers."""
    return f"Given{int(GIVEN_NAMES ** random.random())} Family{int(SURNAMES ** random.random())}"


def order_lines(orders: int) -> Iterator[str]:
    for number in range(orders):
        line = {"sku": f"SKU{number % 50}", "quantity": 2, "amount": 4990}
        order = {"order_id": f"B{number:07d}", "customer_id": f"C{number % 1000}", "currency": "EUR", "lines": [line]}
        rest = {"shipping": 490, "total": 5480, "ship_to": SHIP_TO, "payment": {"token": "tok_ok"}}
        yield json.dumps(order | rest) + "\n"


def guest_lines(orders: int) -> Iterator[str]:
    """Yield orders that each need a new key, with entries for an email address and a name."""
    random = Random(1)
    for number, line in enumerate(order_lines(orders)):
        ship_to = SHIP_TO | {"name": customer_name(random)}
        guest = {"customer_id": None, "email": f"guest{number}@example.com", "ship_to": ship_to}
        yield json.dumps(json.loads(line) | guest) + "\n"


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.submission", description=__doc__)
    parser.add_argument("--baseline", type=Path, required=True, help="checkout of the commit to compare with")
    parser.add_argument("--orders", type=int, default=20_000)
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    out = sys.stdout.write
    out(
        f"{'median of the rounds':24}{'orders/s':>10}{'baseline':>10}{'ratio':>8}{'orders per CPU second, ratio':>32}\n"
    )
    for name, generate in {"returning customers": order_lines, "guests": guest_lines}.items():
        lines = list(generate(options.orders))
        rounds = []
        for number in range(options.rounds):
            turns = [None, options.baseline] if number % 2 else [options.baseline, None]
            results = {checkout: measure(lines, checkout) for checkout in turns}
            rate, cpu_s = results[None]
            baseline_rate, baseline_cpu_s = results[options.baseline]
            rounds.append((rate, baseline_rate, rate / baseline_rate, baseline_cpu_s / cpu_s))
        rate, baseline_rate, ratio, cpu_ratio = map(median, zip(*rounds, strict=True))
        each = " ".join(f"{figures[-1]:.2f}" for figures in rounds)
        out(f"{name:24}{rate:>10.0f}{baseline_rate:>10.0f}{ratio:>8.2f}{cpu_ratio:>32.2f}  ({each})\n")


if __name__ == "__main__":
    main()
