"""HTTP server limits and graceful shutdown, with minimal WSGI applications."""

import json
import socket
from collections.abc import Callable, Iterator
from contextlib import suppress
from threading import Event, Semaphore, Thread
from typing import TYPE_CHECKING

import pytest
from waitress.channel import HTTPChannel
from werkzeug.wrappers import Request, Response

from orderwright.application.support.diagnostics.heartbeat_probes import NullHeartbeat
from orderwright.entrypoints.web import server
from orderwright.entrypoints.web.server import Address
from orderwright.entrypoints.web.web_process import Mount, WebProcess
from tests.kit.waiting import await_that

if TYPE_CHECKING:
    from wsgiref.types import WSGIApplication

REQUEST = b"GET /page HTTP/1.1\r\nHost: x\r\nConnection: close\r\nX-Forwarded-For: 192.0.2.1\r\n\r\n"
HEALTH = REQUEST.replace(b"/page", b"/healthz")

Start = Callable[["WSGIApplication"], tuple[WebProcess, list[bool]]]


def read_all(sock: socket.socket) -> bytes:
    """Read until the server closes the connection."""
    return b"".join(iter(lambda: sock.recv(1000), b""))


@pytest.fixture
def start() -> Iterator[Start]:
    """Return a function that starts a role and returns it, with a list that receives the result of `run`."""
    started = []

    def start(application: "WSGIApplication") -> tuple[WebProcess, list[bool]]:
        role, drained = WebProcess([Mount("", application)], Address(), grace_s=2, heartbeat=NullHeartbeat()), []
        thread = Thread(target=lambda: drained.append(role.run()), daemon=True)
        thread.start()
        started.append((role, thread))
        return role, drained

    yield start
    for role, thread in started:
        role.stop()
        role.stop()
        thread.join(20)
        assert not thread.is_alive()


class BlockedView:
    """An application whose requests wait for `finish`."""

    def __init__(self) -> None:
        self.started, self.finish = Semaphore(0), Event()
        self.application = Request.application(self._respond)

    def _respond(self, _: Request) -> Response:
        self.started.release()
        self.finish.wait(20)
        return Response("done")


@pytest.fixture
def view() -> BlockedView:
    return BlockedView()


def send_request(role: WebProcess, data: bytes = REQUEST) -> socket.socket:
    sock = socket.create_connection(("127.0.0.1", role.port), 20)
    sock.sendall(data)
    return sock


def test_proxy_headers_reach_the_application(start: Start) -> None:
    role, _ = start(Request.application(lambda request: Response(request.headers["X-Forwarded-For"])))
    with send_request(role) as sock:
        response = read_all(sock)
    assert response.endswith(b"192.0.2.1")
    assert b"waitress" not in response.lower()


def test_a_response_larger_than_all_buffers_arrives_complete(start: Start) -> None:
    chunks = [bytes([number]) * 1_000_000 for number in range(40)]
    role, _ = start(Response(chunks))
    with send_request(role) as sock, sock.makefile("rb") as response:
        is_complete = response.read().endswith(b"\r\n\r\n" + b"".join(chunks))
    assert is_complete


def test_the_main_loop_does_not_poll_a_connection_while_a_thread_sends(
    start: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    send = HTTPChannel.send
    is_polled = []

    def observed_send(channel: HTTPChannel, data: bytes, *, do_close: bool) -> int:
        is_polled.append(bool(channel.writable()))
        return send(channel, data, do_close)

    monkeypatch.setattr(HTTPChannel, "send", observed_send)
    role, _ = start(Response("done"))
    with send_request(role) as sock:
        assert read_all(sock).endswith(b"done")
    assert set(is_polled) == {False}


def test_shutdown_finishes_in_flight_requests_and_rejects_new_ones(start: Start, view: BlockedView) -> None:
    role, drained = start(view.application)
    with send_request(role) as sock, send_request(role, REQUEST[:20]) as half:
        assert view.started.acquire(timeout=20)
        role.stop()
        with suppress(ConnectionResetError):  # the kernel resets a connection that is closed with unread data
            assert half.recv(100) == b""
        with pytest.raises(OSError, match="refused"):
            send_request(role)
        view.finish.set()
        assert read_all(sock).endswith(b"done")
    await_that(lambda: drained == [True])


def test_shutdown_abandons_requests_after_the_grace_period(start: Start, view: BlockedView) -> None:
    role, drained = start(view.application)
    with send_request(role):
        assert view.started.acquire(timeout=20)
        role.stop()
        await_that(lambda: drained == [False])
    view.finish.set()


def test_a_proxy_closes_an_idle_connection_before_the_server_does() -> None:
    proxy_timeouts_s = {"nginx": 60, "Heroku": 90, "Caddy": 120}
    assert max(proxy_timeouts_s.values()) < server.IDLE_TIMEOUT_S


def test_idle_connection_is_closed(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "IDLE_TIMEOUT_S", 1)
    role, _ = start(Request.application(lambda _: Response("done")))
    with send_request(role, b"") as sock:
        assert sock.recv(100) == b""


def test_the_connection_limit_closes_the_longest_idle_connection_and_no_running_request(
    start: Start, view: BlockedView, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(server, "MAX_CONNECTIONS", 3)
    role, _ = start(view.application)
    with send_request(role) as running:
        assert view.started.acquire(timeout=20)
        with send_request(role, b"") as oldest, send_request(role, b"") as newer, send_request(role) as late:
            assert read_all(oldest).startswith(b"HTTP/1.1 503 ")
            view.finish.set()
            newer.sendall(REQUEST)
            assert all(read_all(sock).endswith(b"done") for sock in (running, newer, late))


@pytest.mark.process
@pytest.mark.parametrize(("limit", "value"), [("MAX_QUEUED", 1), ("STALL_TIMEOUT_S", 0.2), ("QUEUE_TIMEOUT_S", 0.2)])
def test_a_queue_limit_causes_503_and_the_refused_request_never_runs(
    start: Start, view: BlockedView, monkeypatch: pytest.MonkeyPatch, limit: str, value: float
) -> None:
    monkeypatch.setattr(server, "THREADS", 1)
    monkeypatch.setattr(server, "RETRY_AFTER_S", 0)
    role, _ = start(view.application)
    with send_request(role) as running:
        assert view.started.acquire(timeout=20)
        monkeypatch.setattr(server, limit, value)
        with send_request(role, HEALTH) as first, send_request(role, REQUEST.replace(b"/page", b"/api/x")) as second:
            head, _, body = read_all(second).partition(b"\r\n\r\n")
            assert head.startswith(b"HTTP/1.1 503 ")
            assert b"Retry-After: " in head
            assert json.loads(body)["type"] == "urn:orderwright:problem:temporary-failure"
            with send_request(role, HEALTH) as probe:
                assert read_all(probe).startswith(b"HTTP/1.1 503 ")
            view.finish.set()
            read_all(first)
        assert read_all(running).endswith(b"done")
    await_that(lambda: is_ready(role))
    assert not view.started.acquire(blocking=False)


def is_ready(role: WebProcess) -> bool:
    with send_request(role, HEALTH) as sock:
        return read_all(sock).endswith(b"ok\n")
