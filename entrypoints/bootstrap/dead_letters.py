"""Build the service that lists, retries and discards the failed jobs and messages in the dead-letter queue."""

from collections.abc import Iterable
from contextlib import ExitStack
from typing import TYPE_CHECKING

from orderwright.application.ports.messaging import INTAKE_QUEUE, Inbound
from orderwright.application.settings.startup_settings import Settings
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.bootstrap.messaging import Messaging
from orderwright.entrypoints.bootstrap.process_config import policy, warehouses
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.messaging.wakeups import QUEUES, validate_wakeups

if TYPE_CHECKING:
    from orderwright.application.dead_letters import DeadLetterManager


def dead_letter_manager(
    settings: Settings, storage: Storage, messaging: Messaging, exit_stack: ExitStack
) -> "DeadLetterManager":
    """Create the manager. It connects to the broker only when it publishes."""
    from orderwright.application.dead_letters import DeadLetterManager
    from orderwright.application.dead_letters.message_actions import MessageRetrier

    def send_wakeups(pairs: Iterable[tuple[str, str]]) -> None:
        """Connect lazily, so that read-only use needs no broker."""
        messaging.wakeup_sender()(pairs)

    publisher = messaging.broker().publisher()
    exit_stack.callback(publisher.close)
    return DeadLetterManager(
        store=storage.store(),
        dead_letters=storage.dead_letters(),
        publisher=publisher,
        send_wakeups=send_wakeups,
        policy=policy(settings),
        warehouses=warehouses(settings),
        messages=MessageRetrier(queues=frozenset(QUEUES), validator=validate_message),
        encrypt_note=storage.unchecked_key_store().encrypt_note,
        resend_webhooks=lambda ids: storage.store().outgoing_webhooks.resend(ids, "dlq retry"),
    )


def validate_message(inbound: Inbound) -> str:
    """Validate a message as its queue's consumer does, and describe what the consumer would do with it.

    Raises `CommandRefused` if the message is invalid.
    """
    from orderwright.infrastructure.messaging.hardening import json_only

    error = json_only(BrokerSettings(url="memory://").body_limit)(inbound)
    if error is not None:
        raise CommandRefused(error)
    if inbound.queue != INTAKE_QUEUE:
        return validate_wakeups(inbound.body)
    from orderwright.workers.intake.consumer import validate_orders

    return validate_orders(inbound)
