"""Compare submitting a Shopify CSV export with submitting the same orders as JSON Lines."""

import argparse
import csv
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from benchmarks.flow import fresh_database
from orderwright.imports import from_shopify_csv
from tests.application.imports.exports import sample_rows

# A small parent process, because a child's peak memory starts at the size of the process that forked it.
MEASURE = """
import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True)
usage = resource.getrusage(resource.RUSAGE_CHILDREN)
print(usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024)"""


def write_files(stem: Path, rows: int) -> int:
    """Write orders of one, two and five rows in both formats, and return their number."""
    groups = [[row for row in sample_rows() if row["Name"] == name] for name in ("#1043", "#1051", "#1044")]
    documents, orders = [from_shopify_csv(group).order for group in groups], rows * 3 // 8
    with (
        stem.with_suffix(".csv").open("w", encoding="utf-8", newline="") as table,
        stem.with_suffix(".jsonl").open("w", encoding="utf-8") as lines,
    ):
        writer = csv.writer(table)
        writer.writerow(groups[0][0])
        for number in range(orders):
            name, email = f"#{number}", f"customer{number % 1000}@example.com"
            writer.writerows((row | {"Name": name, "Email": email}).values() for row in groups[number % 3])
            changes = {"order_id": name, "shop_order_number": name, "email": email}
            print(json.dumps(documents[number % 3] | changes), file=lines)
    return orders


def measure(file: Path, orders: int) -> float:
    """Submit the file to a new database, print the figures and return the orders per second."""
    command = [sys.executable, "-c", MEASURE, sys.executable, "-m", "orderwright", "submit", str(file), "--json"]
    with fresh_database() as dsn:
        environment, started_at = {**os.environ, "DATABASE_URL": dsn}, time.monotonic()
        result = subprocess.run(command, env=environment, cwd=file.parent, check=False, capture_output=True, text=True)
        rate = orders / (time.monotonic() - started_at)
    assert result.returncode == 0, result.stderr
    report, usage = result.stdout.splitlines()
    assert json.loads(report)["accepted"] == orders, report
    cpu_s, peak_mb = map(float, usage.split())
    print(f"{file.name:11} {orders:9,} orders {rate:7,.0f} orders/s {cpu_s:7.1f} s CPU {peak_mb:5.0f} MB peak")
    return rate


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=1_000_000)
    rows = parser.parse_args().rows
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as name:
        directory = Path(name)
        measure(directory / "tenth.csv", write_files(directory / "tenth", rows // 10))
        orders = write_files(directory / "all", rows)
        ratio = measure(directory / "all.csv", orders) / measure(directory / "all.jsonl", orders)
    print(f"CSV runs at {ratio:.2f} times the rate of JSON Lines")


if __name__ == "__main__":
    main()
