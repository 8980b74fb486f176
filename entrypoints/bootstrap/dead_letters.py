"""The review of dead letters, with the same eyes on messages as the consumers have."""

from collections.abc import Iterable
from contextlib import ExitStack
from typing import TYPE_CHECKING

from orderwright.application.ports.messaging import Inbound
from orderwright.application.settings.model import Settings
from orderwright.domain.errors import CommandRefused, UndecodableMessage
from orderwright.domain.process.runs import Step
from orderwright.entrypoints.bootstrap.messaging import Messaging
from orderwright.entrypoints.bootstrap.queues import INTAKE_QUEUE, QUEUES
from orderwright.entrypoints.bootstrap.role_config import policy, warehouses
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.messaging.wakeup_codec import decode_wakeups

if TYPE_CHECKING:
    from orderwright.application.dead_letters import DeadLetterManager


def review(settings: Settings, storage: Storage, messaging: Messaging, opened: ExitStack) -> "DeadLetterManager":
    """Look at dead letters and decide about them; connects to the broker only to send a message."""
    from orderwright.application.dead_letters import DeadLetterManager
    from orderwright.application.dead_letters.message_decisions import Messages

    def announce_late(pairs: Iterable[tuple[str, str]]) -> None:
        """Whoever only looks needs no broker."""
        messaging.announce()(pairs)

    publisher = messaging.broker().publisher()
    opened.callback(publisher.close)
    return DeadLetterManager(
        store=storage.store(),
        letters=storage.letters(),
        publisher=publisher,
        announce=announce_late,
        policy=policy(settings),
        warehouses=warehouses(settings),
        messages=Messages(queues=frozenset(QUEUES), judge=judge),
        seal=storage.unchecked_safe().note,
    )


def judge(inbound: Inbound) -> str:
    """What the queue's consumer would make of the message. Raises `CommandRefused`."""
    from orderwright.infrastructure.messaging.hardening import json_only

    refused = json_only(BrokerSettings(url="memory://").body_limit)(inbound)
    if refused is not None:
        raise CommandRefused(refused)
    return _judged_orders(inbound) if inbound.queue == INTAKE_QUEUE else _judged_frame(inbound)


def _judged_orders(inbound: Inbound) -> str:
    from orderwright.application.submission import Refusal
    from orderwright.workers.intake.consumer import open_message

    opened = open_message(inbound)
    refusals = [part for part in opened.parts if isinstance(part, Refusal)]
    if refusals:
        problems = "; ".join(f"{error.field}: {error.reason}" for refusal in refusals for error in refusal.errors)
        raise CommandRefused(f"{len(refusals)} of {len(opened.parts)} orders are refused: {problems[:500]}")
    ids = ", ".join(order.order_id for order in opened.orders()[:3])
    more = f" and {len(opened.parts) - 3} more" if len(opened.parts) > 3 else ""
    return f"would be accepted: {ids}{more} (an order that is known already stays as it is)"


def _judged_frame(inbound: Inbound) -> str:
    try:
        frame = decode_wakeups(inbound.body)
    except UndecodableMessage as error:
        raise CommandRefused(error.reason) from None
    if frame.step not in set(Step):
        raise CommandRefused(f"step {frame.step!r} is unknown to this version")
    return f"would wake {len(frame.orders)} orders for {frame.step}"
