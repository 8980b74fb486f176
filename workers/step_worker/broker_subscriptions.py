"""Unsubscribe a worker from the broker queues of paused or restricted steps, and subscribe again afterwards.

Each step of order processing, such as capturing a payment, has a broker queue that notifies workers of ready jobs. The
worker unsubscribes from a step's queue in two cases:

- An operator has paused the step.
- A rate limit or circuit breaker restricts calls to the external service that the step uses. In this case, the worker
  polls the database instead and claims only as many jobs as the restriction allows. It stays subscribed if
  other jobs of the step can call another service, as with several warehouse services.
"""

from collections.abc import Callable, Iterable

from orderwright.application.pipeline.ports.messaging import Consumer
from orderwright.domain.process.core.jobs import Step


class WakeUpSource:
    """The source of a worker's wake-up messages. This base class is for callers that put them directly into the mailbox."""

    def restrict_to(self, steps: frozenset[Step]) -> None:
        """Deliver wake-ups for these steps only. The base class filters nothing."""


class WakeUpQueues(WakeUpSource):
    """`WakeUpSource` backed by one broker queue per step. Not thread-safe."""

    def __init__(self, consumer: Consumer, steps: frozenset[Step], queue_of: Callable[[str], str]) -> None:
        self._consumer = consumer
        self._queue_of = queue_of
        self._steps = self._active = steps

    def restrict_to(self, steps: frozenset[Step]) -> None:
        """Resume the queues of these steps and pause the others."""
        enabled = steps & self._steps
        if enabled != self._active:
            self._consumer.pause(self._queues(self._active - enabled))
            self._consumer.resume(self._queues(enabled - self._active))
            self._active = enabled

    def _queues(self, steps: Iterable[Step]) -> list[str]:
        return [self._queue_of(step) for step in sorted(steps)]
