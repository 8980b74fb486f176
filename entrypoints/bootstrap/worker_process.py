"""Build the worker process, which executes order processing jobs such as capturing a payment.

The process also runs a message broker consumer, which tells the worker when new jobs are ready.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from orderwright.application.breakers.rate_limiter import CallRates, RateLimiter
from orderwright.application.breakers.shared_breakers import SharedBreakers
from orderwright.application.diagnostics.heartbeat_probes import HeartbeatPort
from orderwright.application.engine.telemetry import Telemetry
from orderwright.application.engine.wakeups import SendWakeUps, WakeUpSender
from orderwright.application.ports.messaging import Consumer, Inbound, Publisher
from orderwright.application.settings.runtime_settings import EffectiveSettings
from orderwright.application.settings.watcher import SettingsWatcher
from orderwright.domain.errors import UndecodableMessage
from orderwright.domain.process.jobs import Step
from orderwright.entrypoints.bootstrap.process_config import breaker_limits, worker_settings
from orderwright.entrypoints.bootstrap.queue_names import DEAD_QUEUE
from orderwright.entrypoints.process_tuning import raise_open_file_limit, tune_gc
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.messaging.broker import Broker
from orderwright.infrastructure.messaging.dead_letter_sender import DeadLetterSender
from orderwright.infrastructure.messaging.wakeups import decode_wakeups, queue_of
from orderwright.infrastructure.postgres.dead_letters import PostgresDeadLetters
from orderwright.infrastructure.postgres.store import PostgresStore
from orderwright.workers.step_worker.broker_subscriptions import WakeUpQueues
from orderwright.workers.step_worker.mailbox import WakeUp
from orderwright.workers.step_worker.unknown_orders import UnknownOrderHandler
from orderwright.workers.step_worker.worker import StepWorker

if TYPE_CHECKING:
    from orderwright.workers.incoming_webhooks.inbox import InboxProcessor

POLL_INTERVAL_S = 5.0  # every publisher to these queues sends a notification, so polling can be infrequent
MIN_CEILING = 16
RESERVED_FILES = 256  # for the database, the broker and services with a fixed concurrency limit


def build_worker_process(  # noqa: PLR0913 - the worker's dependencies
    name: str,
    steps: Iterable[Step],
    *,
    live: SettingsWatcher,
    store: PostgresStore,
    gateways: DecryptingGateway,
    cooperative_services: frozenset[str],
    ceilings: Mapping[str, int],
    broker: Broker,
    send_wakeups: SendWakeUps,
    breakers: SharedBreakers,
    rates: CallRates,
    heartbeat: HeartbeatPort | None,
    telemetry: Telemetry,
    inbox: "InboxProcessor | None" = None,
) -> "WorkerProcess":
    """Build a worker for these steps that applies live settings changes."""
    settings = worker_settings(live.current(), name, frozenset(steps))
    dlq_publisher = broker.publisher()
    dead_letter = DeadLetterSender(publisher=dlq_publisher, queue=DEAD_QUEUE)
    queues = [queue_of(step) for step in sorted(settings.steps)]
    slow_polling_broker = replace(broker, settings=replace(broker.settings, poll_interval_s=POLL_INTERVAL_S))
    consumer = slow_polling_broker.consumer(queues, on_unreadable=dead_letter, prefetch=20)
    wake_up_sender = WakeUpSender(send_wakeups)
    rate_limiter = RateLimiter(breakers, rates)
    worker = StepWorker(
        store,
        gateways,
        wake_up_sender,
        settings,
        breakers=breakers,
        grants=rate_limiter,
        wakeups=WakeUpQueues(consumer, settings.steps, queue_of),
        heartbeat=heartbeat,
        telemetry=telemetry,
        prepare=gateways.prepare,
        cooperative_services=cooperative_services,
        ceilings=fit_to_open_file_limit(ceilings),
        save_saturation=store.save_saturation,
    )
    if telemetry.metrics:
        telemetry.metrics.export_limits(worker.calls.limits)

    def apply_settings(effective: EffectiveSettings) -> None:
        breakers.set_limits(breaker_limits(effective.settings))
        rate_limiter.set_rates(effective.rates)
        worker.apply_settings(worker_settings(effective, name, settings.steps))

    live.on_change(apply_settings)
    unknown_orders = UnknownOrderHandler(PostgresDeadLetters(store).unknown_orders, dead_letter)
    return WorkerProcess(worker, consumer, wake_up_sender, unknown_orders, dlq_publisher, inbox=inbox)


def fit_to_open_file_limit(ceilings: Mapping[str, int]) -> dict[str, int]:
    """Lower the concurrency ceilings if the process cannot open a socket for every call."""
    total_calls = sum(ceilings.values())
    sockets = raise_open_file_limit(total_calls + RESERVED_FILES) - RESERVED_FILES
    return {
        name: min(ceiling, max(MIN_CEILING, ceiling * sockets // total_calls)) for name, ceiling in ceilings.items()
    }


class WorkerProcess:
    """Starts and stops a worker with its helper threads. Wake-ups for unknown orders go to `dlq_publisher`."""

    def __init__(
        self,
        worker: StepWorker,
        consumer: Consumer,
        wake_up_sender: WakeUpSender,
        unknown_orders: UnknownOrderHandler,
        dlq_publisher: Publisher,
        *,
        inbox: "InboxProcessor | None" = None,
    ) -> None:
        self._inbox = inbox
        self.worker = worker
        self._consumer = consumer
        self._wake_up_sender = wake_up_sender
        self._unknown_orders = unknown_orders
        self._dlq_publisher = dlq_publisher

    def run(self) -> bool:
        """Run until `stop`, consuming wake-ups until the worker has drained. Return whether it drained in time."""
        tune_gc()
        self._unknown_orders.start()
        self._wake_up_sender.start(self.worker.fail)
        self._consumer.start(self._on_message)
        if self._inbox:
            self._inbox.start()
        try:
            return self.worker.run()
        finally:
            if self._inbox:
                self._inbox.stop()
            self._consumer.stop(3.0)
            self._unknown_orders.stop(3.0)
            self._wake_up_sender.stop(3.0)
            self._dlq_publisher.close()

    def stop(self) -> None:
        """Request a graceful shutdown. Safe to call from a signal handler."""
        self.worker.stop()

    def _on_message(self, inbound: Inbound) -> None:
        batch = decode_wakeups(inbound.body)
        if batch.step not in set(Step):
            raise UndecodableMessage(f"step {batch.step!r} is unknown to this version of Orderwright")
        on_no_jobs = lambda: self._unknown_orders.submit(inbound, batch.orders)  # noqa: E731 - a small callback
        self.worker.mailbox.put(WakeUp(batch.orders, inbound.ack, on_no_jobs))
