"""Measure how long a change to a live setting takes to reach every running worker. The target is one second.

Idle worker processes watch settings in PostgreSQL and, if etcd is installed, in a three-member etcd cluster. Timing
runs from just before the change is sent until the last worker logs that it has applied it, both on this machine's
clock.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from datetime import datetime
from pathlib import Path
from statistics import median
from uuid import uuid4

from benchmarks.flow import fresh_database
from benchmarks.machine import describe
from orderwright.application.ports.settings_store import SettingsStore
from orderwright.application.settings.startup_settings import load
from orderwright.entrypoints.bootstrap.coordination import settings_store
from tests.servers.etcd import EtcdCluster, find_etcd
from tests.waiting import await_that

TIMEOUT_S = 60.0
UNUSED_GATEWAY_URL = "http://127.0.0.1:9"  # never called, because no orders are submitted


class Worker:
    """A worker process and its log."""

    def __init__(self, directory: Path, number: int, environment: Mapping[str, str]) -> None:
        self._log = directory / f"worker-{number}.log"
        with self._log.open("wb") as log:
            self._process = subprocess.Popen(
                [sys.executable, "-m", "orderwright", "worker", "--gateway-url", UNUSED_GATEWAY_URL],
                env={**os.environ, "PYTHONPATH": str(Path.cwd()), **environment},
                cwd=directory,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def await_registered(self) -> None:
        await_that(lambda: "registered" in self._read_log(), self._read_log, within_s=TIMEOUT_S)

    def applied_at(self, version: int) -> float:
        """Wait until the worker applies a settings version, and return the Unix time at which it did."""
        await_that(lambda: version in self._applied(), self._read_log, within_s=TIMEOUT_S)
        return self._applied()[version]

    def stop(self) -> None:
        self._process.terminate()
        self._process.wait(TIMEOUT_S)

    def _applied(self) -> dict[int, float]:
        records = [json.loads(line) for line in self._read_log().splitlines() if '"settings in force"' in line]
        return {record["version"]: datetime.fromisoformat(record["timestamp"]).timestamp() for record in records}

    def _read_log(self) -> str:
        return self._log.read_text(encoding="utf-8")


def measure(environment: Mapping[str, str], *, workers: int, changes: int) -> list[float]:
    """Return, for each change, the seconds until the last worker applied it."""
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ow-bench-")))
        settings, _ = load({}, environment=environment)
        assert settings.database_url is not None
        store = settings_store(settings, settings.database_url.get_secret_value())
        stack.enter_context(closing(store))
        running = [Worker(directory, number, environment) for number in range(workers)]
        for worker in running:
            stack.callback(worker.stop)
        for worker in running:
            worker.await_registered()
        return [_change(store, running, version) for version in range(changes)]


def _change(store: SettingsStore, running: Sequence[Worker], version: int) -> float:
    began = time.time()
    values = {"batch": 100 + version}
    change = store.change(version, values, who="benchmark", why="measure propagation time", request=uuid4().hex)
    return max(worker.applied_at(change.version) for worker in running) - began


@contextmanager
def etcd() -> Iterator[Mapping[str, str] | None]:
    """Start a temporary etcd cluster. Yield None if etcd is not installed."""
    if find_etcd() is None:
        yield None
        return
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as directory:
        cluster = EtcdCluster(Path(directory))
        try:
            yield {"ORDERWRIGHT_COORDINATION_URL": cluster.start()}
        finally:
            cluster.stop()


def show(name: str, durations_s: Sequence[float]) -> None:
    milliseconds = [1000 * seconds for seconds in sorted(durations_s)]
    sys.stdout.write(f"{name:14}{len(milliseconds):>8}{median(milliseconds):>12.0f}{milliseconds[-1]:>9.0f}\n")
    sys.stdout.flush()


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.settings", description=__doc__)
    parser.add_argument("--changes", type=int, default=20)
    parser.add_argument("--workers", type=int, default=4)
    options = parser.parse_args()
    with fresh_database() as dsn, fresh_database() as other, etcd() as cluster:
        sys.stdout.write("".join(f"{line}\n" for line in describe(dsn)))
        sys.stdout.write(
            f"{'settings in':14}{'changes':>8}{'median ms':>12}{'max ms':>9}   {options.workers} workers\n"
        )
        show("PostgreSQL", measure({"DATABASE_URL": dsn}, workers=options.workers, changes=options.changes))
        if cluster is not None:
            environment = {"DATABASE_URL": other, **cluster}
            show("etcd", measure(environment, workers=options.workers, changes=options.changes))


if __name__ == "__main__":
    main()
