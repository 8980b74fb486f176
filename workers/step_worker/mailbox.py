"""The step worker's in-memory queue of broker wake-ups and responses from external services.

A read returns what is queued, up to a limit, and never waits for a batch to fill. Batches therefore grow under load
without adding latency when the worker is idle.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from queue import Empty, SimpleQueue

from orderwright.domain.outside import Answer
from orderwright.domain.process.runs import Run


@dataclass(frozen=True, slots=True)
class WakeUp:
    """A notification that these orders may have due runs.

    `ack` acknowledges the broker message. `on_nothing_claimed` is called afterwards if none of the orders had a run.
    """

    orders: Sequence[str]
    settle: Callable[[], None]
    in_vain: Callable[[], None] = lambda: None


@dataclass(frozen=True, slots=True)
class Answered:
    """The response or error from an external call."""

    run: Run
    answer: Answer | Exception


@dataclass(frozen=True, slots=True)
class Nudge:
    """A signal that interrupts the loop's wait, for example on shutdown or a lost lease."""


Mail = WakeUp | Answered | Nudge


class Mailbox:
    """A multi-producer, single-consumer queue."""

    def __init__(self) -> None:
        self._queue: SimpleQueue[Mail] = SimpleQueue()

    def put(self, message: Mail) -> None:
        """Add a message without blocking."""
        self._queue.put(message)

    def take(self, limit: int, timeout_s: float) -> list[Mail]:
        """Return up to `limit` messages, waiting up to `timeout_s` for the first one."""
        messages: list[Mail] = []
        try:
            messages.append(self._queue.get(timeout=timeout_s) if timeout_s > 0 else self._queue.get_nowait())
            while len(messages) < limit:
                messages.append(self._queue.get_nowait())
        except Empty:
            pass
        return messages
