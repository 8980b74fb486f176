"""Build the service that lists, retries and discards the failed jobs and messages in the dead-letter queue."""

from collections.abc import Iterable
from contextlib import ExitStack
from typing import TYPE_CHECKING

from orderwright.application.ports.messaging import Inbound
from orderwright.application.settings.startup_settings import Settings
from orderwright.domain.errors import CommandRefused, UndecodableMessage
from orderwright.domain.process.jobs import Step
from orderwright.entrypoints.bootstrap.messaging import Messaging
from orderwright.entrypoints.bootstrap.process_config import policy, warehouses
from orderwright.entrypoints.bootstrap.queue_names import INTAKE_QUEUE, QUEUES
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.messaging.wakeups import decode_wakeups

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
    return _validate_orders(inbound) if inbound.queue == INTAKE_QUEUE else _validate_wake_ups(inbound)


def _validate_orders(inbound: Inbound) -> str:
    from orderwright.application.submission import Refusal
    from orderwright.workers.intake.consumer import parse_message

    message = parse_message(inbound)
    refusals = [part for part in message.parts if isinstance(part, Refusal)]
    if refusals:
        problems = "; ".join(f"{error.field}: {error.reason}" for refusal in refusals for error in refusal.errors)
        raise CommandRefused(f"{len(refusals)} of {len(message.parts)} orders are invalid: {problems[:500]}")
    ids = ", ".join(order.order_id for order in message.orders()[:3])
    more = f" and {len(message.parts) - 3} more" if len(message.parts) > 3 else ""
    return f"would be accepted: {ids}{more} (existing orders are not changed)"


def _validate_wake_ups(inbound: Inbound) -> str:
    try:
        batch = decode_wakeups(inbound.body)
    except UndecodableMessage as error:
        raise CommandRefused(error.reason) from None
    if batch.step not in set(Step):
        raise CommandRefused(f"step {batch.step!r} is unknown to this version of Orderwright")
    return f"would notify the workers to run the {batch.step} step for {len(batch.orders)} orders"
