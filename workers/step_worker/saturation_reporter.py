"""Record in the database when a worker is making the maximum number of concurrent calls to an external service.

`orderwright doctor` and the dashboard use these records to show which service is the bottleneck.
"""

from collections.abc import Callable, Sequence

from orderwright.application.ports.health_queries import SaturatedService
from orderwright.application.ports.store import LeaseOwner

INTERVAL_S = 2.0

SaveSaturation = Callable[[LeaseOwner, Sequence[SaturatedService]], None]


class SaturationReporter:
    """Writes only changes, so a worker that keeps up causes no database traffic."""

    def __init__(self, read: Callable[[], list[SaturatedService]], save: SaveSaturation) -> None:
        self._read = read
        self._save = save
        self._saved: list[SaturatedService] = []
        self._due_at = float("-inf")

    def poll(self, owner: LeaseOwner, now: float) -> None:
        """Save the current state if that is due. Raises `StoreUnavailable`."""
        if now < self._due_at:
            return
        self._due_at = now + INTERVAL_S
        if (services := self._read()) != self._saved:
            self._save(owner, services)
            self._saved = services
