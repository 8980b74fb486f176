"""Strands: one thread makes many calls, and each of them behaves as if it were alone."""

import socket
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import ExitStack, closing
from typing import Any

import pytest

from orderwright.application.support.greenlets import READABLE, GreenletScheduler, aside, until_ready
from tests.strand import begun
from tests.waiting import await_that

Pairs = Callable[[], tuple[socket.socket, socket.socket]]


class Own:
    """Strands of a test, and what became of their work."""

    def __init__(self) -> None:
        self.errors: list[BaseException] = []
        self.strands = GreenletScheduler(self.errors.append)

    def do(self, work: Callable[[], Any]) -> Future[Any]:
        return begun(self.strands, work)


@pytest.fixture
def own() -> Iterator[Own]:
    own = Own()
    yield own
    own.strands.close()
    assert not own.errors


@pytest.fixture
def pairs() -> Iterator[Pairs]:
    """Makes two sockets that are connected with each other."""
    with ExitStack() as stack:

        def pair() -> tuple[socket.socket, socket.socket]:
            one, other = socket.socketpair()
            return stack.enter_context(closing(one)), stack.enter_context(closing(other))

        yield pair


def soon(seconds: float = 30.0) -> float:
    return time.monotonic() + seconds


def test_hundreds_wait_in_one_thread_and_each_goes_on_when_its_socket_is_ready(own: Own, pairs: Pairs) -> None:
    sockets = [pairs() for _ in range(300)]
    threads = set()

    def read(sock: socket.socket) -> bytes:
        assert until_ready(sock, READABLE, soon())
        threads.add(threading.get_ident())
        return sock.recv(10)

    results = [own.do(lambda sock=ours: read(sock)) for ours, _ in sockets]
    await_that(lambda: len(own.strands.sockets.waiting) == 300)
    for number in reversed(range(300)):
        sockets[number][1].send(b"%d" % number)
        assert results[number].result(30) == b"%d" % number
    assert len(threads) == 1


def test_who_waits_too_long_is_told_and_the_others_go_on_waiting(own: Own, pairs: Pairs) -> None:
    (late, _), (patient, other) = pairs(), pairs()
    waits = own.do(lambda: until_ready(patient, READABLE, soon()))
    assert own.do(lambda: until_ready(late, READABLE, soon(0.05))).result(30) is False
    assert not waits.done()
    other.send(b"!")
    assert waits.result(30) is True


def test_what_has_come_counts_although_the_time_is_over(own: Own, pairs: Pairs) -> None:
    ours, other = pairs()
    other.send(b"!")
    assert own.do(lambda: until_ready(ours, READABLE, soon(-1))).result(30) is True
    assert until_ready(ours, READABLE, soon(-1))


def test_what_came_while_the_thread_was_held_up_counts(own: Own, pairs: Pairs) -> None:
    (ours, other), gate, until = pairs(), threading.Event(), soon(0.05)
    waits = own.do(lambda: until_ready(ours, READABLE, until))
    await_that(lambda: own.strands.sockets.waiting)
    own.do(lambda: gate.wait(30))
    await_that(lambda: time.monotonic() > until)
    other.send(b"!")
    gate.set()
    assert waits.result(30) is True


def test_who_comes_back_again_and_again_keeps_no_socket_waiting(own: Own, pairs: Pairs) -> None:
    (ours, other), over = pairs(), threading.Event()

    def restless() -> None:
        while not over.is_set():
            aside(lambda: None)

    busy = [own.do(restless) for _ in range(8)]
    waits = own.do(lambda: until_ready(ours, READABLE, soon()))
    await_that(lambda: own.strands.sockets.waiting)
    other.send(b"!")
    assert waits.result(30) is True
    over.set()
    assert all(one.result(30) is None for one in busy)


def test_what_is_done_aside_keeps_nobody_waiting(own: Own) -> None:
    gate = threading.Event()
    waits = own.do(lambda: aside(lambda: (gate.wait(30), threading.get_ident())))
    mine = own.do(threading.get_ident).result(30)
    assert not waits.done()
    gate.set()
    opened, theirs = waits.result(30)
    assert opened
    assert theirs != mine


def test_an_error_aside_is_raised_in_the_strand(own: Own) -> None:
    with pytest.raises(ZeroDivisionError):
        own.do(lambda: aside(lambda: 1 // 0)).result(30)


def test_in_an_ordinary_thread_everything_is_done_on_the_spot(pairs: Pairs) -> None:
    ours, _ = pairs()
    assert aside(threading.get_ident) == threading.get_ident()
    assert not until_ready(ours, READABLE, soon(0.01))


def test_a_strand_that_lets_no_other_go_on_is_noticed(own: Own) -> None:
    gate = threading.Event()
    assert own.strands.busy_s() == 0
    done = own.do(lambda: gate.wait(30))
    await_that(lambda: own.strands.busy_s() > 0.05)
    gate.set()
    assert done.result(30)
    await_that(lambda: own.strands.busy_s() == 0)


def test_the_thread_ends_after_the_last_strand(pairs: Pairs) -> None:
    before, own = set(threading.enumerate()), Own()
    (thread,) = set(threading.enumerate()) - before
    ours, other = pairs()
    waits = own.do(lambda: until_ready(ours, READABLE, soon()))
    await_that(lambda: own.strands.sockets.waiting)
    own.strands.close()
    assert thread.is_alive()
    other.send(b"!")
    thread.join(30)
    assert not thread.is_alive()
    assert waits.result(0)


def test_an_error_that_ends_the_thread_is_told() -> None:
    own = Own()
    own.strands.start(lambda: 1 // 0)
    await_that(lambda: [type(error) for error in own.errors] == [ZeroDivisionError])
