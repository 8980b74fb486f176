"""Test harness that publishes and consumes messages continuously, tracking losses, duplicates and stalls."""

import threading
from collections.abc import Callable
from time import monotonic
from types import TracebackType
from typing import Self

from orderwright.application.pipeline.ports.messaging import Inbound, Outbound
from orderwright.domain.errors import BrokerUnavailable
from orderwright.infrastructure.messaging.broker import Broker
from tests.kit.waiting import await_that, comes_true

BATCH = 5
PUBLISH_INTERVAL_S = 0.01
TIMEOUT_S = 90.0


class MessageStream:
    """Publish sequence numbers, resending any that the broker did not confirm."""

    def __init__(self, broker: Broker, queue: str) -> None:
        self._broker = broker
        self.queue = queue
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._publish, name="stream", daemon=True)
        self._consumer = broker.consumer([queue], on_unreadable=self._on_unreadable)
        self._lock = threading.Lock()
        self.confirmed = 0
        self.received = set[int]()
        self.deliveries = 0
        self.unconfirmed = 0
        self.last_error = "no publish failed"
        self._sent_at = self._received_at = monotonic()
        self.publish_pause_s = self.receive_pause_s = 0.0

    def __enter__(self) -> Self:
        self._broker.declare([self.queue])
        self._consumer.start(self._receive)
        self._thread.start()
        self.await_progress()
        self.reset_pauses()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._stopping.set()
        self._thread.join(TIMEOUT_S)
        self._consumer.stop(TIMEOUT_S)

    def await_progress(self, count: int = 100) -> None:
        """Wait until `count` more messages have been confirmed and received."""
        target = self.confirmed + count
        await_that(lambda: self.confirmed >= target, self._state, within_s=TIMEOUT_S)
        await_that(lambda: len(self.received) >= target, self._state, within_s=TIMEOUT_S)

    def _state(self) -> str:
        publishing = "publishing" if self._thread.is_alive() else "publisher stopped"
        return (
            f"{publishing}: {self.confirmed} confirmed, {len(self.received)} received,"
            f" {self.unconfirmed} failed: {self.last_error}"
        )

    def reset_pauses(self) -> None:
        self.publish_pause_s = self.receive_pause_s = 0.0

    def missing(self) -> set[int]:
        """Wait for all confirmed messages and return the numbers of those that never arrive."""
        confirmed = range(self.confirmed)

        def outstanding() -> set[int]:
            with self._lock:
                return set(confirmed) - self.received

        comes_true(lambda: not outstanding(), within_s=TIMEOUT_S)
        return outstanding()

    def report(self, scenario: str) -> None:
        """Print statistics, visible with `pytest -s`. Asserts nothing."""
        duplicates = self.deliveries - len(self.received)
        print(  # noqa: T201
            f"\n{scenario}: nothing confirmed for {self.publish_pause_s:.1f} s,"
            f" nothing received for {self.receive_pause_s:.1f} s; {self.confirmed} confirmed,"
            f" {len(self.received)} received, {duplicates} duplicates, {self.unconfirmed} publishes failed"
        )

    def _publish(self) -> None:
        with self._broker.publisher() as publisher:
            while not self._stopping.wait(PUBLISH_INTERVAL_S):
                numbers = range(self.confirmed, self.confirmed + BATCH)
                self._attempt(lambda numbers=numbers: publisher.publish(self._messages(numbers)))  # type: ignore[misc]

    def _messages(self, numbers: range) -> list[Outbound]:
        return [Outbound(queue=self.queue, body=b"%d" % number) for number in numbers]

    def _attempt(self, publish: Callable[[], None]) -> None:
        try:
            publish()
        except BrokerUnavailable as error:
            self.unconfirmed += 1
            self.last_error = error.reason
            return
        self.confirmed += BATCH
        now = monotonic()
        self.publish_pause_s, self._sent_at = max(self.publish_pause_s, now - self._sent_at), now

    def _receive(self, inbound: Inbound) -> None:
        now = monotonic()
        self.receive_pause_s, self._received_at = max(self.receive_pause_s, now - self._received_at), now
        with self._lock:
            self.received.add(int(inbound.body))
        self.deliveries += 1
        inbound.ack()

    def _on_unreadable(self, inbound: Inbound, reason: str) -> None:
        raise AssertionError(reason)
