"""Wait for event writes in progress, so that a one-time read of the event log misses no committed event.

Readers stop at the low-water mark, the position up to which the event log is complete. A write in progress prevents the
mark from advancing. In a process that has just started, the mark can therefore still be 0.
"""

from collections.abc import Callable
from time import monotonic, sleep

from orderwright.application.ports.store import EventReader
from orderwright.domain.errors import StoreUnavailable

TIMEOUT_S = 30.0
POLL_INTERVAL_S = 0.02


def wait_for_head(store: EventReader, timeout_s: float | None = None) -> int:
    """Wait until every event committed so far is readable, and return the low-water mark."""
    return wait_for_position(store.head(), store.low_water_mark, timeout_s)


def wait_for_position(position: int, low_water_mark: Callable[[], int], timeout_s: float | None = None) -> int:
    """Wait until the low-water mark reaches `position`, and return the mark. Raises `StoreUnavailable` on timeout."""
    timeout_s = timeout_s or TIMEOUT_S
    deadline = monotonic() + timeout_s
    while (mark := low_water_mark()) < position:
        if monotonic() > deadline:
            raise StoreUnavailable(
                f"timed out after {timeout_s:.0f} s waiting for event store writes in progress to finish; try again"
            )
        sleep(POLL_INTERVAL_S)
    return mark
