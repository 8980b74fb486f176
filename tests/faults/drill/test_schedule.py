"""Tests of the drill's fault schedule, target selection and downtime measurement."""

from dataclasses import dataclass, field
from random import Random

import pytest

from tests.faults.drill.__main__ import select
from tests.faults.drill.progress_monitor import ProgressMonitor
from tests.faults.drill.schedule import KINDS, Fault, TargetSelector, faults_for_each, shuffled
from tests.faults.drill.targets import Kind


@dataclass
class FakeTarget:
    name: str
    engine: str = "etcd"
    leads: bool = False
    active_faults: list[Kind] = field(default_factory=list)

    def cluster_role(self) -> str:
        return "leader" if self.leads else ""

    def inject(self, kind: Kind) -> None:
        self.active_faults.append(kind)

    def heal(self, kind: Kind) -> None:
        self.active_faults.remove(kind)

    def is_healthy(self) -> bool:
        return not self.active_faults


class StalledProbe:
    def __call__(self) -> bool:
        return False

    def close(self) -> None: ...


def test_schedule_covers_every_node_and_fault_kind() -> None:
    nodes = [FakeTarget("one"), FakeTarget("two"), FakeTarget("three")]
    faults, selector = faults_for_each(nodes), TargetSelector()
    assert {selector.choose(fault).name for fault in faults} == {"one", "two", "three"}
    assert [fault.kind for fault in faults] == list(KINDS)


def test_single_node_gets_every_fault_kind() -> None:
    assert [fault.kind for fault in faults_for_each([FakeTarget("replica")])] == list(KINDS)


def test_all_nodes_are_covered_when_they_outnumber_fault_kinds() -> None:
    nodes = [FakeTarget(str(number)) for number in range(5)]
    selector = TargetSelector()
    assert len({selector.choose(fault).name for fault in faults_for_each(nodes)}) == 5


def test_leader_is_chosen_before_followers() -> None:
    follower, leader = FakeTarget("one"), FakeTarget("two", leads=True)
    fault, selector = Fault(kind="kill", candidates=(follower, leader)), TargetSelector()
    assert selector.choose(fault) is leader
    assert selector.choose(fault) is follower, "no target is chosen twice before all have been chosen once"


def test_a_seed_decides_the_order_of_faults() -> None:
    faults = faults_for_each([FakeTarget(str(number)) for number in range(12)])
    assert shuffled(faults, Random(7)) == shuffled(faults, Random(7))
    assert shuffled(faults, Random(7)) != shuffled(faults, Random(8))


@pytest.mark.parametrize(
    ("kinds", "targets", "expected"),
    [(["kill"], [], 2), (["kill", "freeze"], [], 4), (["kill"], ["ETCD"], 1), (["cut"], [], 0)],
)
def test_faults_can_be_filtered_by_kind_and_target(kinds: list[str], targets: list[str], expected: int) -> None:
    faults = [
        Fault(kind=kind, candidates=(target,))
        for kind in KINDS[:2]
        for target in (FakeTarget("member 1"), FakeTarget("worker-1", engine="roles"))
    ]
    assert len(select(faults, kinds, targets)) == expected


def test_longest_gap_is_limited_to_the_interval() -> None:
    monitor = ProgressMonitor("still", StalledProbe())
    monitor.stop()
    monitor._timestamps = [1.0, 2.0, 5.0, 5.5]
    assert monitor.longest_s(0.0, 6.0) == 3.0
    assert monitor.longest_s(3.0, 6.0) == 2.0, "time before the fault does not count"
    assert monitor.longest_s(5.5, 10.0) == 4.5, "no progress until the end"
    assert monitor.has_progressed(5.4)
    assert not monitor.has_progressed(5.5)
