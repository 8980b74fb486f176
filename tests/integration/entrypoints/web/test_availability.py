"""`orderwright web` with idle connections, bursts, an exhausted connection pool, and a stopped or frozen database."""

import json
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass
from http.client import HTTPConnection
from uuid import uuid4

import pytest
import urllib3

from orderwright import Accepted, Client
from orderwright.application.support.diagnostics import heartbeat_probes
from orderwright.domain.errors import StoreUnavailable
from orderwright.entrypoints.web.server import MAX_CONNECTIONS, THREADS
from orderwright.infrastructure.postgres import migrate
from tests.kit.corpus import document
from tests.kit.faults.postgres import Cluster
from tests.kit.program import Program
from tests.kit.servers.stripe import signed
from tests.kit.waiting import await_that

pytestmark = [pytest.mark.process, pytest.mark.xdist_group("web-availability")]

SERVICE_TOKEN = "token of the warehouse"
TIMEOUT_S = 15
"""Shorter than the timeouts of an idle connection, of a query, and of 32 requests that wait for the pool in turn."""


@dataclass
class Web:
    cluster: Cluster
    port: int
    token: str
    runtime_dir: str

    def send(
        self, path: str, body: bytes | None = None, headers: dict[str, str] | None = None
    ) -> tuple[int, str | None]:
        """Return the status and `Retry-After`."""
        with urllib3.HTTPConnectionPool("127.0.0.1", self.port, retries=False, timeout=TIMEOUT_S) as pool:
            response = pool.urlopen("POST" if body else "GET", path, body, headers)
        return response.status, response.headers.get("Retry-After")

    def post(self, path: str, body: object) -> tuple[int, str | None]:
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        return self.send(f"/api/v1/{path}", json.dumps(body).encode(), headers)

    def submit(self) -> tuple[int, str | None]:
        return self.post("orders", document(order_id=uuid4().hex))

    def submit_batch(self) -> tuple[int, str | None]:
        return self.post("order-batches", {"orders": [document(order_id=uuid4().hex) for _ in range(2)]})

    def webhook(self) -> tuple[int, str | None]:
        body = json.dumps({"key": f"{uuid4().hex}:auth:1"}).encode()
        return self.send("/webhooks/services", body, {"Orderwright-Signature": signed(body, SERVICE_TOKEN)})

    def dashboard(self) -> tuple[int, str | None]:
        return self.send("/attention", headers={"X-Remote-User": "ada"})

    def client(self) -> Client:
        return Client.connect(f"http://127.0.0.1:{self.port}", token=self.token, timeout=TIMEOUT_S)

    def passes(self, probe: str) -> bool:
        return heartbeat_probes.main([probe, "--runtime-dir", self.runtime_dir]) == 0

    def await_recovery(self) -> None:
        await_that(lambda: self.send("/healthz")[0] == 200 and self.passes("ready"), interval_s=0.1)
        for request, status in ((self.submit, 201), (self.webhook, 200), (self.dashboard, 200)):
            await_that(lambda: request()[0] == status, interval_s=0.1)  # noqa: B023 - called in this iteration

    def assert_unavailable(self) -> None:
        with ThreadPoolExecutor(6 * THREADS) as threads:
            requests = [threads.submit(send) for send in (self.submit, self.webhook, self.dashboard) * 2 * THREADS]
        assert {(status, bool(retry_after)) for status, retry_after in (r.result() for r in requests)} == {(503, True)}
        assert self.send("/healthz") == (503, "1")
        assert self.send("/healthz/web") == (503, "1")
        with self.client() as client, pytest.raises(StoreUnavailable):
            client.list_orders()
        assert self.passes("live")


@pytest.fixture(scope="module")
def process(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Web]:
    folder = tmp_path_factory.mktemp("web")
    with closing(Cluster(folder / "postgres")) as cluster:
        migrate.up(cluster.dsn)
        settings = {
            "DATABASE_URL": cluster.dsn,
            "ORDERWRIGHT_SERVICE_TOKEN": SERVICE_TOKEN,
            "ORDERWRIGHT_WEB_USER_HEADER": "X-Remote-User",
            "ORDERWRIGHT_API_RATE_LIMIT": "100000",
            "ORDERWRIGHT_RUNTIME_DIR": str(folder / "run"),
        }
        program, port = Program(folder, settings), folder / "port"
        token = program.call("tokens", "create", "shop", "--scope", "submit", "--scope", "read").out.strip()
        assert program.call("users", "add", "ada", "--role", "look", "--no-password").code == 0
        with program.running("web", "--serve=api,dashboard,webhooks,metrics", "--port=0", f"--port-file={port}"):
            await_that(port.exists)
            yield Web(cluster, int(port.read_text()), token, str(folder / "run"))


@pytest.fixture
def web(process: Web) -> Web:
    process.await_recovery()
    return process


def test_idle_connections_do_not_block_a_submission(web: Web) -> None:
    with ExitStack() as stack:
        client = stack.enter_context(web.client())
        client.list_orders()  # opens the connection that the server closes first
        for _ in range(MAX_CONNECTIONS):
            connection = stack.enter_context(closing(HTTPConnection("127.0.0.1", web.port, timeout=TIMEOUT_S)))
            connection.request("GET", "/healthz")
            assert connection.getresponse().read() == b"ok\n"
        assert isinstance(client.submit(document(order_id="idle")), Accepted)


@pytest.mark.parametrize("sent", [b"", b"POST /api/v1/orders HTTP/1.1\r\nContent-Length: 9\r\n\r\n{"])
def test_unfinished_requests_do_not_block_a_submission(web: Web, sent: bytes) -> None:
    with ExitStack() as stack:
        sockets = []
        for _ in range(MAX_CONNECTIONS):
            sockets.append(stack.enter_context(socket.create_connection(("127.0.0.1", web.port), TIMEOUT_S)))
            sockets[-1].sendall(sent)
        assert web.submit()[0] == 201
        assert sockets[0].recv(100).startswith(b"HTTP/1.1 503 ")
        assert web.send("/healthz")[0] == 200


def test_a_burst_of_64_clients_is_served(web: Web) -> None:
    with ThreadPoolExecutor(64) as threads:
        assert set(threads.map(lambda _: web.submit(), range(128))) == {(201, None)}


def test_a_stopped_database_causes_503_until_it_starts(web: Web) -> None:
    web.cluster.stop()
    try:
        web.assert_unavailable()
        await_that(lambda: not web.passes("ready"), interval_s=0.1)
        assert web.passes("live")
    finally:
        web.cluster.start()
    web.await_recovery()


def test_a_frozen_database_causes_503_until_it_continues(web: Web) -> None:
    with web.cluster.frozen():
        web.assert_unavailable()
    web.await_recovery()


def test_an_exhausted_connection_pool_causes_503_until_it_has_room(web: Web) -> None:
    """Each batch takes a connection. Single orders would share one."""
    with web.cluster.connect() as blocker, blocker.transaction(), ThreadPoolExecutor(THREADS - 2) as threads:
        blocker.execute("LOCK events")
        assert set(threads.map(lambda _: web.submit_batch(), range(THREADS - 2))) == {(503, "1")}
        assert web.send("/healthz")[0] == 503
        assert web.submit() == (503, "1")
    web.await_recovery()
