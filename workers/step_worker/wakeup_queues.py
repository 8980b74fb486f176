"""Where a worker's frames come from. Those of steps that cannot be served now stay at the broker.

There they cost nothing, and they come when the dependency is plainly closed again and the step goes on. They are only wake-ups: the
rows of a limited dependency are claimed by grants meanwhile, whether or not a frame came for them, those of a paused step by nobody.
"""

from collections.abc import Callable, Iterable
from typing import Protocol

from orderwright.domain.process.runs import Step


class WakeUpSource(Protocol):
    """What a worker wants of whoever brings its frames."""

    def can_come(self) -> bool:
        """Wake-ups can reach this worker now."""
        ...

    def keep_to(self, steps: frozenset[Step]) -> None:
        """Bring those of these steps, and no others."""
        ...


class UnfilteredWakeUps:
    """Whoever has a frame puts it into the mailbox himself, and holds none back."""

    def can_come(self) -> bool:
        """At any time."""
        return True

    def keep_to(self, steps: frozenset[Step]) -> None:
        """Others come as well."""


class Consumer(Protocol):
    """The part of `application.ports.messaging.Consumer` that this needs."""

    @property
    def connected(self) -> bool: ...

    def pause(self, queues: Iterable[str]) -> None: ...

    def resume(self, queues: Iterable[str]) -> None: ...


class WakeUpQueues:
    """`WakeUpSource` from the queues of a consumer, one for each of the worker's `steps`. Used by one thread."""

    def __init__(self, consumer: Consumer, steps: frozenset[Step], queue_of: Callable[[str], str]) -> None:
        self._consumer = consumer
        self._queue_of = queue_of
        self._steps = self._served = steps

    def can_come(self) -> bool:
        """See the protocol."""
        return self._consumer.connected

    def keep_to(self, steps: frozenset[Step]) -> None:
        """See the protocol."""
        wanted = steps & self._steps
        if wanted != self._served:
            self._consumer.pause(self._queues(self._served - wanted))
            self._consumer.resume(self._queues(wanted - self._served))
            self._served = wanted

    def _queues(self, steps: Iterable[Step]) -> list[str]:
        return [self._queue_of(step) for step in sorted(steps)]
