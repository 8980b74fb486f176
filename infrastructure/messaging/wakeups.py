"""Publish wake-up messages to the message broker.

A wake-up message tells workers to check specific orders for jobs that are ready to run.
"""

from collections.abc import Iterable

from orderwright.application.ports.messaging import Outbound, Publisher
from orderwright.infrastructure.messaging.wakeup_codec import encode_wakeups, split_into_batches


def queue_of(step: str) -> str:
    """Return the name of the queue that a step's workers consume."""
    return f"ow_{step}"


class WakeUps:
    """Wake-up publisher. May raise `BrokerUnavailable`; no work is lost, because jobs stay due in the database."""

    def __init__(self, publisher: Publisher) -> None:
        self._publisher = publisher

    def send(self, pairs: Iterable[tuple[str, str]]) -> None:
        """Publish wake-ups for (step, order ID) pairs in one call, batched by step."""
        by_step: dict[str, dict[str, None]] = {}
        for step, order_id in pairs:
            by_step.setdefault(step, {})[order_id] = None
        messages = [
            Outbound(queue=queue_of(step), body=encode_wakeups(batch))
            for step, orders in by_step.items()
            for batch in split_into_batches(step, orders)
        ]
        if messages:
            self._publisher.publish(messages)

    def backlog(self, step: str) -> int | None:
        """Return the number of wake-up messages queued for a step, or None if its queue is missing."""
        return self._publisher.depth(queue_of(step))
