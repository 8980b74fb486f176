"""HTTP server limits and graceful shutdown, with minimal WSGI applications."""

import socket
from collections.abc import Callable, Iterator
from contextlib import suppress
from threading import Event, Thread
from typing import TYPE_CHECKING

import pytest
from werkzeug.wrappers import Request, Response

from orderwright.application.support.heartbeat_probes import NullHeartbeat
from orderwright.entrypoints.web import server
from orderwright.entrypoints.web.server import Address
from orderwright.entrypoints.web.web_process import Mount, WebProcess
from tests.waiting import await_that

if TYPE_CHECKING:
    from wsgiref.types import WSGIApplication

REQUEST = b"GET /page HTTP/1.1\r\nHost: x\r\nConnection: close\r\nX-Forwarded-For: 192.0.2.1\r\n\r\n"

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


def test_shutdown_finishes_in_flight_requests_and_rejects_new_ones(start: Start) -> None:
    started, finish = Event(), Event()

    def slow_view(_: Request) -> Response:
        started.set()
        finish.wait(20)
        return Response("done")

    role, drained = start(Request.application(slow_view))
    with send_request(role) as sock, send_request(role, REQUEST[:20]) as half:
        assert started.wait(20)
        role.stop()
        with suppress(ConnectionResetError):  # the kernel resets a connection that is closed with unread data
            assert half.recv(100) == b""
        with pytest.raises(OSError, match="refused"):
            send_request(role)
        finish.set()
        assert read_all(sock).endswith(b"done")
    await_that(lambda: drained == [True])


def test_shutdown_abandons_requests_after_the_grace_period(start: Start) -> None:
    started, finish = Event(), Event()

    def slow_view(_: Request) -> Response:
        started.set()
        finish.wait(20)
        return Response("done")

    role, drained = start(Request.application(slow_view))
    with send_request(role):
        assert started.wait(20)
        role.stop()
        await_that(lambda: drained == [False])
    finish.set()


def test_idle_connection_is_closed(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "IDLE_TIMEOUT_S", 1)
    role, _ = start(Request.application(lambda _: Response("done")))
    with send_request(role, b"") as sock:
        assert sock.recv(100) == b""


def test_connections_over_the_limit_wait(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "MAX_CONNECTIONS", 5)
    role, _ = start(Request.application(lambda _: Response("done")))
    idle = [send_request(role, b"") for _ in range(5)]
    with send_request(role) as late:
        late.settimeout(0.5)
        with pytest.raises(TimeoutError):
            late.recv(100)
        late.settimeout(20)
        for sock in idle:
            sock.close()
        assert read_all(late).endswith(b"done")
