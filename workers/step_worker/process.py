"""Run a step worker together with the broker consumer that tells it when new jobs are ready."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from orderwright.application.pipeline.engine.wakeups import WakeUpSender
from orderwright.application.pipeline.ports.messaging import Consumer, Inbound, Publisher, WakeUpBatch
from orderwright.domain.errors import UndecodableMessage
from orderwright.domain.process.core.jobs import Step
from orderwright.workers.step_worker.mailbox import WakeUp
from orderwright.workers.step_worker.unknown_orders import UnknownOrderHandler
from orderwright.workers.step_worker.worker import StepWorker

if TYPE_CHECKING:
    from orderwright.workers.incoming_webhooks.inbox import InboxProcessor


@dataclass(kw_only=True, eq=False)
class WorkerProcess:
    """Starts and stops a worker with its helper threads. Wake-ups for unknown orders go to `dlq_publisher`."""

    worker: StepWorker
    consumer: Consumer
    wake_up_sender: WakeUpSender
    unknown_orders: UnknownOrderHandler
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
        self.worker.mailbox.put(WakeUp(batch.orders, inbound.ack, on_no_jobs, [Step(batch.step)]))
