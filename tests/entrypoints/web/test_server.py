"""The server by itself, with applications that a test makes."""

import socket
from collections.abc import Callable, Iterator
from threading import Event, Thread
from typing import TYPE_CHECKING

import pytest
from werkzeug.wrappers import Request, Response

from orderwright.application.support.health import NullHeartbeat
from orderwright.entrypoints.web import server
from orderwright.entrypoints.web.role import Offer, WebRole
from orderwright.entrypoints.web.server import Address
from tests.waiting import await_that

if TYPE_CHECKING:
    from wsgiref.types import WSGIApplication

ASK = b"GET /page HTTP/1.1\r\nHost: x\r\nConnection: close\r\nX-Forwarded-For: 192.0.2.1\r\n\r\n"

Start = Callable[["WSGIApplication"], tuple[WebRole, list[bool]]]


def all_of(line: socket.socket) -> bytes:
    """What comes until the connection ends."""
    return b"".join(iter(lambda: line.recv(1000), b""))


@pytest.fixture
def start() -> Iterator[Start]:
    """Returns the role and, at its end, whether it has drained."""
    begun = []

    def start(application: "WSGIApplication") -> tuple[WebRole, list[bool]]:
        role, drained = WebRole([Offer("", application)], Address(), grace_s=2, pulse=NullHeartbeat()), []
        thread = Thread(target=lambda: drained.append(role.run()), daemon=True)
        thread.start()
        begun.append((role, thread))
        return role, drained

    yield start
    for role, thread in begun:
        role.stop()
        role.stop()
        thread.join(20)
        assert not thread.is_alive()


def ask(role: WebRole, what: bytes = ASK) -> socket.socket:
    line = socket.create_connection(("127.0.0.1", role.port), 20)
    line.sendall(what)
    return line


def test_an_application_sees_who_has_come_through_a_proxy(start: Start) -> None:
    role, _ = start(Request.application(lambda request: Response(request.headers["X-Forwarded-For"])))
    with ask(role) as line:
        answer = all_of(line)
    assert answer.endswith(b"192.0.2.1")
    assert b"waitress" not in answer.lower()


def test_what_was_begun_is_answered_before_the_end_and_nothing_new_is_taken(start: Start) -> None:
    begun, finish = Event(), Event()

    def slowly(_: Request) -> Response:
        begun.set()
        finish.wait(20)
        return Response("done")

    role, drained = start(Request.application(slowly))
    with ask(role) as line, ask(role, ASK[:20]) as half:
        assert begun.wait(20)
        role.stop()
        assert half.recv(100) == b""
        with pytest.raises(OSError, match="refused"):
            ask(role)
        finish.set()
        assert all_of(line).endswith(b"done")
    await_that(lambda: drained == [True])


def test_who_takes_longer_than_the_grace_time_is_left(start: Start) -> None:
    begun, finish = Event(), Event()

    def slowly(_: Request) -> Response:
        begun.set()
        finish.wait(20)
        return Response("done")

    role, drained = start(Request.application(slowly))
    with ask(role):
        assert begun.wait(20)
        role.stop()
        await_that(lambda: drained == [False])
    finish.set()


def test_who_says_nothing_for_a_while_is_cut_off(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "IDLE_S", 1)
    role, _ = start(Request.application(lambda _: Response("done")))
    with ask(role, b"") as line:
        assert line.recv(100) == b""


def test_beyond_so_many_connections_the_next_one_waits(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "MOST_CONNECTIONS", 5)
    role, _ = start(Request.application(lambda _: Response("done")))
    idle = [ask(role, b"") for _ in range(5)]
    with ask(role) as late:
        late.settimeout(0.5)
        with pytest.raises(TimeoutError):
            late.recv(100)
        late.settimeout(20)
        for line in idle:
            line.close()
        assert all_of(late).endswith(b"done")
