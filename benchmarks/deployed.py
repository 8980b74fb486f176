"""Run a deployment with default settings for `benchmarks.checkout` and `benchmarks.peers`, and measure its orders.

By default, two workers, a relay and a projector run as separate processes, with a durable PostgreSQL server and the
HTTP simulator. The orders are the Northwind sample orders, repeated under new IDs. All their lines are in stock. The
carrier returns a label file of `LABEL_BYTES` for each order. Timing runs from the first stored order to the last closed
order.
"""

import os
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from itertools import cycle, islice
from pathlib import Path
from typing import Any, LiteralString
from unittest.mock import patch

import orjson
import psycopg

from benchmarks.flow import LABEL_BYTES
from benchmarks.resource_usage import CpuMeter, peak_mb, postmaster_of, pss_mb
from orderwright import Client
from orderwright.entrypoints.demo import northwind
from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.kit.demand import demand
from tests.kit.faults.rabbitmq import pid_of
from tests.kit.faults.signals import children_of
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.servers.embedded_tcp import tcp_settings
from tests.kit.servers.hosted import hosted_server
from tests.kit.servers.postgres import PostgresServer
from tests.kit.servers.rabbitmq import RabbitNode, find_server_script
from tests.kit.servers.simulator import Simulator

PROCESSES = (("worker",), ("worker",), ("relay",), ("projector",))
ONE_PROCESS = (("run", "--port", "0", "--port-file", "web.port"),)
TIMEOUT_S = 900.0
CLOSED_ORDERS = """
    SELECT count(*) FILTER (WHERE type = 'OrderClosed'), extract(epoch FROM
        max(recorded_at) FILTER (WHERE type = 'OrderClosed') - min(recorded_at) FILTER (WHERE type = 'OrderPlaced')
    )::float FROM events"""
UNTIL_LAST_EVENT = """
    SELECT extract(epoch FROM max(recorded_at) - min(recorded_at) FILTER (WHERE type = 'OrderPlaced'))::float FROM events"""
# A backorder's next check is an hour away.
IS_IDLE = "SELECT NOT EXISTS (SELECT FROM step_runs WHERE state <> 'dead' AND due_at < now() + interval '30 minutes')"
CONNECTIONS = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"
PAYMENT_CALLS = """
    SELECT count(*), count(fault), (max(at) - min(at)) / 1000.0 FROM calls
    WHERE operation IN ('authorize', 'capture')"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Deployment:
    """The configuration of one measurement.

    - `label_bytes`: the size of each label file, or 0 for a carrier that returns none.
    - `payment_capacity`: the limits of the payment service, `per_s` and `concurrent`.
    - `executable`: the `orderwright` command to measure. The simulator always comes from this checkout.
    - `environment`: additional environment variables for all commands.
    - `processes`: the arguments of each long-running process.
    - `rabbitmq`: whether a new RabbitMQ node replaces PGMQ.
    - `role_limit`: if set, all commands connect with 2 ms of latency, as a role that may open this many connections.
    - `postgres_settings`: additional settings of the PostgreSQL server.
    """

    orders: int
    latency_ms: int = 0
    label_bytes: int = LABEL_BYTES
    payment_capacity: Mapping[str, int] = field(default_factory=dict)
    executable: Path = Path(sys.executable).with_name("orderwright")  # noqa: RUF009 - immutable
    environment: Mapping[str, str] = field(default_factory=dict)
    processes: Sequence[Sequence[str]] = PROCESSES
    rabbitmq: bool = False
    role_limit: int | None = None
    postgres_settings: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """The figures of one measurement.

    - `cpu_ms`: the CPU time per order of each role, of PostgreSQL, of RabbitMQ, of the simulator and of this process,
      which is the client.
    - `peak_mb`: the peak memory (RSS) of each role's largest process.
    - `total_mb`, `connections`: the memory (PSS) and PostgreSQL connections of all roles after the last order.
    """

    orders_per_s: float
    cpu_ms: Mapping[str, float]
    wal_bytes: float
    peak_mb: Mapping[str, float]
    total_mb: float
    connections: int
    payment_calls_per_s: float
    rejected_share: float
    breaker_openings: int

    @property
    def server_cpu_ms(self) -> float:
        """The CPU time per order of all processes except the client."""
        return sum(self.cpu_ms.values()) - self.cpu_ms["client"]

    @property
    def own_cpu_ms(self) -> float:
        """The CPU time per order of Orderwright's processes, without the servers and the client."""
        others = {"postgres", "rabbitmq", "simulator", "client"}
        return sum(ms for role, ms in self.cpu_ms.items() if role not in others)


@contextmanager
def deploy(deployment: Deployment) -> Iterator["Pipeline"]:
    """Start the servers and processes, with stock for all orders."""
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ow-bench-")))
        database_directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ow-bench-")))
        network = tcp_settings() if deployment.role_limit else {}
        postgres = EmbeddedPostgres(database_directory, settings={**network, **deployment.postgres_settings})
        dsn = stack.enter_context(postgres).dsn
        if deployment.role_limit:
            server = stack.enter_context(hosted_server(PostgresServer(dsn)))
            hosted = stack.enter_context(server.database(migrated=False))
            stack.enter_context(hosted.connection_limit(deployment.role_limit))
            dsn = hosted.admin_dsn
            deployment = replace(deployment, environment={**deployment.environment, "DATABASE_URL": hosted.dsn})
        capacity = {"payments": deployment.payment_capacity} if deployment.payment_capacity else {}
        latency = {"fixed_ms": deployment.latency_ms}
        simulator = Simulator(directory, latency=latency, capacity_of=capacity, label_bytes=deployment.label_bytes)
        stack.callback(simulator.kill)
        servers = {"simulator": simulator.pid}
        if deployment.rabbitmq:
            script = find_server_script()
            assert script, "RabbitMQ is not installed"
            node = RabbitNode(Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ow-bench-"))), script)
            stack.callback(node.stop)
            stack.callback(node.kill)  # a graceful stop takes seconds
            deployment = replace(
                deployment, environment={**deployment.environment, "ORDERWRIGHT_BROKER_URL": node.start()}
            )
            servers["rabbitmq"] = pid_of(node)
        yield Pipeline(deployment, dsn, simulator, stack, postgres, servers)


class Pipeline:
    """A running deployment. Its processes end when `stack` closes."""

    def __init__(
        self,
        deployment: Deployment,
        dsn: str,
        simulator: Simulator,
        stack: ExitStack,
        postgres: EmbeddedPostgres,
        servers: Mapping[str, int],
    ) -> None:
        self.dsn = dsn
        self.broker_url = deployment.environment.get("ORDERWRIGHT_BROKER_URL", "")
        self._servers = servers
        self._stack = stack
        self._postgres = postgres
        self.simulator = simulator
        self._deployment = deployment
        self._directory = simulator.folder
        self._environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith("ORDERWRIGHT_")},
            **MASTER_KEY_ENV,
            "DATABASE_URL": dsn,
            "ORDERWRIGHT_GATEWAY_URL": simulator.url,
            **deployment.environment,
        }
        self._connection = stack.enter_context(psycopg.connect(dsn, autocommit=True))
        self._log = stack.enter_context((self._directory / "processes.log").open("a+"))
        _write_input_files(self._directory, deployment.orders)
        self.cli("migrate", "up")
        self.cli("stock", "receive", "--file", "stock.csv", "--delivery", "benchmark")
        self._processes = [(arguments[0], self._start(arguments, stack)) for arguments in deployment.processes]
        workers = sum(map(_workers_of, deployment.processes))
        self.wait_until("SELECT count(*) >= %s FROM holders WHERE starts_with(name, 'worker')", workers)

    def cli(self, *arguments: str) -> str:
        """Run an `orderwright` command and return its output."""
        command = [str(self._deployment.executable), *arguments]
        process = subprocess.run(
            command, cwd=self._directory, env=self._environment, capture_output=True, text=True, check=False
        )
        assert process.returncode == 0, f"{command} failed: {process.stdout}{process.stderr}"
        return process.stdout

    def settings(self) -> AbstractContextManager[object]:
        """Give this process the environment variables of the deployment's processes."""
        return patch.dict(os.environ, self._environment, clear=True)

    @contextmanager
    def client(self) -> Iterator[Client]:
        """Connect a client with the settings of the processes, so that it wakes the workers through their broker."""
        with self.settings(), Client.connect() as client:
            yield client

    def add_worker(self) -> int:
        """Start another worker, and return its process ID without waiting for its registration."""
        process = self._start(["worker"], self._stack)
        self._processes.append(("worker", process))
        return process.pid

    def kill_workers(self) -> None:
        workers = [process for role, process in self._processes if role == "worker"]
        self._processes = [(role, process) for role, process in self._processes if role != "worker"]
        for process in workers:
            process.kill()

    def restart_database(self) -> None:
        self._connection.close()
        self._postgres.stop()
        self._postgres.start()
        self._connection = self._stack.enter_context(psycopg.connect(self.dsn, autocommit=True))

    def pids(self, role: str) -> list[int]:
        """Return the processes of a role, with their children."""
        return [
            pid for name, process in self._processes if name == role for pid in (process.pid, *children_of(process.pid))
        ]

    def process_orders(self, submit: Callable[[], object] | None = None, *, backordered: int = 0) -> Result:
        """Submit the orders and wait until all are closed or `backordered`. `submit` replaces the order file.

        Fail unless each closed order was captured once and has its label file.
        """
        orders = self._deployment.orders
        pids = defaultdict(
            list, {name: [pid] for name, pid in self._servers.items()}, postgres=[postmaster_of(self.dsn)]
        )
        for role, process in self._processes:
            pids[role].append(process.pid)
        (wal_start,) = self.row("SELECT pg_current_wal_insert_lsn()")
        meter = CpuMeter(pids)
        client_started_s = time.process_time()
        if submit:
            submit()
        else:
            self.cli("submit", "orders.jsonl")
        client_s = time.process_time() - client_started_s
        self.wait_until(IS_IDLE)
        used = {**meter.used(), "client": client_s}
        (wal_bytes,) = self.row("SELECT (pg_current_wal_insert_lsn() - %s::pg_lsn)::float", wal_start)
        closed, elapsed_s = self.row(CLOSED_ORDERS)
        (dead,) = self.row("SELECT count(*) FROM step_runs WHERE state = 'dead'")
        shipped = orders - backordered
        assert (closed, dead) == (shipped, 0), f"{closed} of {shipped} orders are closed, with {dead} dead letters"
        if backordered:
            (elapsed_s,) = self.row(UNTIL_LAST_EVENT)
        assert self.simulator.rows("SELECT count(*), count(DISTINCT order_id) FROM captures") == [(shipped, shipped)]
        label_bytes = self._deployment.label_bytes
        (labels,) = self.row("SELECT count(*) FROM label_documents WHERE length(ciphertext) >= %s", label_bytes)
        assert labels == (shipped if label_bytes else 0), f"{labels} label files are stored for {shipped} orders"
        ((calls, rejected, calling_s),) = self.simulator.rows(PAYMENT_CALLS)
        roles = dict.fromkeys(role for role, _ in self._processes)
        return Result(
            orders_per_s=orders / elapsed_s,
            cpu_ms={role: seconds / orders * 1000 for role, seconds in used.items()},
            wal_bytes=wal_bytes / orders,
            peak_mb={role: max(map(peak_mb, self.pids(role))) for role in roles},
            total_mb=sum(pss_mb(pid) for role in roles for pid in self.pids(role)),
            connections=self.row(CONNECTIONS)[0],
            payment_calls_per_s=(calls - rejected) / calling_s,
            rejected_share=rejected / calls,
            breaker_openings=self.row("SELECT count(*) FROM breaker_transitions WHERE after = 'open'")[0],
        )

    def _start(self, arguments: Sequence[str], stack: ExitStack) -> subprocess.Popen[bytes]:
        command = [str(self._deployment.executable), *arguments]
        process = stack.enter_context(
            subprocess.Popen(command, cwd=self._directory, env=self._environment, stdout=self._log, stderr=self._log)
        )
        stack.callback(process.kill)
        return process

    def wait_until(self, query: LiteralString, *values: object) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while not self.row(query, *values)[0]:
            for role, process in self._processes:
                assert process.poll() is None, f"{role} exited: {Path(self._log.name).read_text('utf-8')[-2000:]}"
            assert time.monotonic() < deadline, f"timed out waiting for: {query}"
            time.sleep(0.2)

    def execute(self, statements: LiteralString) -> None:
        self._connection.execute(statements)

    def row(self, query: LiteralString, *values: object) -> tuple[Any, ...]:
        return self._connection.execute(query, values).fetchall()[0]


def _workers_of(arguments: Sequence[str]) -> int:
    counts = [int(word.removeprefix("--workers=")) for word in arguments if word.startswith("--workers=")]
    return max(counts, default=1) if arguments[0] in {"worker", "run"} else 0


def _write_input_files(directory: Path, count: int) -> None:
    originals = islice(cycle(northwind.submissions()), count)
    orders = [{**order, "order_id": f"B{number:07d}"} for number, order in enumerate(originals)]
    (directory / "orders.jsonl").write_bytes(b"".join(orjson.dumps(order) + b"\n" for order in orders))
    stock = "".join(f"MAIN,{sku},{2 * units}\n" for sku, units in demand(orders).items())
    (directory / "stock.csv").write_text(f"warehouse,sku,quantity\n{stock}", encoding="utf-8")
