"""Divide job queue partitions and maintenance tasks among relay processes, which notify workers of ready jobs.

The leases `relay:0`, `relay:1`, and so on cover the partitions; `relay:sweep` covers orphan recovery and cleanup. They
only avoid duplicate work: a job is marked before its notification is sent, so it gets one notification even if two
relays process its partition. A failure therefore causes extra work, never missed work:

- If a partition has no owner, any relay handles its jobs once they have waited for one lease duration.
- If the sweep lease has no owner, every relay still sweeps, at a longer interval.
- If the lease store is unavailable, the relay handles everything.
- Relays disagree on the partition count for at most a second, because they all poll the same row.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from orderwright.application.leases.balancer import PartitionBalancer
from orderwright.application.leases.manager import LeaseManager
from orderwright.application.ports.partitions import PartitionSet
from orderwright.domain.errors import StoreUnavailable

SWEEP = "sweep"


@dataclass(frozen=True, slots=True, kw_only=True)
class Assignment:
    """A relay's partitions (None means all), and whether it is responsible for the sweep."""

    partitions: PartitionSet | None = None
    sweeps: bool = True

    @property
    def is_standby(self) -> bool:
        """Whether the relay owns no partitions."""
        return self.partitions is not None and not self.partitions.owned


def full_assignment() -> Assignment:
    """Return the assignment of a relay that runs without leases: all partitions and the sweep."""
    return Assignment()


class RelayAssigner:
    """Track one relay's assignment. `partitions` returns the current partition count. Not thread-safe."""

    def __init__(
        self, leases: LeaseManager, partitions: Callable[[], int], *, rebalance_interval_s: float = 0.5
    ) -> None:
        self._takeover_after = leases.time
        self._partitions = partitions
        self._partition_count = 1
        self._balancer = PartitionBalancer(
            leases, "relay", self._lease_names, rebalance_interval_s=rebalance_interval_s
        )

    def __call__(self) -> Assignment:
        """Return the current assignment."""
        try:
            held = self._balancer.held()
        except StoreUnavailable:
            return full_assignment()
        owned = frozenset(int(name) for name in held if name != SWEEP)
        if len(owned) >= self._partition_count:
            return Assignment(sweeps=SWEEP in held)
        portion = PartitionSet(partitions=self._partition_count, owned=owned, takeover_after=self._takeover_after)
        return Assignment(partitions=portion, sweeps=SWEEP in held)

    def close(self) -> None:
        """Release all leases."""
        self._balancer.close()

    def _lease_names(self) -> Sequence[str]:
        self._partition_count = self._partitions()
        return [*map(str, range(self._partition_count)), SWEEP]
