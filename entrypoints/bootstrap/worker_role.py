"""A step worker and the consumer that fills its mailbox, as one role: put together here, from what the installation has."""

from collections.abc import Iterable
from dataclasses import replace

from orderwright.application.breakers.fleet import FleetBreakers
from orderwright.application.breakers.rate_limiter import CallRates, RateLimiter
from orderwright.application.engine.wakeups import SendWakeUps, WakeUpSender
from orderwright.application.ports.messaging import Consumer, Inbound, Publisher
from orderwright.application.settings.live import Effective
from orderwright.application.settings.watcher import SettingsWatcher
from orderwright.application.support.gc_tuning import tune_gc
from orderwright.application.support.health import HeartbeatPort
from orderwright.domain.errors import UndecodableMessage
from orderwright.domain.process.runs import Step
from orderwright.entrypoints.bootstrap.queues import DEAD_QUEUE
from orderwright.entrypoints.bootstrap.role_config import breaker_limits, worker_settings
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.messaging.broker import Broker
from orderwright.infrastructure.messaging.dead_letter_sender import DeadLetterSender
from orderwright.infrastructure.messaging.wakeup_codec import decode_wakeups
from orderwright.infrastructure.messaging.wakeups import queue_of
from orderwright.infrastructure.postgres.dead_letters import PostgresDeadLetters
from orderwright.infrastructure.postgres.store import PostgresStore
from orderwright.workers.step_worker.mailbox import WakeUp
from orderwright.workers.step_worker.unknown_orders import UnknownOrderHandler
from orderwright.workers.step_worker.wakeup_queues import WakeUpQueues
from orderwright.workers.step_worker.worker import StepWorker

TOLD_S = 5.0  # only we write to these queues, and tell of it: they need not be looked into often


def worker_role(  # noqa: PLR0913 - this is what a worker is made of
    name: str,
    steps: Iterable[Step],
    *,
    live: SettingsWatcher,
    store: PostgresStore,
    world: DecryptingGateway,
    together: frozenset[str],
    broker: Broker,
    announce: SendWakeUps,
    breakers: FleetBreakers,
    rates: CallRates,
    pulse: HeartbeatPort | None,
) -> "WorkerRole":
    """A worker for these steps that goes by the live settings."""
    settings = worker_settings(live.now(), name, frozenset(steps))
    dead = broker.publisher()
    bury = DeadLetterSender(publisher=dead, queue=DEAD_QUEUE)
    queues = [queue_of(step) for step in sorted(settings.steps)]
    told = replace(broker, settings=replace(broker.settings, poll_interval_s=TOLD_S))
    consumer = told.consumer(queues, on_unreadable=bury, prefetch=20)
    announcing = WakeUpSender(announce)
    rationing = RateLimiter(breakers, rates)
    worker = StepWorker(
        store,
        world,
        announcing,
        settings,
        breakers=breakers,
        grants=rationing,
        frames=WakeUpQueues(consumer, settings.steps, queue_of),
        pulse=pulse,
        prepare=world.prepare,
        together=together,
    )

    def adopt(now: Effective) -> None:
        breakers.change(breaker_limits(now.settings))
        rationing.adopt(now.rates)
        worker.adopt(worker_settings(now, name, settings.steps))

    live.on_change(adopt)
    strangers = UnknownOrderHandler(PostgresDeadLetters(store).unknown_orders, bury)
    return WorkerRole(worker, consumer, announcing, strangers, dead)


class WorkerRole:
    """Runs them together, and ends them together; `dead` is where frames that name nobody's orders are sent."""

    def __init__(
        self,
        worker: StepWorker,
        consumer: Consumer,
        announcing: WakeUpSender,
        strangers: UnknownOrderHandler,
        dead: Publisher,
    ) -> None:
        self._worker = worker
        self._consumer = consumer
        self._announcing = announcing
        self._strangers = strangers
        self._dead = dead

    def run(self) -> bool:
        """Work until `stop`; frames are taken no more when the worker has drained. True if it did so in time."""
        tune_gc()
        self._strangers.start()
        self._announcing.start(self._worker.fail)
        self._consumer.start(self._on_message)
        try:
            return self._worker.run()
        finally:
            self._consumer.stop(3.0)
            self._strangers.stop(3.0)
            self._announcing.stop(3.0)
            self._dead.close()

    def stop(self) -> None:
        """Ask for the drain; safe in a signal handler."""
        self._worker.stop()

    def _on_message(self, inbound: Inbound) -> None:
        frame = decode_wakeups(inbound.body)
        if frame.step not in set(Step):
            raise UndecodableMessage(f"step {frame.step!r} is unknown to this version")
        in_vain = lambda: self._strangers.came(inbound, frame.orders)  # noqa: E731 - said if nothing is found for it
        self._worker.mailbox.put(WakeUp(frame.orders, inbound.settle, in_vain))
