"""Decide which partitions of work each process should own, so that the work is divided evenly.

Each process computes its own quota of partitions, without communicating with the others. A process that owns more than
its quota releases the extra partitions. A process that owns less than its quota takes unowned partitions. Only a few
partitions change owner when a process starts or stops.
"""

from collections import Counter
from collections.abc import Collection
from collections.abc import Set as AbstractSet
from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class RebalancePlan:
    """The partitions that a member should release and acquire."""

    release: list[str]
    acquire: list[str]


def quota(names: int, members: int, rank: int) -> int:
    """Return how many partitions the member with this zero-based rank should own."""
    return names // members + (rank < names % members)


def plan_rebalance(
    *, names: Collection[str], held: AbstractSet[str], free: Collection[str], rank: int, members: int
) -> RebalancePlan:
    """Compute one member's changes. It may still own partitions that no longer exist; those are released.

    A partition is named `PROJECTION` or `PROJECTION/NUMBER`. Partitions with the same number cover the same events, so
    they go to one process where possible, which then reads those events only once.
    """
    owned = held & set(names)
    target = quota(len(names), members, rank)
    count_by_number = Counter(map(partition_number, owned))
    kept = sorted(owned, key=lambda name: (-count_by_number[partition_number(name)], partition_number(name), name))[
        :target
    ]
    kept_numbers = {partition_number(name) for name in kept}
    candidates = sorted(
        free, key=lambda name: (partition_number(name) not in kept_numbers, partition_number(name), name)
    )
    return RebalancePlan(release=sorted(held - set(kept)), acquire=candidates[: target - len(kept)])


def partition_number(name: str) -> int:
    """Return the partition number in a name, or -1 if it has none."""
    number = name.rpartition("/")[2]
    return int(number) if number.isdecimal() else -1
