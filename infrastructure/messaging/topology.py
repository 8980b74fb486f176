"""Define the RabbitMQ queues, policies and users that Orderwright needs.

All queues are quorum queues, so RabbitMQ confirms a message only after a majority of the queue's replicas have stored
it. An operator can load the generated definitions with `rabbitmqctl import_definitions`.
"""

import base64
import hashlib
import secrets
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass

from orderwright.application.pipeline.ports.messaging import REPLY_QUEUE_PREFIX
from orderwright.infrastructure.messaging.settings import BrokerSettings

Arguments = dict[str, object]
Definitions = dict[str, list[dict[str, object]]]

NO_LIMIT = 2**31 - 1
NOTHING, SEND = "^$", r"^(amq\.default|ow_.*)$"
GROUP_SIZE = "x-quorum-initial-group-size"
USER = "orderwright-{role}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Permissions:
    """RabbitMQ permissions: regular expressions for the resources that a user may configure, write and read."""

    configure: str = NOTHING
    write: str = NOTHING
    read: str = NOTHING


def queue_arguments(settings: BrokerSettings, queue: str) -> Arguments:
    """Return the arguments for declaring a queue."""
    if queue.startswith(REPLY_QUEUE_PREFIX):  # a client that ignores its replies must not block replies to others
        limits: Arguments = {"x-overflow": "drop-head", "x-expires": round(settings.replies_expire_s * 1_000)}
    else:
        limits = {f"x-{name}": value for name, value in _policy(settings, dead=queue == settings.dead_queue).items()}
    return queue_type_arguments(settings) | limits | {"x-max-length": settings.max_length}


def queue_type_arguments(settings: BrokerSettings) -> Arguments:
    """Return the arguments that cannot be set by a policy."""
    return {"x-queue-type": "quorum", GROUP_SIZE: settings.group_size}


def with_group_size(arguments: Arguments, size: int | None) -> Arguments:
    """Replace the group size to match another cluster size, or omit it (None) as earlier releases did."""
    others = {name: value for name, value in arguments.items() if name != GROUP_SIZE}
    return others if size is None else others | {GROUP_SIZE: size}


def role_permissions(settings: BrokerSettings, work: Sequence[str], intake: str) -> Mapping[str, Permissions]:
    """Return the minimum permissions for each kind of process. `work` lists the queues that workers read.

    Write permission on `amq.default` allows publishing to any queue. Publishers also get write permission on
    Orderwright's queues (prefix `ow_`), because from RabbitMQ 4.2.7 and 4.3.1, checking whether a queue exists requires
    some permission on it.
    """
    all_queues = [*work, intake, settings.dead_queue]
    return {
        "setup": Permissions(configure="^ow_", write=SEND, read="^ow_"),
        "worker": Permissions(write=SEND, read=_one_of(work)),
        "relay": Permissions(write=SEND),
        "intake": Permissions(write=SEND, read=_one_of([intake])),
        "keeper": Permissions(read=_one_of([settings.dead_queue])),
        "producer": Permissions(configure=f"^{REPLY_QUEUE_PREFIX}", write=SEND, read=f"^{REPLY_QUEUE_PREFIX}"),
        "doctor": Permissions(read=_one_of(all_queues)),
    }


def definitions(
    settings: BrokerSettings, work: Sequence[str], intake: str, *, vhost: str, passwords: Mapping[str, str]
) -> Definitions:
    """Build input for `rabbitmqctl import_definitions`. Only roles in `passwords` get a user and permissions.

    Queue arguments cannot be changed later, so the definitions use policies wherever RabbitMQ allows them.
    """
    roles = role_permissions(settings, work, intake)
    granted = [role for role in roles if role in passwords]
    all_queues, dead = [*work, intake], settings.dead_queue
    return {
        "vhosts": [{"name": vhost}],
        "users": [_user(role, passwords[role]) for role in granted],
        "permissions": [{"user": USER.format(role=role), "vhost": vhost, **asdict(roles[role])} for role in granted],
        "policies": [
            _as_policy(settings, vhost, "orderwright-work", all_queues, dead=False),
            _as_policy(settings, vhost, "orderwright-dead", [dead], dead=True),
        ],
        "queues": [
            {
                "name": queue,
                "vhost": vhost,
                "durable": True,
                "auto_delete": False,
                "arguments": queue_type_arguments(settings),
            }
            for queue in [*all_queues, dead]
        ],
    }


def _policy(settings: BrokerSettings, *, dead: bool) -> Arguments:
    """Return the limits of a queue. A full queue rejects new messages.

    RabbitMQ moves a message that exceeds its delivery limit (1,000 by default, far above Orderwright's own limit) to
    the dead-letter queue. It removes the original only after the dead-letter queue has received the copy.
    """
    if dead:  # by default, RabbitMQ 4 drops a message after 20 redeliveries
        return {"overflow": "reject-publish", "delivery-limit": NO_LIMIT}
    return {
        "overflow": "reject-publish",
        "delivery-limit": settings.delivery_limit,
        "dead-letter-exchange": "",
        "dead-letter-routing-key": settings.dead_queue,
        "dead-letter-strategy": "at-least-once",
    }


def _as_policy(settings: BrokerSettings, vhost: str, name: str, queues: Sequence[str], *, dead: bool) -> Arguments:
    limits = _policy(settings, dead=dead) | {"max-length": settings.max_length}
    scope = {"vhost": vhost, "name": name, "pattern": _one_of(queues), "apply-to": "queues", "priority": 10}
    return {**scope, "definition": limits}


def _user(role: str, password: str) -> dict[str, object]:
    salt = secrets.token_bytes(4)
    password_hash = base64.b64encode(salt + hashlib.sha256(salt + password.encode()).digest()).decode()
    hashed = {"password_hash": password_hash, "hashing_algorithm": "rabbit_password_hashing_sha256"}
    return {"name": USER.format(role=role), "tags": [], **hashed}


def _one_of(queues: Iterable[str]) -> str:
    return f"^({'|'.join(queues)})$"
