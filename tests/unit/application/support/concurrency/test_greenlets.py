"""Tests for the greenlet scheduler that runs concurrent network calls in one thread."""

import socket
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import ExitStack, closing
from typing import Any

import pytest

from orderwright.application.support.concurrency.greenlets import (
    READABLE,
    GreenletScheduler,
    run_blocking,
    wait_until_ready,
)
from tests.kit.greenlet_future import submit_greenlet
from tests.kit.waiting import await_that

Pairs = Callable[[], tuple[socket.socket, socket.socket]]


class Harness:
    """A scheduler that records fatal errors and returns futures for its tasks."""

    def __init__(self) -> None:
        self.errors: list[BaseException] = []
        self.scheduler = GreenletScheduler(self.errors.append)

    def submit(self, work: Callable[[], Any]) -> Future[Any]:
        return submit_greenlet(self.scheduler, work)


@pytest.fixture
def harness() -> Iterator[Harness]:
    harness = Harness()
    yield harness
    harness.scheduler.close()
    assert not harness.errors


@pytest.fixture
def pairs() -> Iterator[Pairs]:
    """Provide a factory for connected socket pairs."""
    with ExitStack() as stack:

        def pair() -> tuple[socket.socket, socket.socket]:
            local, peer = socket.socketpair()
            return stack.enter_context(closing(local)), stack.enter_context(closing(peer))

        yield pair


def deadline_in(seconds: float = 30.0) -> float:
    return time.monotonic() + seconds


def test_hundreds_of_greenlets_wait_concurrently_in_one_thread(harness: Harness, pairs: Pairs) -> None:
    sockets = [pairs() for _ in range(300)]
    threads = set()

    def read(sock: socket.socket) -> bytes:
        assert wait_until_ready(sock, READABLE, deadline_in())
        threads.add(threading.get_ident())
        return sock.recv(10)

    results = [harness.submit(lambda sock=local: read(sock)) for local, _ in sockets]
    await_that(lambda: len(harness.scheduler.sockets.waiting) == 300)
    for number in reversed(range(300)):
        sockets[number][1].send(b"%d" % number)
        assert results[number].result(30) == b"%d" % number
    assert len(threads) == 1


def test_timeout_affects_only_its_own_greenlet(harness: Harness, pairs: Pairs) -> None:
    (short_wait, _), (long_wait, peer) = pairs(), pairs()
    waiter = harness.submit(lambda: wait_until_ready(long_wait, READABLE, deadline_in()))
    assert harness.submit(lambda: wait_until_ready(short_wait, READABLE, deadline_in(0.05))).result(30) is False
    assert not waiter.done()
    peer.send(b"!")
    assert waiter.result(30) is True


def test_available_data_takes_precedence_over_an_expired_deadline(harness: Harness, pairs: Pairs) -> None:
    local, peer = pairs()
    peer.send(b"!")
    assert harness.submit(lambda: wait_until_ready(local, READABLE, deadline_in(-1))).result(30) is True
    assert wait_until_ready(local, READABLE, deadline_in(-1))


def test_data_received_while_the_scheduler_is_blocked_is_not_a_timeout(harness: Harness, pairs: Pairs) -> None:
    (local, peer), gate, until = pairs(), threading.Event(), deadline_in(0.05)

    def wait_and_block() -> Future[Any]:
        """Submit both in the scheduler's thread, so that it cannot check the deadline between them."""
        waiter = harness.submit(lambda: wait_until_ready(local, READABLE, until))
        harness.submit(lambda: gate.wait(30))
        return waiter

    waiter = harness.submit(wait_and_block).result(30)
    await_that(lambda: harness.scheduler.sockets.waiting)
    await_that(lambda: time.monotonic() > until)
    peer.send(b"!")
    gate.set()
    assert waiter.result(30) is True


def test_frequent_callbacks_do_not_starve_sockets(harness: Harness, pairs: Pairs) -> None:
    (local, peer), stop = pairs(), threading.Event()

    def offload_repeatedly() -> None:
        while not stop.is_set():
            run_blocking(lambda: None)

    busy = [harness.submit(offload_repeatedly) for _ in range(8)]
    waiter = harness.submit(lambda: wait_until_ready(local, READABLE, deadline_in()))
    await_that(lambda: harness.scheduler.sockets.waiting)
    peer.send(b"!")
    assert waiter.result(30) is True
    stop.set()
    assert all(future.result(30) is None for future in busy)


def test_offloaded_call_does_not_block_other_greenlets(harness: Harness) -> None:
    gate = threading.Event()
    waiter = harness.submit(lambda: run_blocking(lambda: (gate.wait(30), threading.get_ident())))
    scheduler_thread = harness.submit(threading.get_ident).result(30)
    assert not waiter.done()
    gate.set()
    opened, helper_thread = waiter.result(30)
    assert opened
    assert helper_thread != scheduler_thread


def test_error_in_an_offloaded_call_is_raised_in_the_greenlet(harness: Harness) -> None:
    with pytest.raises(ZeroDivisionError):
        harness.submit(lambda: run_blocking(lambda: 1 // 0)).result(30)


def test_calls_run_inline_outside_a_greenlet(pairs: Pairs) -> None:
    local, _ = pairs()
    assert run_blocking(threading.get_ident) == threading.get_ident()
    assert not wait_until_ready(local, READABLE, deadline_in(0.01))


def test_blocking_greenlet_is_reported_as_busy_time(harness: Harness) -> None:
    gate = threading.Event()
    assert harness.scheduler.busy_s() == 0
    done = harness.submit(lambda: gate.wait(30))
    await_that(lambda: harness.scheduler.busy_s() > 0.05)
    gate.set()
    assert done.result(30)
    await_that(lambda: harness.scheduler.busy_s() == 0)


def test_thread_exits_after_the_last_greenlet(pairs: Pairs) -> None:
    before, harness = set(threading.enumerate()), Harness()
    (thread,) = set(threading.enumerate()) - before
    local, peer = pairs()
    waiter = harness.submit(lambda: wait_until_ready(local, READABLE, deadline_in()))
    await_that(lambda: harness.scheduler.sockets.waiting)
    harness.scheduler.close()
    assert thread.is_alive()
    peer.send(b"!")
    thread.join(30)
    assert not thread.is_alive()
    assert waiter.result(0)


def test_fatal_scheduler_error_is_reported() -> None:
    harness = Harness()
    harness.scheduler.start(lambda: 1 // 0)
    await_that(lambda: [type(error) for error in harness.errors] == [ZeroDivisionError])
