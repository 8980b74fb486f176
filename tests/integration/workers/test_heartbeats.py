"""Tests of the liveness and readiness heartbeats of each type of background process, including during outages."""

from collections.abc import Callable
from typing import Any

from orderwright.application.pipeline.ports.messaging import Inbound
from orderwright.domain.errors import StoreUnavailable
from orderwright.workers.dead_letter_consumer import DeadLetterConsumer
from orderwright.workers.intake.consumer import IntakeConsumer
from orderwright.workers.projector.projector import Projector
from orderwright.workers.relay.relay import Relay
from tests.integration.workers.running_role import running
from tests.kit.intake_fakes import FakeDeadLetters
from tests.kit.shop.pipeline import InProcessPipeline
from tests.kit.waiting import await_that


class UnavailableStore:
    """Store whose every method raises `StoreUnavailable`."""

    seconds_until_expiry = None

    def __getattr__(self, name: str) -> Callable[..., Any]:
        def call(*_: object, **__: object) -> Any:
            raise StoreUnavailable("away")

        return call


class FakeConsumer:
    """Broker consumer whose connection status is set by the test."""

    def __init__(self, *, connected: bool, last_loop_at: float) -> None:
        self.connected = connected
        self.last_loop_at = last_loop_at

    def start(self, on_message: Callable[[Inbound], None]) -> None:
        pass

    def pause(self, queues: object) -> None:
        pass

    def resume(self, queues: object) -> None:
        pass

    def stop(self, timeout_s: float) -> bool:
        return True


def test_worker_is_ready_while_lease_is_valid(shop: InProcessPipeline[Any, Any]) -> None:
    with running(lambda heartbeat: shop.worker(heartbeat=heartbeat)) as recorded:
        await_that(lambda: recorded.last() is True)
    assert recorded.last() is False


def test_worker_without_database_is_alive_but_not_ready(shop: InProcessPipeline[Any, Any]) -> None:
    with running(lambda heartbeat: shop.worker(store=UnavailableStore(), heartbeat=heartbeat)) as recorded:
        await_that(lambda: len(recorded.beats) >= 2)
    assert not any(reached for reached, _ in recorded.beats)


def test_relay_without_database_is_alive_but_not_ready() -> None:
    store: Any = UnavailableStore()
    with running(
        lambda heartbeat: Relay(store, lambda _pairs: None, lambda _step: None, heartbeat=heartbeat)
    ) as recorded:
        await_that(lambda: len(recorded.beats) >= 2)
    assert not any(reached for reached, _ in recorded.beats)


def test_projector_without_database_is_alive_but_not_ready() -> None:
    with running(lambda heartbeat: Projector(_UnavailableProjections(), heartbeat=heartbeat)) as recorded:
        await_that(lambda: len(recorded.beats) >= 2)
    assert not any(reached for reached, _ in recorded.beats)


class _UnavailableProjections:
    def advance(self, held: object = None) -> Any:
        raise StoreUnavailable("away")

    def close(self) -> None:
        pass


def test_dead_letter_consumer_reports_last_poll_and_connection_status() -> None:
    consumer = FakeConsumer(connected=False, last_loop_at=12.5)
    with running(
        lambda heartbeat: DeadLetterConsumer(consumer, lambda _message: 1, cleanup_interval_s=0.01, heartbeat=heartbeat)
    ) as recorded:
        await_that(lambda: (False, 12.5) in recorded.beats)
        consumer.connected = True
        await_that(lambda: (True, 12.5) in recorded.beats)


def test_intake_reports_last_poll_and_connection_status() -> None:
    consumer = FakeConsumer(connected=False, last_loop_at=12.5)
    replies: Any = _Replies()
    with running(
        lambda heartbeat: IntakeConsumer(consumer, _NoIntake(), replies, FakeDeadLetters(), heartbeat=heartbeat)
    ) as recorded:
        await_that(lambda: (False, 12.5) in recorded.beats)
        consumer.connected = True
        await_that(lambda: (True, 12.5) in recorded.beats)


class _NoIntake:
    def accept(self, batch: object, origins: object) -> Any:
        return []


class _Replies:
    def start(self) -> None:
        pass

    def stop(self, timeout_s: float) -> bool:
        return True
