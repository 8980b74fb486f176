"""Harness for one mutation scenario: the product's processes, the simulator, the observer and their output."""

import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen
from uuid import uuid4

import psycopg

from tests.faults.mutants.processes import Process
from tests.kit.checker.api import collect_evidence
from tests.kit.checker.evidence import Evidence
from tests.kit.checker.provider_ledgers import with_easypost_labels
from tests.kit.faults.clocks import SKEW_ENV
from tests.kit.fork_server import ForkServer, without_settings
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.orders import BOSTON, order_document
from tests.kit.paths import ROOT
from tests.kit.servers.easypost import FakeEasyPost
from tests.kit.servers.postgres import ACCEPT_DATA_LOSS_ENV
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import comes_true

SETTINGS = {
    "ORDERWRIGHT_WAREHOUSES": "EAST",
    "ORDERWRIGHT_BACKOFF_S": "0.1",
    "ORDERWRIGHT_BACKOFF_CAP_S": "1",
    "ORDERWRIGHT_CALL_DEADLINE_S": "8",
    "ORDERWRIGHT_CALL_THREADS": "4",
    "ORDERWRIGHT_LOG_FORMAT": "json",
    "ORDERWRIGHT_TEST_MODE": "1",
}
IDLE_AND_PROGRESS = """
    SELECT NOT EXISTS (SELECT FROM step_runs
            WHERE state = 'running' OR (state = 'ready' AND due_at < clock_timestamp() + interval '2 s'))
        AND (SELECT coalesce(min(position), 0) FROM checkpoints) >= (SELECT coalesce(max(position), 0) FROM events),
        jsonb_build_array((SELECT max(position) FROM events), (SELECT sum(position) FROM checkpoints),
            (SELECT sum(attempts) + count(*) + count(epoch) FROM step_runs), (SELECT count(*) FROM dead_letters))
"""
TIMEOUT_FACTOR = 5
MAX_IDLE_S = 3.0
Order = dict[str, Any]


class Harness:
    """A running installation of the product. Close it after collecting the evidence."""

    def __init__(self, directory: Path, code: Path, dsn: str, broker_url: str = "pgmq://") -> None:
        self.directory = directory
        self.dsn = dsn
        self.settings = {
            **SETTINGS,
            **ACCEPT_DATA_LOSS_ENV,
            **MASTER_KEY_ENV,
            "DATABASE_URL": dsn,
            "ORDERWRIGHT_BROKER_URL": broker_url,
            "ORDERWRIGHT_CONFIG": str(directory / "orderwright.toml"),
            "ORDERWRIGHT_DATA_DIR": str(directory / "data"),
        }
        (directory / "orderwright.toml").touch()
        (directory / "outside").mkdir()
        self.history = directory / "history.jsonl"
        self.history.touch()
        self._history_lock = threading.Lock()
        self._connection_lock = threading.Lock()
        self._connection: psycopg.Connection[tuple[Any, ...]] | None = None
        self.fork_server = ForkServer(directory / "fork_server.txt", code)
        self.roles: list[Process] = []
        self.simulator: Simulator | None = None
        self._observer: subprocess.Popen[bytes] | None = None
        self._submitted = 0
        self.easypost: FakeEasyPost | None = None

    # Processes

    def open(
        self, *roles: str, settings: dict[str, str] | None = None, warehouse: bool = False, **behavior: Any
    ) -> None:
        """Start the simulator, the observer and the given roles.

        Names in `settings` omit the ORDERWRIGHT_ prefix. With `warehouse`, a warehouse service ships the parcels.
        """
        self.settings |= {f"ORDERWRIGHT_{name.upper()}": value for name, value in (settings or {}).items()}
        self.simulator = Simulator(self.directory / "outside", **behavior)
        self.settings["ORDERWRIGHT_GATEWAY_URL"] = self.simulator.url
        if warehouse:
            self.settings["ORDERWRIGHT_WAREHOUSE_SERVICE"] = self.simulator.url
        if not self._has_schema():
            self.check_command("migrate", "up")
        watch = [
            sys.executable,
            "-m",
            "tests.kit.checker.observer",
            "--dsn",
            self.dsn,
            "--out",
            str(self.directory / "watch.jsonl"),
        ]
        self._observer = subprocess.Popen([*watch, "--every", "0.05"], cwd=ROOT)
        for role in roles:
            self.start(role)

    def start_easypost(self) -> FakeEasyPost:
        self.easypost = FakeEasyPost()
        return self.easypost

    def start(
        self, role: str, *args: str, name: str = "", points: str = "", skew_s: float = 0.0, **settings: str
    ) -> Process:
        """Start a role with optional extra settings, fail points and clock skew."""
        overrides = {f"ORDERWRIGHT_{key.upper()}": value for key, value in settings.items()}
        if points:
            overrides["ORDERWRIGHT_FAILPOINTS"] = points
            overrides["ORDERWRIGHT_FAILPOINTS_LOG"] = str(self.directory / f"{name or role}.points")
        if skew_s:
            overrides[SKEW_ENV] = str(skew_s)
        process = self._fork([role, *args], name or f"{role}-{len(self.roles)}", overrides)
        self.roles.append(process)
        return process

    def _fork(self, args: list[str], name: str, overrides: dict[str, str]) -> Process:
        environment = without_settings(os.environ) | self.settings | overrides
        log = self.directory / f"{name}.log"
        return Process(self.fork_server.start(args, environment=environment, folder=self.directory, log=log))

    def start_sweeper(self, *args: str, name: str) -> Process:
        """Start a worker and wait for its first sweep, after which it depends on wake-ups."""
        worker = self.start("worker", *args, name=name, points="none")
        self.wait_until(lambda: self.reached(name, "after_sweep", "reached"))
        return worker

    def freeze(self, process: Process) -> None:
        process.signal(signal.SIGSTOP)

    def thaw(self, process: Process) -> None:
        process.signal(signal.SIGCONT)

    def reached(self, name: str, point: str, status: str = "fired") -> bool:
        """Return whether the process logged the fail point with this status, `fired` or `reached`."""
        log = self.directory / f"{name}.points"
        return log.exists() and f"{status} {point}" in log.read_text(encoding="utf-8")

    # Client and operator actions

    def command(self, *args: str, within_s: float = 60.0) -> int | None:
        """Run a CLI command and return its exit code, or None if it timed out."""
        process = self._fork([*args], "commands", {})
        code = process.wait(within_s)
        if code is None:
            process.kill()
        return code

    def check_command(self, *args: str) -> None:
        if self.command(*args) != 0:
            raise RuntimeError(f"{args}: {(self.directory / 'commands.log').read_text(encoding='utf-8')[-2000:]}")

    def receive(self, sku: str, quantity: int) -> None:
        self.check_command("stock", "receive", "EAST", sku, str(quantity), "--delivery", f"D-{sku}-{quantity}")

    def submit(self, orders: list[Order], *options: str) -> None:
        """Submit orders through the CLI and record the outcome in the history."""
        self._submitted += 1
        file = self.directory / f"orders-{self._submitted}.jsonl"
        file.write_text("".join(json.dumps(order) + "\n" for order in orders), encoding="utf-8")
        outcome = "acknowledged" if self.command("submit", str(file), *options) == 0 else "unknown"
        self.record(*({"order_id": order["order_id"], "outcome": outcome, "order": order} for order in orders))

    def cancel(self, order_id: str) -> None:
        code = self.command("orders", "cancel", order_id, "--reason", "customer")
        outcome = {0: "done", 3: "refused"}.get(code if code is not None else 1, "unknown")
        self.record({"action": {"action": "cancel", "order_id": order_id, "outcome": outcome}})

    def collect(self, order_id: str) -> None:
        """Collect the payment for parcels that are shipped but unpaid."""
        self.check_command("orders", "collect", order_id)

    def refund(self, order_id: str, *options: str) -> None:
        """Request a refund. The command may be rejected if it exceeds the refundable amount."""
        self.command("payments", "refund", order_id, *options)

    def ship_unit(self, fulfillment_id: str, sku: str) -> None:
        """Let the simulated warehouse ship one unit of a parcel in a box of its own."""
        assert self.simulator is not None
        [(reference,)] = self.simulator.rows("SELECT reference FROM picks WHERE fulfillment_id = ?", fulfillment_id)
        body = json.dumps({"reference": reference, "sku": sku}).encode()
        headers = {"content-type": "application/json", "idempotency-key": uuid4().hex}
        urlopen(Request(f"{self.simulator.url}/warehouse/boxes", body, headers), timeout=10).close()

    def inject_message(self, queue: str, text: str) -> None:
        """Put an undecodable message into a PGMQ queue and record it in the history."""
        envelope = {"body": text, "content-type": "text/plain", "headers": {}, "properties": {"body_encoding": "utf-8"}}
        self.sql("SELECT pgmq.send(%s, %s::jsonb)", queue, json.dumps(envelope))
        self.record({"planted": {"queue": queue, "text": text}})

    def record(self, *lines: dict[str, Any]) -> None:
        with self._history_lock, self.history.open("a", encoding="utf-8") as file:
            file.write("".join(json.dumps(line) + "\n" for line in lines))

    # Queries and waits

    def sql(self, query: str, *values: object) -> list[tuple[Any, ...]]:
        with self._connection_lock:
            if self._connection is None:
                self._connection = psycopg.connect(self.dsn, autocommit=True, connect_timeout=10)
            cursor = self._connection.execute(query.encode(), values or None)
            return cursor.fetchall() if cursor.description is not None else []

    def count(self, kind: str, stream: str = "%") -> int:
        """Count the events of one type in the streams that match a LIKE pattern."""
        return int(self.sql("SELECT count(*) FROM events WHERE type = %s AND stream LIKE %s", kind, stream)[0][0])

    def wait_until(self, condition: Callable[[], bool], within_s: float = 20.0) -> bool:
        """Wait for a condition and return whether it became true. A timeout does not fail the scenario."""
        return comes_true(condition, within_s=within_s)

    def await_observer(self) -> None:
        """Wait until the observer has sampled the current state."""
        log = self.directory / "watch.jsonl"
        before = log.stat().st_size
        self.wait_until(lambda: log.stat().st_size > before)
        again = log.stat().st_size
        self.wait_until(lambda: log.stat().st_size > again)

    def mark_faults_ended(self) -> None:
        """Record in the history that fault injection has ended."""
        self.record({"mark": "calm", "at": self.sql("SELECT to_json(clock_timestamp())#>>'{}'")[0][0]})

    def await_idle(self, *, closed: int, within_s: float) -> bool:
        """Wait until `closed` orders are closed and no work remains.

        Give up if the system stays idle or makes no progress for `within_s`. Measuring progress instead of total time
        tolerates slow machines.
        """
        self.mark_faults_ended()
        since_progress = _Stopwatch()
        since_idle = _Stopwatch()

        def is_finished() -> bool:
            ((idle, progress),) = self.sql(IDLE_AND_PROGRESS)
            idle = idle and not self._queued_messages()
            since_progress.observe(progress)
            since_idle.observe(idle)
            done = idle and self.count("OrderClosed") >= closed
            return bool(done) or since_progress.seconds() > within_s or (idle and since_idle.seconds() > MAX_IDLE_S)

        return self.wait_until(is_finished, TIMEOUT_FACTOR * within_s)

    def _queued_messages(self) -> int:
        names = [name for (name,) in self.sql("SELECT queue_name FROM pgmq.meta")]
        return sum(self.sql(f"SELECT count(*) FROM pgmq.q_{name}")[0][0] for name in names)

    def _has_schema(self) -> bool:
        return self.sql("SELECT to_regclass('step_runs') IS NOT NULL") == [(True,)]

    # Shutdown

    def evidence(self) -> Evidence:
        """Stop the observer after its final sample, and collect the evidence."""
        if self._observer is not None:
            self._observer.terminate()
            self._observer.wait(20)
        assert self.simulator is not None
        evidence = collect_evidence(
            self.dsn,
            ledger=self.simulator.ledger,
            history=self.history,
            watched=self.directory / "watch.jsonl",
            logs=self.directory,
        )
        return with_easypost_labels(evidence, self.easypost.bought()) if self.easypost else evidence

    def close(self) -> None:
        self.fork_server.close()
        if self.easypost is not None:
            self.easypost.close()
        if self._connection is not None:
            self._connection.close()
        if self._observer is not None and self._observer.poll() is None:
            self._observer.kill()
            self._observer.wait(20)
        if self.simulator is not None:
            self.simulator.kill()


class _Stopwatch:
    """Measures how long a value has been unchanged."""

    def __init__(self) -> None:
        self._value: object = None
        self._since = time.monotonic()

    def observe(self, value: object) -> None:
        if value != self._value:
            self._value, self._since = value, time.monotonic()

    def seconds(self) -> float:
        return time.monotonic() - self._since


def make_order(order_id: str, *lines: tuple[str, int, int], policy: str = "ship-partial", shipping: int = 490) -> Order:
    """Build an order from (SKU, quantity, amount) lines. The default is two units of TEA for 25.90 EUR."""
    items = [
        {"sku": sku, "quantity": quantity, "amount": amount, "name": sku}
        for sku, quantity, amount in lines or [("TEA", 2, 2590)]
    ]
    return order_document(
        order_id,
        *items,
        shipping=shipping,
        customer_id="customer-1",
        ship_to=BOSTON,
        token="tok_1",
        shipping_policy=policy,
    )
