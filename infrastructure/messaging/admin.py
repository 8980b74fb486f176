"""Message broker administration: create queues, check queues, and generate a RabbitMQ definitions file."""

import re
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from orderwright.application.pipeline.ports.messaging import DEAD_QUEUE, INTAKE_QUEUE
from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.application.support.files.text_files import read_text
from orderwright.domain.errors import BrokerUnavailable, Misconfigured
from orderwright.domain.process.core.jobs import Step
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.messaging.topology import Definitions, definitions, role_permissions
from orderwright.infrastructure.messaging.wakeups import QUEUES, queue_of

if TYPE_CHECKING:
    from orderwright.application.back_office.doctor.findings import Finding
    from orderwright.application.pipeline.ports.health_queries import QueueHealth
    from orderwright.infrastructure.messaging.broker import Broker
    from orderwright.infrastructure.messaging.connection import BrokerConnection
    from orderwright.infrastructure.messaging.publisher import KombuPublisher

STEP_QUEUES = [queue_of(step) for step in Step]
_ALL_QUEUES = (*QUEUES, DEAD_QUEUE)
MIN_PASSWORD_LENGTH = 16


class BrokerAdmin:
    """Creates and inspects the broker's queues."""

    def __init__(self, broker: Callable[[], "Broker"]) -> None:
        self._broker = broker

    def setup(self, wait_s: float = 0.0) -> list[tuple[str, bool]]:
        """Create missing queues and return (name, was created) pairs. Waits up to `wait_s` for the broker."""
        backoff = Backoff(max_s=0.5, within_s=wait_s)
        while True:
            try:
                return self._make_queues()
            except BrokerUnavailable:
                if backoff.is_expired():
                    raise
            time.sleep(backoff.next_delay())

    def _make_queues(self) -> list[tuple[str, bool]]:
        with self._broker().publisher() as publisher:
            missing = {queue for queue in _ALL_QUEUES if publisher.depth(queue) is None}
            publisher.declare(_ALL_QUEUES)
        return [(queue, queue in missing) for queue in _ALL_QUEUES]

    def queue_health(self) -> "QueueHealth":
        with self._broker().publisher() as publisher:
            return queue_health(publisher, _ALL_QUEUES)

    def unencrypted_hosts(self) -> tuple[str, ...]:
        return self._broker().settings.unencrypted_hosts

    def guest_hosts(self) -> tuple[str, ...]:
        return self._broker().settings.guest_hosts

    def check(self) -> Iterator["Finding"]:
        """Check that the queues exist and are configured correctly."""
        from orderwright.application.back_office.doctor.findings import Finding
        from orderwright.infrastructure.messaging.rabbitmq_health import inspect_amqp

        broker = self._broker()
        if broker.settings.kind == "amqp":
            yield from inspect_amqp(broker.settings, _ALL_QUEUES)
            return
        with broker.publisher() as publisher:
            for queue in _ALL_QUEUES:
                waiting = publisher.depth(queue)
                if waiting is None:
                    yield Finding.fail(queue, "there is no such queue", fix="orderwright broker setup")
                else:
                    yield Finding.ok(queue, f"{waiting} messages")


def queue_health(publisher: "KombuPublisher", queues: Sequence[str]) -> "QueueHealth":
    """Count the messages of these queues. Raises `BrokerFault` if the broker refuses or blocks work."""
    from orderwright.application.pipeline.ports.health_queries import QueueHealth
    from orderwright.infrastructure.messaging.amqp_connection import AmqpConnection
    from orderwright.infrastructure.messaging.rabbitmq_health import probe

    def inspect(connection: "BrokerConnection") -> QueueHealth:
        depths = connection.inspect_queues(queues)
        warning = probe(connection, depths) if isinstance(connection, AmqpConnection) else None
        return QueueHealth(depths=depths, warning=warning)

    return publisher.with_connection(inspect)


def broker_definitions(*, vhost: str, nodes: int, max_length: int, passwords: Path | None) -> Definitions:
    """Build the definitions that `rabbitmqctl import_definitions` loads into an empty broker."""
    settings = BrokerSettings(url="amqp://localhost", dead_queue=DEAD_QUEUE, group_size=nodes, max_length=max_length)
    roles = role_permissions(settings, STEP_QUEUES, INTAKE_QUEUE)
    by_role = {} if passwords is None else read_passwords(passwords, set(roles))
    return definitions(settings, STEP_QUEUES, INTAKE_QUEUE, vhost=vhost, passwords=by_role)


def read_passwords(path: Path, roles: set[str]) -> dict[str, str]:
    """Parse a file with one `role password` pair per line. Raises `Misconfigured`, never quoting a password."""
    passwords: dict[str, str] = {}
    for number, line in enumerate(read_text(path).splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue
        parts = re.fullmatch(r"([a-z]+)\s+(\S+)", line.strip())
        if parts is None or parts[1] not in roles:
            raise Misconfigured(f"{path}, line {number}: write `role password`; roles are {', '.join(sorted(roles))}")
        if len(parts[2]) < MIN_PASSWORD_LENGTH:
            raise Misconfigured(f"{path}, line {number}: the password needs at least {MIN_PASSWORD_LENGTH} characters")
        passwords[parts[1]] = parts[2]
    return passwords
