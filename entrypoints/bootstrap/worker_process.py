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
from orderwright.application.ports.messaging import DEAD_QUEUE
from orderwright.application.settings.runtime_settings import EffectiveSettings
from orderwright.application.settings.watcher import SettingsWatcher
from orderwright.domain.process.jobs import Step
from orderwright.entrypoints.bootstrap.process_config import breaker_limits, worker_settings
from orderwright.entrypoints.process_tuning import fit_to_open_file_limit, tune_gc
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.messaging.broker import Broker
from orderwright.infrastructure.messaging.dead_letter_sender import DeadLetterSender
from orderwright.infrastructure.messaging.wakeups import decode_wakeups, queue_of
from orderwright.infrastructure.postgres.dead_letters import PostgresDeadLetters
from orderwright.infrastructure.postgres.store import PostgresStore
from orderwright.workers.step_worker.broker_subscriptions import WakeUpQueues
from orderwright.workers.step_worker.process import WorkerProcess
from orderwright.workers.step_worker.unknown_orders import UnknownOrderHandler
from orderwright.workers.step_worker.worker import StepWorker

if TYPE_CHECKING:
    from orderwright.workers.incoming_webhooks.inbox import InboxProcessor

POLL_INTERVAL_S = 5.0  # every publisher to these queues sends a notification, so polling can be infrequent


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
) -> WorkerProcess:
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
    return WorkerProcess(
        worker,
        consumer,
        wake_up_sender,
        unknown_orders,
        dlq_publisher,
        decode=decode_wakeups,
        before_start=tune_gc,
        inbox=inbox,
    )
