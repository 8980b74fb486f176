"""Tests that partition assignment is even, moves as little as possible, and converges."""

import threading
from dataclasses import dataclass, field
from datetime import timedelta
from random import Random

from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.pipeline.leases.balancer import PartitionBalancer, partition_number, plan_rebalance, quota
from orderwright.application.pipeline.leases.manager import LeaseManager
from tests.kit.memory.clock import Clock
from tests.kit.memory.leases import MemoryLeases

LEASE_DURATION = timedelta(seconds=10)
MODELS = ("orders", "stock", "timeline")


def names_of(partitions: int) -> list[str]:
    return [f"{model}/{number}" for model in MODELS for number in range(partitions)] if partitions > 1 else [*MODELS]


@dataclass
class Fleet:
    """Simulated members that rebalance one at a time in random order."""

    names: list[str]
    random: Random
    members: dict[int, set[str]] = field(default_factory=dict)
    moves: int = 0

    def rebalance(self, member: int) -> None:
        taken = set[str]().union(*self.members.values())
        owned = self.members[member]
        move = plan_rebalance(
            names=self.names,
            held=owned,
            free=[name for name in self.names if name not in taken],
            rank=sorted(self.members).index(member),
            members=len(self.members),
        )
        owned -= set(move.release)
        owned |= set(move.acquire)
        self.moves += len(move.acquire)

    def converge(self) -> None:
        """Rebalance every member twice: once to release and once to acquire."""
        for _ in range(2):
            for member in self.random.sample(sorted(self.members), len(self.members)):
                self.rebalance(member)

    def is_fair(self) -> bool:
        held = sorted(name for owned in self.members.values() for name in owned)
        sizes = [len(owned) for owned in self.members.values()]
        return held == sorted(self.names) and max(sizes) - min(sizes) <= 1


membership_changes = st.lists(st.one_of(st.integers(1, 9), st.sampled_from([1, 2, 3, 4, 7])), max_size=12)


@given(st.integers(1, 8), membership_changes, st.randoms(use_true_random=False))
def test_partitions_stay_evenly_assigned_as_members_join_and_leave(
    partitions: int, numbers: list[int], random: Random
) -> None:
    fleet = Fleet(names_of(partitions), random, {0: set()})
    for number in numbers:
        if fleet.members.pop(number, None) is None:
            fleet.members[number] = set()
        fleet.converge()
        assert fleet.is_fair()
        before = fleet.moves
        fleet.converge()
        assert fleet.moves == before, "the assignment does not converge"


@given(st.integers(1, 8), st.integers(2, 6), st.randoms(use_true_random=False))
def test_remaining_members_keep_partitions_when_one_leaves(partitions: int, size: int, random: Random) -> None:
    fleet = Fleet(names_of(partitions), random, {number: set() for number in range(size)})
    fleet.converge()
    fleet.members.pop(random.randrange(size))
    before = {member: set(owned) for member, owned in fleet.members.items()}
    fleet.converge()
    assert all(owned <= fleet.members[member] for member, owned in before.items())


@given(st.integers(1, 8), st.integers(1, 6), st.randoms(use_true_random=False))
def test_only_new_members_quota_moves_on_join(partitions: int, size: int, random: Random) -> None:
    fleet = Fleet(names_of(partitions), random, {number: set() for number in range(size)})
    fleet.converge()
    fleet.members[99] = set()
    before = fleet.moves
    fleet.converge()
    assert fleet.moves - before == quota(len(fleet.names), size + 1, size)


def test_partitions_with_same_number_stay_together() -> None:
    fleet = Fleet(names_of(4), Random(1), {1: set(), 2: set()})
    fleet.converge()
    numbers = [{partition_number(name) for name in owned} for owned in fleet.members.values()]
    assert [len(partitions) for partitions in numbers] == [2, 2]


class Cluster:
    """Factory for balancers that share an in-memory lease table."""

    def __init__(self, *names: str) -> None:
        self.table = MemoryLeases(Clock())
        self.names = list(names)

    def process(self, name: str, patience_s: float = 60.0) -> PartitionBalancer:
        leases = LeaseManager(self.table, name, LEASE_DURATION)
        return PartitionBalancer(
            leases, "projector", lambda: self.names, rebalance_interval_s=0.0, takeover_after_s=patience_s
        )


def test_partitions_move_when_process_joins_or_leaves() -> None:
    cluster = Cluster("orders", "stock")
    first, second = cluster.process("a"), cluster.process("b")
    assert set(first.held()) == {"orders", "stock"}
    assert set(second.held()) == set()
    assert len(first.held()) == 1
    assert set(second.held()) == {"orders", "stock"} - set(first.held())
    first.close()
    assert set(second.held()) == {"orders", "stock"}
    second.close()


def test_partition_resumes_after_late_renewal() -> None:
    """The lease is still assigned to this process, so no other process would take the partition."""
    now = [0.0]
    leases = LeaseManager(MemoryLeases(Clock()), "a", LEASE_DURATION, clock=lambda: now[0])
    leases._thread = threading.current_thread()  # disable background renewal
    balancer = PartitionBalancer(leases, "projector", lambda: ["orders"], rebalance_interval_s=0.0)
    assert set(balancer.held()) == {"orders"}
    now[0] = LEASE_DURATION.total_seconds()
    assert balancer.held() == {}
    assert leases._owner is not None
    leases._renew(leases._owner)
    assert set(balancer.held()) == {"orders"}
    assert len(leases.table.rows()) == 2
    balancer.close()


def test_partitions_of_killed_process_are_redistributed() -> None:
    cluster = Cluster(*names_of(4))
    processes = [cluster.process(name) for name in "abc"]
    for _ in range(3):
        for process in processes:
            process.held()
    assert [len(process.held()) for process in processes] == [4, 4, 4]
    dead = processes.pop()
    holder = dead._leases._owner
    assert holder is not None
    cluster.table.abandon(holder)
    for _ in range(2):
        for process in processes:
            process.held()
    assert [len(process.held()) for process in processes] == [6, 6]
    for process in processes:
        process.close()


def test_removed_partitions_are_released_and_new_ones_acquired() -> None:
    cluster = Cluster("orders")
    process = cluster.process("a")
    assert set(process.held()) == {"orders"}
    cluster.names[:] = ["orders/0", "orders/1"]
    assert set(process.held()) == {"orders/0", "orders/1"}
    assert {row.name for row in cluster.table.rows()} == {
        "projector-member:1",
        "projector:orders/0",
        "projector:orders/1",
    }
    process.close()


def test_partitions_of_unresponsive_member_are_taken_over() -> None:
    cluster = Cluster("orders", "stock")
    absent = LeaseManager(cluster.table, "lives and does nothing", LEASE_DURATION)
    assert absent.take("projector-member:1") is not None
    process = cluster.process("a", patience_s=0.0)
    assert set(process.held()) == {"orders", "stock"}
    assert set(process.held()) == {"orders", "stock"}
    process.close()
    absent.close()


def test_lost_partition_is_reacquired() -> None:
    cluster = Cluster("orders")
    process = cluster.process("a")
    (before,) = process.held().values()
    process.drop(["orders"])
    (after,) = process.held().values()
    assert after.epoch > before.epoch
    process.close()
