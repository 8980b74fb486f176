"""Run the fake external services, as an HTTP server or inside the calling process.

`EmbeddedSimulator` uses in-memory storage and no HTTP. The server listens on the loopback interface by default.

The server executes requests that arrive together as one batch, in one database transaction. It reads no further
requests from its sockets until that transaction commits, so it needs no threads or locks.

The server records a heartbeat every second. The `orderwright health` command reads the heartbeat to check that the
server is running.
"""

import asyncio
import signal
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass, field
from pathlib import Path
from threading import Lock

from orderwright.application.support.diagnostics.heartbeat_probes import HeartbeatPort, NullHeartbeat
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.infrastructure.simulator.batch_processor import BatchProcessor
from orderwright.infrastructure.simulator.call_types import Call, Reply
from orderwright.infrastructure.simulator.connection import Connection
from orderwright.infrastructure.simulator.ledger import Ledger
from orderwright.infrastructure.simulator.router import Request, Router
from orderwright.infrastructure.simulator.settings import Behavior
from orderwright.infrastructure.simulator.webhooks import send_webhooks

HOST = "127.0.0.1"
DRAIN_TIMEOUT_S = 10.0
HEARTBEAT_INTERVAL_S = 1.0
MAX_BATCH = 500

log = get_logger()


@dataclass(frozen=True, slots=True, kw_only=True)
class SimulatorConfig:
    """Server options. Port 0 selects a free port, written to `port_file`. `seed` determines all random outcomes.

    If `webhook_url` is set, the warehouse announces its changes there, and signs them with `webhook_token`.
    """

    ledger: Path
    host: str = HOST
    port: int = 0
    port_file: Path | None = None
    seed: int = 0
    behavior: Behavior = field(default_factory=Behavior)
    heartbeat: HeartbeatPort = field(default_factory=NullHeartbeat)
    webhook_url: str = ""
    webhook_token: str = field(default="", repr=False)


def serve(config: SimulatorConfig) -> None:
    """Serve until SIGTERM or SIGINT, then finish in-flight requests and return."""
    with closing(Ledger(config.ledger)) as ledger:
        asyncio.run(_serve(config, ledger))


class EmbeddedSimulator:
    """A thread-safe simulator whose replies depend only on the seed, the clock and the requests.

    `intercept` may replace each call before it runs, to inject an outcome that has no behavior setting.
    """

    def __init__(self, behavior: Behavior, *, seed: int, clock_ms: Callable[[], int]) -> None:
        self.ledger = Ledger(None)
        self.processor = BatchProcessor(self.ledger, seed=seed, behavior=behavior, clock_ms=clock_ms)
        self.intercept: Callable[[Call], Call] = lambda call: call
        self._router = Router(self.processor, self.ledger)
        self._lock = Lock()

    def handle(self, request: Request) -> Reply:
        """Serve a request. Exceptions propagate, because a 500 response would hide them behind a retry."""
        with self._lock:
            call = self._router.route(request)
            return call if isinstance(call, Reply) else self.processor.execute([self.intercept(call)])[0]


class _Batcher:
    """Collects the calls of one event loop iteration into a batch."""

    def __init__(self, processor: BatchProcessor, router: Router) -> None:
        self._processor = processor
        self._router = router
        self._pending: list[tuple[Call, Callable[[Reply], None]]] = []

    def accept(self, request: Request, respond: Callable[[Reply], None]) -> None:
        routed = self._router.route(request)
        if isinstance(routed, Reply):
            respond(routed)
            return
        if not self._pending:
            asyncio.get_running_loop().call_soon(self._flush)
        self._pending.append((routed, respond))

    def _flush(self) -> None:
        batch, self._pending = self._pending[:MAX_BATCH], self._pending[MAX_BATCH:]
        if self._pending:
            asyncio.get_running_loop().call_soon(self._flush)
        replies = self._processor.serve([call for call, _ in batch])
        for (_, respond), reply in zip(batch, replies, strict=True):
            respond(reply)


async def _serve(config: SimulatorConfig, ledger: Ledger) -> None:
    processor = BatchProcessor(
        ledger, seed=config.seed, behavior=config.behavior, clock_ms=lambda: time.time_ns() // 1_000_000
    )
    processor.set_behavior(config.behavior)
    batcher = _Batcher(processor, Router(processor, ledger))
    connections: set[Connection] = set()

    def connect() -> Connection:
        return Connection(
            batcher.accept,
            open_connections=connections,
            drip_interval_s=lambda: processor.behavior.drip_interval_ms / 1000,
        )

    stopping = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stopping.set)
    server = await asyncio.get_running_loop().create_server(connect, config.host, config.port, backlog=1024)
    port = server.sockets[0].getsockname()[1]
    log.info("simulator listening", url=f"http://{config.host}:{port}", ledger=str(config.ledger), seed=config.seed)
    if config.port_file is not None:
        temporary = config.port_file.with_name(config.port_file.name + ".part")
        temporary.write_text(f"{port}\n", encoding="ascii")
        temporary.replace(config.port_file)
    webhooks = None
    if config.webhook_url:
        webhooks = asyncio.create_task(send_webhooks(ledger, url=config.webhook_url, token=config.webhook_token))
    while not stopping.is_set():
        config.heartbeat.beat(reached=True)
        with suppress(TimeoutError):
            await asyncio.wait_for(stopping.wait(), HEARTBEAT_INTERVAL_S)
    config.heartbeat.beat(reached=False)
    log.info("simulator stopping", open_connections=len(connections))
    if webhooks:
        webhooks.cancel()
    server.close()
    await _drain(connections)


async def _drain(connections: set[Connection]) -> None:
    """Close each connection once it is idle, waiting at most `DRAIN_TIMEOUT_S`."""
    deadline = time.monotonic() + DRAIN_TIMEOUT_S
    for connection in list(connections):
        connection.drain()
    while connections and time.monotonic() < deadline:  # noqa: ASYNC110 - closed connections leave the set
        await asyncio.sleep(0.01)
