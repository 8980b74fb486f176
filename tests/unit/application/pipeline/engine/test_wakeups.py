"""Test that notifying workers of new jobs neither fails nor blocks the caller during a broker outage."""

import threading
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor

import pytest

from orderwright.application.pipeline.engine.wakeups import COOLDOWN_S, PacedSender, WakeUpSender, best_effort
from orderwright.domain.errors import BrokerUnavailable
from tests.kit.waiting import await_that

TIMEOUT_S = 20.0


class FakeBroker:
    def __init__(self) -> None:
        self.unavailable = False
        self.calls: list[list[tuple[str, str]]] = []

    def send(self, pairs: Iterable[tuple[str, str]]) -> None:
        self.calls.append(list(pairs))
        if self.unavailable:
            raise BrokerUnavailable("away")


def test_wake_ups_are_sent() -> None:
    broker = FakeBroker()
    best_effort(broker.send)([("risk", "o1")])
    assert broker.calls == [[("risk", "o1")]]


def test_empty_batch_does_not_call_the_broker() -> None:
    broker = FakeBroker()
    best_effort(broker.send)(iter(()))
    assert broker.calls == []


def test_broker_error_is_suppressed_and_starts_a_cooldown() -> None:
    broker, now = FakeBroker(), [0.0]
    send = best_effort(broker.send, lambda: now[0])
    broker.unavailable = True
    send([("risk", "o1")])
    broker.unavailable = False
    send([("risk", "o2")])
    assert len(broker.calls) == 1
    now[0] = COOLDOWN_S
    send([("risk", "o3")])
    assert broker.calls[1:] == [[("risk", "o3")]]


class HangingBroker(FakeBroker):
    """Blocks each call until `unblock` is set."""

    def __init__(self) -> None:
        super().__init__()
        self.unblock = threading.Event()

    def send(self, pairs: Iterable[tuple[str, str]]) -> None:
        super().send(pairs)
        assert self.unblock.wait(TIMEOUT_S)


def test_wake_ups_are_buffered_up_to_capacity_while_the_broker_hangs() -> None:
    broker = HangingBroker()
    sender = WakeUpSender(broker.send, capacity=3)
    sender.start(must_not_be_called)
    sender([("risk", "o1")])
    await_that(lambda: len(broker.calls) == 1, within_s=TIMEOUT_S)
    sender([("risk", "o2")])
    sender([("risk", "o3"), ("risk", "o4"), ("risk", "too many"), ("risk", "too many")])
    broker.unblock.set()
    assert sender.stop(TIMEOUT_S)
    assert broker.calls == [[("risk", "o1")], [("risk", "o2"), ("risk", "o3"), ("risk", "o4")]]


def test_stop_times_out_while_the_broker_hangs() -> None:
    broker = HangingBroker()
    sender = WakeUpSender(broker.send)
    sender.start(must_not_be_called)
    sender([("risk", "o1")])
    assert not sender.stop(0.01)
    broker.unblock.set()
    assert sender.stop(TIMEOUT_S)


def test_each_unexpected_error_reaches_the_failure_callback() -> None:
    def fails(_pairs: Iterable[tuple[str, str]]) -> None:
        raise ValueError("unexpected")

    errors: list[BaseException] = []
    sender = WakeUpSender(fails)
    sender.start(errors.append)
    sender([("risk", "o1")])
    await_that(lambda: bool(errors), within_s=TIMEOUT_S)
    sender([("risk", "o2")])
    assert sender.stop(TIMEOUT_S)
    assert len(errors) == 2


def test_stop_before_start_succeeds() -> None:
    sender = WakeUpSender(must_not_be_called)
    assert sender.stop(TIMEOUT_S)


def test_paced_sender_sends_each_wake_up_of_many_threads_once() -> None:
    broker = FakeBroker()
    sender = PacedSender(broker.send)
    pairs = [("risk", f"o{number:04}") for number in range(1000)]
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda pair: sender([pair]), pairs))
    await_that(lambda: sorted(pair for call in broker.calls for pair in call) == pairs, within_s=TIMEOUT_S)
    assert len(broker.calls) < len(pairs)


def test_paced_sender_sends_at_once_if_no_thread_can_start(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(_timer: threading.Timer) -> None:
        raise RuntimeError("can't create new thread at interpreter shutdown")

    monkeypatch.setattr(threading.Timer, "start", refuse)
    broker = FakeBroker()
    sender = PacedSender(broker.send)
    for _ in range(100):
        sender([("risk", "o1")])
    assert len(broker.calls) == 100


def must_not_be_called(unexpected: object) -> None:
    raise AssertionError(unexpected)
