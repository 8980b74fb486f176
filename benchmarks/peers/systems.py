"""Start Orderwright or a peer behind one interface, with two workers, a new PostgreSQL server and a new simulator."""

import os
import signal
import subprocess
import tempfile
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, LiteralString
from urllib.parse import quote
from uuid import uuid4

import orjson
import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from benchmarks.deployed import PROCESSES, TIMEOUT_S, Deployment, Pipeline, deploy
from benchmarks.entrances import ROLES, Entrance, open_entrance
from benchmarks.flow import LABEL_BYTES
from benchmarks.peers.environment import ROOT, peer_python
from benchmarks.peers.job import SCHEMA, SKUS, make_order, submit_all
from benchmarks.resource_usage import postmaster_of
from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.kit.faults.rabbitmq import pid_of
from tests.kit.servers.rabbitmq import RabbitNode, find_server_script
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that

WORKERS = 2
# Orderwright can send the email after it has closed the order.
FINISHED_ORDERS = """
    SELECT least(count(*) FILTER (WHERE type = 'OrderClosed'), count(*) FILTER (WHERE type = 'StepSucceeded'))
    FROM events"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Workload:
    """The orders of one run, and what a system needs for them.

    - `counts_statements`: whether PostgreSQL loads `pg_stat_statements`.
    - `redelivery_s`: if set, it replaces the time after which a system takes over a dead worker's jobs.
    - `entrance` and `rabbitmq` apply only to Orderwright. Without an entrance, the caller connects its own client.
    """

    clients: int = 1
    latency_ms: int = 0
    orders: int = 1200
    counts_statements: bool = False
    redelivery_s: int | None = None
    entrance: Entrance | None = "database"
    rabbitmq: bool = False

    @property
    def postgres_settings(self) -> dict[str, str]:
        return {"shared_preload_libraries": "pg_stat_statements"} if self.counts_statements else {}


@dataclass(frozen=True, slots=True)
class Peer:
    """A system to compare with. `work` and `send` are the `python -m` arguments of its worker and its client.

    `concurrency` gives the tasks per worker for each latency, or 0 for no limit. It is high enough that the CPU limits
    the throughput.
    """

    work: str
    send: str
    concurrency: Mapping[int, int]


@dataclass(frozen=True, slots=True)
class Server:
    """A peer's own server: the environment variable that takes its address, the address and its process ID."""

    variable: str
    address: str
    pid: int


class System(ABC):
    """A running system. It numbers its orders from zero, and `submitted` counts them."""

    STORED_LABELS: LiteralString

    def __init__(self, dsn: str, simulator: Simulator, stack: ExitStack) -> None:
        self.simulator = simulator
        self.database = stack.enter_context(psycopg.connect(dsn, autocommit=True))
        self.postmaster = postmaster_of(dsn)
        self.submitted = 0

    def submit(self, orders: int, *, clients: int = 1) -> float:
        """Submit the next orders, one per call, and return the Unix time at which the client began."""
        return self.send(self.next_numbers(orders), clients)

    def next_numbers(self, orders: int) -> range:
        """Return the numbers of the next orders, which the caller must submit."""
        numbers = range(self.submitted, self.submitted + orders)
        self.submitted += orders
        return numbers

    def finished(self) -> int:
        return int(self.value(FINISHED_ORDERS))

    def wait_until_finished(self) -> None:
        await_that(
            lambda: self.finished() >= self.submitted,
            lambda: f"{self.finished()} of {self.submitted} orders are finished",
            within_s=TIMEOUT_S,
            interval_s=0.5,
        )

    def value(self, query: LiteralString, *values: object) -> Any:  # noqa: ANN401 - a column of any type
        return self.database.execute(query, values).fetchall()[0][0]

    @abstractmethod
    def pids(self) -> list[int]:
        """Return the system's processes, including its broker, but not PostgreSQL, the client or the simulator."""

    @abstractmethod
    def kill_workers(self) -> None:
        """Send SIGKILL to all workers."""

    @abstractmethod
    def start_workers(self) -> None: ...

    @abstractmethod
    def send(self, numbers: range, clients: int) -> float:
        """Submit these orders, one per call, and return the Unix time at which the client began."""

    @abstractmethod
    def submit_file(self, numbers: range) -> None:
        """Submit these orders in batches, from a new process. Of the peers, only PGQueuer implements this."""


class OrderwrightSystem(System):
    """Two workers, a relay and a projector. The client runs in this process."""

    STORED_LABELS = "SELECT count(*) FROM label_documents WHERE length(ciphertext) >= %s"

    def __init__(self, pipeline: Pipeline, entrance: Entrance | None, stack: ExitStack) -> None:
        super().__init__(pipeline.dsn, pipeline.simulator, stack)
        self.pipeline = pipeline
        self._submit = stack.enter_context(open_entrance(entrance, pipeline)) if entrance else None

    def pids(self) -> list[int]:
        run = self.pipeline.pids("run")[:1]  # the measurements add a process's children
        return run or [pid for role in ("worker", "relay", "projector") for pid in self.pipeline.pids(role)]

    def kill_workers(self) -> None:
        self.pipeline.kill_workers()

    def start_workers(self) -> None:
        for _ in range(WORKERS):
            self.pipeline.add_worker()

    def send(self, numbers: range, clients: int) -> float:
        submit = self._submit
        assert submit, "the workload has no entrance"
        started_at = time.time()
        submit_all(lambda number: submit(submission(number)), numbers, clients)
        return started_at

    def submit_file(self, numbers: range) -> None:
        file = self.simulator.folder / f"orders-{numbers.start}.jsonl"
        file.write_bytes(b"".join(orjson.dumps(submission(number)) + b"\n" for number in numbers))
        self.pipeline.cli("submit", str(file))


class PeerSystem(System):
    """A peer's workers and its client, which runs in a process of its own. See `job.serve`."""

    STORED_LABELS = "SELECT count(*) FROM label_documents WHERE length(content) = %s"

    def __init__(self, peer: Peer, workload: Workload, server: Server | None, stack: ExitStack) -> None:
        postgres = stack.enter_context(EmbeddedPostgres(_directory(stack), settings=workload.postgres_settings))
        dsn = _database(postgres.dsn)
        simulator = Simulator(_directory(stack), latency={"fixed_ms": workload.latency_ms}, label_bytes=LABEL_BYTES)
        stack.callback(simulator.kill)
        super().__init__(dsn, simulator, stack)
        concurrency = peer.concurrency[workload.latency_ms]
        self._environment = {
            **os.environ,
            "DATABASE_URL": _url(dsn, "job"),
            "SYSTEM_URL": _url(dsn, "system"),
            "SERVICES_URL": simulator.url,
            "CONCURRENCY": str(concurrency),
            "QUEUE": f"orders-{uuid4().hex}",
        }
        if server:
            self._environment[server.variable] = server.address
        if workload.redelivery_s:
            self._environment["REDELIVERY_S"] = str(workload.redelivery_s)
        self._module = peer.send.split()[0]
        self._server = server
        self._stack = stack
        self._work = peer.work.format(concurrency=concurrency)
        self._client = stack.enter_context(peer_process(peer.send, self._environment))
        self._workers: list[int] = []
        self.start_workers()

    def pids(self) -> list[int]:
        return [*self._workers, self._server.pid] if self._server else self._workers

    def kill_workers(self) -> None:
        while self._workers:
            os.killpg(self._workers.pop(), signal.SIGKILL)

    def start_workers(self) -> None:
        for number in range(WORKERS):
            environment = self._environment | {"WORKER_NAME": f"worker-{number}"}
            self._workers.append(self._stack.enter_context(peer_process(self._work, environment)).pid)

    def start_client(self, function: str) -> subprocess.Popen[str]:
        """Start a further client, which runs this function of the peer's module."""
        return self._stack.enter_context(peer_process(f"{self._module} {function}", self._environment))

    def send(self, numbers: range, clients: int) -> float:
        assert self._client.stdout is not None
        print(numbers.start, numbers.stop, clients, file=self._client.stdin, flush=True)
        return float(self._client.stdout.readline())

    def submit_file(self, numbers: range) -> None:
        command = [str(peer_python()), "-m", self._module, "send_file", str(numbers.start), str(numbers.stop)]
        subprocess.run(command, env=self._environment, cwd=ROOT, check=True)


@contextmanager
def start_orderwright(
    workload: Workload,
    *,
    environment: Mapping[str, str] | None = None,
    **changes: Any,  # noqa: ANN401 - fields of any type
) -> Iterator[OrderwrightSystem]:
    """Start a deployment for the workload. `changes` replaces fields of its `Deployment`."""
    variables = {"ORDERWRIGHT_API_RATE_LIMIT": "1000000", **(environment or {})}
    if workload.redelivery_s:
        variables["ORDERWRIGHT_LEASE_S"] = str(workload.redelivery_s)
    deployment = Deployment(
        orders=workload.orders,
        latency_ms=workload.latency_ms,
        processes=(*PROCESSES, *ROLES[workload.entrance]) if workload.entrance else PROCESSES,
        environment=variables,
        rabbitmq=workload.rabbitmq,
        postgres_settings=workload.postgres_settings,
    )
    with deploy(replace(deployment, **changes)) as pipeline, ExitStack() as stack:
        stock = pipeline.simulator.folder / "peer-stock.csv"
        stock.write_text("warehouse,sku,quantity\n" + "".join(f"MAIN,SKU{n},1000000\n" for n in range(SKUS)))
        pipeline.cli("stock", "receive", "--file", str(stock), "--delivery", "peers")
        yield OrderwrightSystem(pipeline, workload.entrance, stack)


@contextmanager
def start_peer(workload: Workload, *, peer: Peer, server: Server | None = None) -> Iterator[PeerSystem]:
    with ExitStack() as stack:
        yield PeerSystem(peer, workload, server, stack)


@contextmanager
def rabbitmq_server() -> Iterator[Server]:
    script = find_server_script()
    assert script is not None
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as directory:
        node = RabbitNode(Path(directory), script)
        node.start()
        try:
            yield Server("BROKER_URL", node.url, pid_of(node))
        finally:
            node.stop()


@contextmanager
def peer_process(command: str, environment: Mapping[str, str]) -> Iterator[subprocess.Popen[str]]:
    """Start a worker or client, and wait until it prints `ready`."""
    arguments = [str(peer_python()), "-m", *command.split()]
    process = subprocess.Popen(
        arguments, env=environment, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, process_group=0
    )
    assert process.stdout is not None
    try:
        assert any(line == "ready\n" for line in process.stdout), f"did not start: {command}"
        yield process
    finally:
        os.killpg(process.pid, signal.SIGKILL)  # with its children; a graceful stop takes seconds
        process.communicate()


def submission(number: int) -> dict[str, object]:
    order = make_order(number)
    return {
        **{name: order[name] for name in ("order_id", "customer_id", "ship_to")},
        **{name: order[name]["amount"] for name in ("shipping", "total")},
        "currency": order["total"]["currency"],
        "lines": [{name: line[name] for name in ("sku", "quantity", "amount")} for line in order["lines"]],
        "payment": {"token": order["payment_token"]},
    }


def _directory(stack: ExitStack) -> Path:
    return Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ow-bench-")))


def _database(server: str) -> str:
    """Create databases for the job and for the peer's internal state. Return the job's DSN."""
    with psycopg.connect(server, autocommit=True) as connection:
        for name in ("job", "system"):
            connection.execute(f"CREATE DATABASE {name}".encode())
    dsn = make_conninfo(server, dbname="job")
    with psycopg.connect(dsn, autocommit=True) as connection:
        connection.execute(SCHEMA)
    return dsn


def _url(dsn: str, database: str) -> str:
    params = {name: quote(str(value), safe="") for name, value in conninfo_to_dict(dsn).items()}
    return f"postgresql://{params['user']}:{params['password']}@/{database}?host={params['host']}&port={params['port']}"
