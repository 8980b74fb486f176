"""Compare the throughput of this checkout with the first release, in alternating runs.

The first release is extracted from the Git history and runs with the current dependencies. Each release runs its own
benchmark code.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from statistics import median

from benchmarks.submission import order_lines
from tests.upgrade.releases import FIRST_RELEASE, unpack

ROOT = Path(__file__).parents[1]
# These scripts run in both releases, so the benchmark names that they import must not change.
FLOW = """
import json, sys
from benchmarks.flow import Case, measure
print(measure(Case(name="", **json.loads(sys.argv[1]))).flow_per_s)
"""
SUBMISSION = """
import os, subprocess, sys
import psycopg
from benchmarks.flow import fresh_database
with fresh_database() as dsn:
    command = [sys.executable, "-m", sys.argv[1], "submit", sys.argv[2]]
    subprocess.run(command, env={**os.environ, "DATABASE_URL": dsn}, check=True, capture_output=True)
    with psycopg.connect(dsn) as connection:
        span = "extract(epoch FROM max(recorded_at) - min(recorded_at))::float"
        print(connection.execute(f"SELECT count(*) / {span} FROM events WHERE type = 'OrderPlaced'").fetchone()[0])
"""
READ_MODELS = """
import sys
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from benchmarks.flow import fresh_database
from benchmarks.projectors import Case, fill, measure
with fresh_database() as template:
    events = fill(template, int(sys.argv[1]))
    server, name = make_conninfo(template, dbname="template1"), conninfo_to_dict(template)["dbname"]
    print(events / measure(server, name, Case(partitions=1, processes=1)))
"""


class Release:
    """A checkout to benchmark. `module` is its command-line entry point."""

    def __init__(self, directory: Path, module: str) -> None:
        self._directory = directory
        self.module = module

    def measure(self, code: str, *arguments: str) -> float:
        """Run the code in this checkout and return the last number it prints."""
        environment = {**os.environ, "PYTHONPATH": str(self._directory)}
        command = [sys.executable, "-c", code, *arguments]
        process = subprocess.run(
            command, cwd=self._directory, env=environment, stdout=subprocess.PIPE, check=True, text=True
        )
        return float(process.stdout.split()[-1])


@contextmanager
def first_release() -> Iterator[Release]:
    """Extract the first release into a temporary directory."""
    with tempfile.TemporaryDirectory(prefix="ow-first-") as directory:
        unpack(FIRST_RELEASE, Path(directory))
        yield Release(Path(directory), "workers")


def figures(release: Release, orders: int, file: Path, workers: int) -> Iterator[tuple[str, float]]:
    """Yield each benchmark's result. With in-process gateways, the first release only finishes with one worker."""
    cases: Mapping[str, Mapping[str, int]] = {
        "end to end, in-process gateways, orders/s": {"orders": orders, "workers": workers},
        "end to end, HTTP simulator at 0 ms, 2 workers, orders/s": {
            "orders": orders,
            "workers": 2,
            "latency_ms": 0,
            "threads": 64,
        },
        "end to end, HTTP simulator at 50 ms, 2 workers, orders/s": {
            "orders": orders,
            "workers": 2,
            "latency_ms": 50,
            "threads": 64,
        },
    }
    for name, case in cases.items():
        yield name, release.measure(FLOW, json.dumps(case))
    yield "`orderwright submit` of a file, orders/s", release.measure(SUBMISSION, release.module, str(file))
    yield "read models catching up, 1 projector, events/s", release.measure(READ_MODELS, str(20 * orders))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.first_release", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--orders", type=int, default=3000, help="base number of orders per end-to-end run")
    options = parser.parse_args()
    results: dict[str, list[tuple[float, float]]] = defaultdict(list)
    with first_release() as first, tempfile.TemporaryDirectory(prefix="ow-bench-") as directory:
        file = Path(directory, "orders.jsonl")
        file.write_text("".join(order_lines(5 * options.orders)), encoding="utf-8")
        for _ in range(options.rounds):
            before = figures(first, options.orders, file, workers=1)
            after = figures(Release(ROOT, "orderwright"), options.orders, file, workers=2)
            for (name, old), (_, new) in zip(before, after, strict=True):
                results[name].append((old, new))
                sys.stderr.write(f"{name}: {old:.0f} and {new:.0f}\n")
    for name, pairs in results.items():
        old, new, speedup = (median(column) for column in zip(*[(a, b, b / a) for a, b in pairs], strict=True))
        sys.stdout.write(f"{name:58}{old:>8,.0f}{new:>8,.0f}{speedup:>7.2f} times\n")


if __name__ == "__main__":
    main()
