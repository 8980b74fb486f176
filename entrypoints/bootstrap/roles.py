"""Build the long-running processes (roles): step worker, order intake, dead-letter consumer, projector and relay.

Each accepts a heartbeat, which its main loop updates for liveness checks.
"""

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from orderwright.application.engine.wakeups import SendWakeUps
from orderwright.application.ports.messaging import Inbound
from orderwright.application.settings.live import Effective
from orderwright.application.support.health import HeartbeatPort
from orderwright.domain.process.runs import Step
from orderwright.entrypoints.bootstrap.durability import tell
from orderwright.entrypoints.bootstrap.queues import DEAD_QUEUE, INTAKE_QUEUE
from orderwright.entrypoints.bootstrap.role_config import breaker_limits, default_name
from orderwright.entrypoints.bootstrap.services import limits_of_payments
from orderwright.entrypoints.bootstrap.worker_role import WorkerRole, worker_role
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.messaging.dead_letter_sender import DeadLetterSender
from orderwright.infrastructure.messaging.hardening import anything
from orderwright.workers.dead_letter_consumer import DeadLetterConsumer, leave
from orderwright.workers.projector.projector import Projector
from orderwright.workers.relay.assignment import RelayAssigner
from orderwright.workers.relay.relay import Relay

if TYPE_CHECKING:
    from orderwright.application.intake.accept import Intake
    from orderwright.entrypoints.bootstrap.runtime import Runtime
    from orderwright.infrastructure.gateways.router import GatewayRouter
    from orderwright.workers.intake.consumer import IntakeConsumer


def step_worker(
    runtime: "Runtime",
    steps: Iterable[Step] = tuple(Step),
    *,
    name: str | None = None,
    world: "GatewayRouter | None" = None,
    pulse: HeartbeatPort | None = None,
) -> WorkerRole:
    """Build a step worker with its consumer. A gateway router, if given, replaces the configured services."""
    tell(runtime.storage.durability())
    world = world or runtime.gateway.world()
    return worker_role(
        name or default_name("worker"),
        steps,
        live=runtime.live.followed(),
        store=runtime.storage.store(),
        world=DecryptingGateway(world, runtime.storage.safe()),
        together=world.by_channel,
        broker=runtime.messaging.broker(),
        announce=runtime.messaging.announce(),
        breakers=runtime.breaking.breakers("worker"),
        rates=runtime.breaking.call_rates(),
        pulse=pulse,
    )


def intake(runtime: "Runtime", actor: str = "intake", before_storing: Callable[[], object] = lambda: None) -> "Intake":
    """Build the service that accepts new orders."""
    from orderwright.application.intake.accept import Intake

    runtime.storage.durability()
    live = runtime.live.followed()
    return Intake(
        runtime.storage.store(),
        _unpaused_wake_ups(runtime),
        runtime.policy(),
        safe=runtime.storage.safe(),
        actor=actor,
        is_open=lambda: live.now().intake_open,
        insist_on_payable=limits_of_payments(runtime.settings),
        before_storing=before_storing,
    )


def intake_consumer(runtime: "Runtime", *, pulse: HeartbeatPort | None = None) -> "IntakeConsumer":
    """Build the consumer for orders submitted through the broker."""
    from orderwright.workers.intake.consumer import IntakeConsumer
    from orderwright.workers.intake.replies import Replies

    tell(runtime.storage.durability())
    broker, live = runtime.messaging.declared(), runtime.live.followed()
    replies, dlq_publisher = broker.publisher(), broker.publisher()
    runtime.closing(replies.close)
    runtime.closing(dlq_publisher.close)
    dead_letter = DeadLetterSender(publisher=dlq_publisher, queue=DEAD_QUEUE)

    def reject(inbound: Inbound, reason: str) -> None:
        """Reject a message. One that exceeded the delivery limit may have been accepted, so it gets no reply."""
        (dead_letter if inbound.deliveries > dead_letter.give_up_after else role.refuse)(inbound, reason)

    consumer = broker.consumer([INTAKE_QUEUE], on_unreadable=reject, prefetch=100)
    role = IntakeConsumer(
        consumer,
        intake(runtime, "broker"),
        Replies(replies),
        dead_letter,
        is_open=lambda: live.now().intake_open,
        pulse=pulse,
    )
    return role


def keeper(runtime: "Runtime", *, pulse: HeartbeatPort | None = None) -> DeadLetterConsumer:
    """Build the consumer that encrypts and stores the broker's dead letters."""
    runtime.storage.safe()
    broker = runtime.messaging.declared()
    consumer = broker.consumer([DEAD_QUEUE], on_unreadable=leave, check=anything)
    publisher = broker.publisher()
    runtime.closing(publisher.close)
    return DeadLetterConsumer(consumer, runtime.storage.letters().keep, publisher.tidy, doubt=broker.doubt, pulse=pulse)


def projector(runtime: "Runtime", *, partitions: int | None = None, pulse: HeartbeatPort | None = None) -> Projector:
    """Build a projector. `partitions`, if given, changes the partition count of every read model."""
    projections = runtime.storage.projections()
    if partitions is not None:
        projections.partition(partitions)
    return projections.projector(runtime.coordination.leases("projector"), pulse, runtime.storage.bell())


def relay(runtime: "Runtime", *, partitions: int | None = None, pulse: HeartbeatPort | None = None) -> Relay:
    """Build a relay, which sends wake-ups for due jobs. `partitions`, if given, changes the partition count."""
    store, wake_ups, breakers = (
        runtime.storage.store(),
        runtime.messaging.wake_ups(),
        runtime.breaking.breakers("relay"),
    )
    if partitions is not None:
        store.set_partitions("relay", partitions)
    assigner = RelayAssigner(runtime.coordination.leases("relay"), lambda: store.partitions("relay"))
    role = Relay(
        store,
        wake_ups.announce,
        wake_ups.backlog,
        breakers=breakers,
        share=assigner,
        bell=runtime.storage.bell(),
        pulse=pulse,
    )

    def apply_settings(effective: Effective) -> None:
        breakers.change(breaker_limits(effective.settings))
        role.pause(effective.paused)

    runtime.live.followed().on_change(apply_settings)
    return role


def _unpaused_wake_ups(runtime: "Runtime") -> SendWakeUps:
    """Return a wake-up sender that skips paused steps. The relay wakes their jobs when the pause ends."""
    send_wakeups, live = runtime.messaging.announce(), runtime.live.followed()

    def unpaused(pairs: Iterable[tuple[str, str]]) -> None:
        paused = live.now().paused
        send_wakeups([pair for pair in pairs if pair[0] not in paused])

    return unpaused
