"""Run a step worker together with the broker consumer that tells it when new jobs are ready.

When a broker message announces a job that the worker cannot find, a background thread looks up the job's order. If the
order does not exist, the thread sends the message to the dead-letter queue. An operator can then investigate where the
message came from. Order processing does not depend on this check, so the thread skips messages when it cannot keep up.
"""

import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from queue import Empty, Full, Queue
from typing import TYPE_CHECKING

import structlog

from orderwright.application.engine.wakeups import WakeUpSender
from orderwright.application.ports.messaging import Consumer, Inbound, Publisher, WakeUpBatch
from orderwright.domain.errors import BrokerUnavailable, StoreUnavailable, UndecodableMessage
from orderwright.domain.process.core.jobs import Step
from orderwright.workers.step_worker.mailbox import WakeUp
from orderwright.workers.step_worker.worker import StepWorker

if TYPE_CHECKING:
    from orderwright.workers.incoming_webhooks.inbox import InboxProcessor

log = structlog.get_logger()

MAX_PENDING_CHECKS = 100
POLL_INTERVAL_S = 0.5


@dataclass(kw_only=True, eq=False)
class WorkerProcess:
    """Starts and stops a worker with its helper threads. Wake-ups for unknown orders go to `dlq_publisher`."""

    worker: StepWorker
    consumer: Consumer
    wake_up_sender: WakeUpSender
    unknown_orders: "UnknownOrderHandler"
    dlq_publisher: Publisher
    decode: Callable[[bytes], WakeUpBatch]
    before_start: Callable[[], object]
    inbox: "InboxProcessor | None"

    def run(self) -> bool:
        """Run until `stop`, consuming wake-ups until the worker has drained. Return whether it drained in time."""
        self.before_start()
        self.unknown_orders.start()
        self.wake_up_sender.start(self.worker.fail)
        self.consumer.start(self._on_message)
        if self.inbox:
            self.inbox.start()
        try:
            return self.worker.run()
        finally:
            if self.inbox:
                self.inbox.stop()
            self.consumer.stop(3.0)
            self.unknown_orders.stop(3.0)
            self.wake_up_sender.stop(3.0)
            self.dlq_publisher.close()

    def stop(self) -> None:
        """Request a graceful shutdown. Safe to call from a signal handler."""
        self.worker.stop()

    def _on_message(self, inbound: Inbound) -> None:
        batch = self.decode(inbound.body)
        if batch.step not in set(Step):
            raise UndecodableMessage(f"step {batch.step!r} is unknown to this version of Orderwright")
        on_no_jobs = lambda: self.unknown_orders.submit(inbound, batch.orders)  # noqa: E731 - a small callback
        self.worker.mailbox.put(WakeUp(batch.orders, inbound.ack, on_no_jobs))


class UnknownOrderHandler:
    """Background checker. `find_unknown` returns the IDs that do not exist; `dead_letter` stores a message copy."""

    def __init__(
        self, find_unknown: Callable[[Sequence[str]], Sequence[str]], dead_letter: Callable[[Inbound, str], None]
    ) -> None:
        self._find_unknown = find_unknown
        self._dead_letter = dead_letter
        self._wakeups: Queue[tuple[Inbound, Sequence[str]]] = Queue(MAX_PENDING_CHECKS)
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, name="unknown-orders", daemon=True)

    def start(self) -> None:
        """Start the background thread."""
        self._thread.start()

    def stop(self, timeout_s: float) -> bool:
        """Stop the background thread. Return whether it exited within the timeout."""
        self._stop.set()
        self._thread.join(timeout_s)
        return not self._thread.is_alive()

    def submit(self, inbound: Inbound, orders: Sequence[str]) -> None:
        """Queue a check of an acknowledged wake-up for which no job was claimed. Never blocks."""
        with suppress(Full):
            self._wakeups.put_nowait((inbound, orders))

    def _run(self) -> None:
        while not self._stop.is_set():
            try:
                inbound, orders = self._wakeups.get(timeout=POLL_INTERVAL_S)
            except Empty:
                continue
            try:
                unknown = self._find_unknown(orders)
                if unknown:
                    more = f" and {len(unknown) - 1} more" if len(unknown) > 1 else ""
                    self._dead_letter(inbound, f"unknown order {unknown[0]!r}{more}")
            except (StoreUnavailable, BrokerUnavailable) as error:
                log.info("failed to check a wake-up for unknown orders", reason=error.reason)
