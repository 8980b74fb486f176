"""Divide the job queue among relays, the background processes that notify workers of due jobs.

The queue is split into partitions. A relay owns a partition while it holds that partition's lease (a lock that
expires). One relay also has the task of requeuing the jobs of crashed workers. A separate lease determines which relay
has that task.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from orderwright.application.leases.balancer import PartitionBalancer
from orderwright.application.leases.manager import LeaseManager
from orderwright.application.ports.partition_hashing import PartitionSet
from orderwright.domain.errors import StoreUnavailable

SWEEP = "sweep"


@dataclass(frozen=True, slots=True, kw_only=True)
class Assignment:
    """A relay's partitions (None means all), and whether it requeues the jobs of crashed workers (`sweeps`)."""

    partitions: PartitionSet | None = None
    sweeps: bool = True

    @property
    def is_standby(self) -> bool:
        """Whether the relay owns no partitions."""
        return self.partitions is not None and not self.partitions.owned


class RelayAssigner:
    """Track one relay's assignment. `partitions` returns the current partition count. Not thread-safe.

    Leases only avoid duplicate work. A relay marks a job in the database before it notifies workers, so two relays
    never send the same notification.

    If a lease has no owner, the other relays do its work after a delay. If the lease store is unavailable, every relay
    does all the work. Relays notice a change in the number of partitions within a second.
    """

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
            return Assignment()
        owned = frozenset(int(name) for name in held if name != SWEEP)
        if len(owned) >= self._partition_count:
            return Assignment(sweeps=SWEEP in held)
        partition_set = PartitionSet(partitions=self._partition_count, owned=owned, takeover_after=self._takeover_after)
        return Assignment(partitions=partition_set, sweeps=SWEEP in held)

    def close(self) -> None:
        """Release all leases."""
        self._balancer.close()

    def _lease_names(self) -> Sequence[str]:
        self._partition_count = self._partitions()
        return [*map(str, range(self._partition_count)), SWEEP]
