"""Distribute partitions of work evenly across a group of processes, such as the processes that update projections.

A process owns a partition while it holds that partition's lease (a lock that expires). Each process polls the leases
every 250 to 500 ms, so the group rebalances within about a second after a process starts or is killed.
"""

import time
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass

from orderwright.application.pipeline.leases.manager import Lease, LeaseManager
from orderwright.application.pipeline.ports.leases import Grant
from orderwright.application.support.concurrency.randomness import default_rng
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import StoreUnavailable

log = get_logger()

REBALANCE_INTERVAL_S = 0.5
TAKEOVER_AFTER_S = 5.0
TAKEOVER_DURATION_S = 60.0
MAX_MEMBERS = 1000


class PartitionBalancer:
    """One member's partitions. `names` returns all current partitions, each leased as `role:name`. Not thread-safe.

    A process is a member while it holds one of the leases `ROLE-member:1`, `ROLE-member:2`, and so on. It releases
    partitions only between iterations of its work loop.

    - If a live member fails to take its partitions, another takes them after five seconds and keeps them for a minute.
    - If the lease store is unavailable, each member keeps its partitions until their leases expire.
    - If a lease's renewal is overdue, its partition is idle until the lease is renewed, or is lost and reassigned.
    - If the set of partitions changes, removed ones are released and new ones are assigned.
    """

    def __init__(
        self,
        leases: LeaseManager,
        role: str,
        names: Callable[[], Sequence[str]],
        *,
        rebalance_interval_s: float = REBALANCE_INTERVAL_S,
        takeover_after_s: float = TAKEOVER_AFTER_S,
    ) -> None:
        self._leases = leases
        self._role = role
        self._names = names
        self._rebalance_interval_s = rebalance_interval_s
        self._takeover_after_s = takeover_after_s
        self._next_poll_at = float("-inf")
        self._member_lease: Lease | None = None
        self._member_number = 0
        self._members: Sequence[int] = ()  # the numbers of all members at the last rebalance
        self._held: dict[str, Lease] = {}
        self._free_since: dict[str, float] = {}
        self._taken_over: dict[str, float] = {}  # partitions held beyond the quota, each with the time when that ends
        self._on_standby = False

    def held(self) -> Mapping[str, Grant]:
        """Rebalance if that is due, and return the partitions that this process owns, by name.

        Raises `StoreUnavailable` if it owns none and the lease store is unavailable.
        """
        self._held = {name: lease for name, lease in self._held.items() if not lease.has_ended()}
        if time.monotonic() >= self._next_poll_at:
            self._next_poll_at = time.monotonic() + self._rebalance_interval_s * default_rng.uniform(0.5, 1.0)
            try:
                self._rebalance()
            except StoreUnavailable:
                if not self._held:
                    raise
        return {name: lease.grant for name, lease in self._held.items() if lease.trusted()}

    def drop(self, names: Iterable[str]) -> None:
        """Release these partitions, for example because another process has taken them over."""
        for name in names:
            lease = self._held.pop(name, None)
            if lease is not None:
                self._leases.release(lease)

    def request_rebalance(self) -> None:
        """Rebalance on the next call to `held`, without waiting for the interval."""
        self._next_poll_at = float("-inf")

    def close(self) -> None:
        self._held = {}
        self._member_lease = None
        self._leases.close()

    def _rebalance(self) -> None:
        """Release or acquire partitions to reach this member's quota. Those that it took over do not count."""
        names = self._names()
        leased = {row.name for row in self._leases.table.rows() if row.held}  # by any process, including this one
        rank = self._rank(leased)
        free = [name for name in names if name not in self._held and f"{self._role}:{name}" not in leased]
        self._taken_over = {
            name: until for name, until in self._taken_over.items() if name in names and name in self._held
        }
        within_quota = self._held.keys() - self._taken_over.keys()
        plan = plan_rebalance(names=names, held=within_quota, free=free, rank=rank, members=len(self._members))
        self.drop(plan.release)
        self._acquire_many(plan.acquire)
        self._take_over_unowned([name for name in free if name not in self._held])
        self._log_standby()

    def _rank(self, leased: set[str]) -> int:
        """Return this process's rank among the members, joining first if necessary."""
        prefix = f"{self._role}-member:"
        numbers = {int(name.removeprefix(prefix)) for name in leased if name.startswith(prefix)}
        if self._member_lease is None or self._member_lease.has_ended():
            self._member_number, self._member_lease = self._join(prefix, numbers)
        members = sorted(numbers | {self._member_number})
        if members != self._members:  # the quotas change, so partitions that were taken over count toward them again
            self._members = members
            self._taken_over = {}
        return members.index(self._member_number)

    def _join(self, prefix: str, numbers: set[int]) -> tuple[int, Lease]:
        for number in range(1, MAX_MEMBERS):
            if number in numbers:
                continue
            lease = self._leases.take(f"{prefix}{number}")
            if lease is not None:
                return number, lease
        raise StoreUnavailable(f"the limit of {MAX_MEMBERS} {self._role} processes has been reached; run fewer")

    def _acquire_many(self, names: Sequence[str]) -> None:
        """Acquire partitions. If that is slow, defer the rest so that those already owned get processed."""
        until = time.monotonic() + REBALANCE_INTERVAL_S
        for name in names:
            self._acquire(name)
            if time.monotonic() > until:
                self.request_rebalance()
                return

    def _acquire(self, name: str) -> bool:
        lease = self._leases.take(f"{self._role}:{name}")
        if lease is not None:
            self._held[name] = lease
        return lease is not None

    def _take_over_unowned(self, free: Sequence[str]) -> None:
        """Acquire partitions that the responsible member has left unowned for too long."""
        now = time.monotonic()
        self._taken_over = {name: until for name, until in self._taken_over.items() if until > now}
        self._free_since = {name: self._free_since.get(name, now) for name in free}
        for name, since in self._free_since.items():
            if now - since < self._takeover_after_s:
                continue
            acquired = self._acquire(name)
            if acquired:
                self._taken_over[name] = now + TAKEOVER_DURATION_S
                log.warning("took over an unowned partition", role=self._role, name=name)

    def _log_standby(self) -> None:
        if not self._held and not self._on_standby:
            log.info("all partitions are owned by other processes; standing by", role=self._role)
        self._on_standby = not self._held


@dataclass(frozen=True, slots=True, kw_only=True)
class RebalancePlan:
    release: list[str]
    acquire: list[str]


def quota(names: int, members: int, rank: int) -> int:
    """Return how many of `names` partitions the member with this zero-based rank owns. Low ranks get the remainder."""
    return names // members + (rank < names % members)


def plan_rebalance(
    *, names: Collection[str], held: AbstractSet[str], free: Collection[str], rank: int, members: int
) -> RebalancePlan:
    """Compute one member's changes. It may still own partitions that no longer exist; those are released.

    A partition is named `PROJECTION` or `PROJECTION/NUMBER`. Partitions with the same number cover the same events, so
    they go to one process where possible, which then reads those events only once.

    Each process computes its own quota, without communicating with the others, and releases or takes only the
    difference. Few partitions therefore change owner when a process starts or stops.
    """
    owned = held & set(names)
    target = quota(len(names), members, rank)
    count_by_number = Counter(map(partition_number, owned))
    ranked = sorted(owned, key=lambda name: (-count_by_number[partition_number(name)], partition_number(name), name))
    kept = ranked[:target]
    kept_numbers = {partition_number(name) for name in kept}
    candidates = sorted(
        free, key=lambda name: (partition_number(name) not in kept_numbers, partition_number(name), name)
    )
    return RebalancePlan(release=sorted(held - set(kept)), acquire=candidates[: target - len(kept)])


def partition_number(name: str) -> int:
    """Return the partition number in a name, or -1 if it has none."""
    number = name.rpartition("/")[2]
    return int(number) if number.isdecimal() else -1
