"""Send wake-ups for orders that do not exist to the dead-letter queue.

When a broker message announces a job that the worker cannot find, a background thread looks up the job's order. If the
order does not exist, the thread sends the message to the dead-letter queue. An operator can then investigate where the
message came from. Order processing does not depend on this check, so the thread skips messages when it cannot keep up.
"""

import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from queue import Full, Queue

from orderwright.application.pipeline.ports.messaging import Inbound
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import BrokerUnavailable, StoreUnavailable

log = get_logger()

MAX_PENDING_CHECKS = 100


class UnknownOrderHandler:
    """Background checker. `find_unknown` returns the IDs that do not exist; `dead_letter` stores a message copy."""

    def __init__(
        self, find_unknown: Callable[[Sequence[str]], Sequence[str]], dead_letter: Callable[[Inbound, str], None]
    ) -> None:
        self._find_unknown = find_unknown
        self._dead_letter = dead_letter
        self._wakeups: Queue[tuple[Inbound, Sequence[str]] | None] = Queue(MAX_PENDING_CHECKS)
        self._stop = threading.Event()
        self._thread = OwnThread(target=self._run, name="unknown-orders", daemon=True)

    def start(self) -> None:
        """Start the background thread."""
        self._thread.start()

    def stop(self, timeout_s: float) -> bool:
        """Stop the background thread. Return whether it exited within the timeout."""
        self._stop.set()
        with suppress(Full):
            self._wakeups.put_nowait(None)  # ends the wait on an empty queue
        self._thread.join(timeout_s)
        return not self._thread.is_alive()

    def submit(self, inbound: Inbound, orders: Sequence[str]) -> None:
        """Queue a check of an acknowledged wake-up for which no job was claimed. Never blocks."""
        with suppress(Full):
            self._wakeups.put_nowait((inbound, orders))

    def _run(self) -> None:
        while not self._stop.is_set():
            wakeup = self._wakeups.get()
            if wakeup is None:
                return
            inbound, orders = wakeup
            try:
                unknown = self._find_unknown(orders)
                if unknown:
                    more = f" and {len(unknown) - 1} more" if len(unknown) > 1 else ""
                    self._dead_letter(inbound, f"unknown order {unknown[0]!r}{more}")
            except (StoreUnavailable, BrokerUnavailable) as error:
                log.info("failed to check a wake-up for unknown orders", reason=error.reason)
