"""Tests that multiple relay processes notify workers once per due job, even when leases fail."""

from datetime import timedelta

import pytest

from orderwright.application.pipeline.leases.manager import LeaseManager
from orderwright.domain.errors import StoreUnavailable
from orderwright.domain.process.core.jobs import DesiredJob, Step
from orderwright.domain.process.core.jobs import JobKey as Key
from orderwright.workers.relay.relay import Assignment, Relay, RelayAssigner, RelaySettings
from tests.kit.memory.clock import Clock
from tests.kit.memory.leases import MemoryLeases
from tests.kit.shop.faulty_stores import FaultyMemory
from tests.kit.worker_fakes import WakeUpRecorder

LEASE_DURATION = timedelta(seconds=10)
SETTINGS = RelaySettings(orphans_every_s=0.0, limit=100)


class Cluster:
    """Relays that share a job queue, a lease table and a fake clock."""

    def __init__(self, partitions: int) -> None:
        self.store = FaultyMemory()
        self.table = MemoryLeases(Clock())
        self.partitions = partitions
        self.sent = WakeUpRecorder()
        self.assigners: list[RelayAssigner] = []
        self.elapsed_s = 0.0

    def relay(self, name: str) -> Relay:
        assigner = RelayAssigner(
            LeaseManager(self.table, name, LEASE_DURATION), lambda: self.partitions, rebalance_interval_s=0.0
        )
        self.assigners.append(assigner)
        return self.relay_with(assigner)

    def relay_with(self, assigner: RelayAssigner) -> Relay:
        return Relay(
            self.store, self.sent, lambda _step: 0, SETTINGS, assignment=assigner, clock=lambda: self.elapsed_s
        )

    def want(self, *orders: str) -> None:
        self.store.enqueue_missing([DesiredJob(Key(order_id, Step.RISK)) for order_id in orders])

    def advance(self, time: timedelta) -> None:
        self.store.clock.advance(time)
        self.elapsed_s += time.total_seconds()

    def close(self) -> None:
        for assigner in self.assigners:
            assigner.close()


@pytest.fixture
def orders() -> list[str]:
    return [f"o{number}" for number in range(40)]


def assignment_of(relay: Relay) -> Assignment:
    assignment: Assignment = relay._assignment()
    return assignment


def test_relays_together_send_one_wakeup_per_order(orders: list[str]) -> None:
    cluster = Cluster(partitions=4)
    relays = [cluster.relay(name) for name in "abc"]
    for _ in range(3):
        for relay in relays:
            relay.poll()
    cluster.want(*orders)
    counts = []
    for relay in relays:
        relay.poll()
        counts.append(relay.wakeups_sent)
    assert sorted(order_id for _, order_id in cluster.sent.pairs) == sorted(orders)
    assert sum(count > 0 for count in counts) >= 2
    cluster.close()


def test_partitions_of_stopped_relay_are_taken_over_on_next_poll(orders: list[str]) -> None:
    cluster = Cluster(partitions=3)
    first, second = cluster.relay("a"), cluster.relay("b")
    for relay in (first, second, first, second):
        relay.poll()
    cluster.assigners[0].close()
    cluster.want(*orders)
    second.poll()
    assert sorted(order_id for _, order_id in cluster.sent.pairs) == sorted(orders)
    assert assignment_of(second) == Assignment(partitions=None, sweeps=True)
    cluster.close()


def test_single_relay_owns_everything_and_surplus_relay_stands_by(orders: list[str]) -> None:
    cluster = Cluster(partitions=1)
    first, second, third = (cluster.relay(name) for name in "abc")
    assert assignment_of(first) == Assignment()
    for relay in (second, first, second, third):
        relay.poll()
    assert [assignment_of(first).is_standby, assignment_of(second).is_standby, assignment_of(third).is_standby].count(
        False
    ) == 1
    assert assignment_of(third).is_standby
    cluster.want(*orders)
    third.poll()
    assert cluster.sent.pairs == []
    cluster.close()


def test_neglected_partition_is_handled_by_others_after_lease_duration(
    orders: list[str],
) -> None:
    cluster = Cluster(partitions=2)
    absent = LeaseManager(cluster.table, "has the leases and does nothing", LEASE_DURATION)
    for name in ("relay-member:1", "relay:0", "relay:1", "relay:sweep"):
        assert absent.take(name) is not None
    relay = cluster.relay("b")
    cluster.want(*orders)
    relay.poll()
    assert cluster.sent.pairs == []
    cluster.advance(LEASE_DURATION)
    relay.poll()
    assert sorted(order_id for _, order_id in cluster.sent.pairs) == sorted(orders)
    absent.close()
    cluster.close()


def test_relays_adapt_to_new_partition_count(orders: list[str]) -> None:
    cluster = Cluster(partitions=1)
    relays = [cluster.relay(name) for name in "ab"]
    cluster.partitions = 6
    for _ in range(3):
        for relay in relays:
            relay.poll()
    partition_sets = [assignment_of(relay).partitions for relay in relays]
    assert set.union(*(set(partition_set.owned) for partition_set in partition_sets if partition_set)) == set(range(6))
    cluster.want(*orders)
    for relay in relays:
        relay.poll()
    assert sorted(order_id for _, order_id in cluster.sent.pairs) == sorted(orders)
    cluster.close()


def test_relay_handles_all_partitions_when_leases_are_unavailable(orders: list[str]) -> None:
    cluster = Cluster(partitions=4)

    def unavailable() -> int:
        raise StoreUnavailable("away")

    relay = cluster.relay_with(
        RelayAssigner(LeaseManager(cluster.table, "b", LEASE_DURATION), unavailable, rebalance_interval_s=0.0)
    )
    cluster.want(*orders)
    relay.poll()
    assert sorted(order_id for _, order_id in cluster.sent.pairs) == sorted(orders)
    cluster.close()


def test_only_sweep_owner_scans_for_orphans_on_every_poll() -> None:
    cluster = Cluster(partitions=1)
    scans: list[str] = []
    first, second = cluster.relay("a"), cluster.relay("b")
    for relay in (first, second, first, second):
        relay.poll()
    assert assignment_of(first).sweeps != assignment_of(second).sweeps
    sweeper, other = (first, second) if assignment_of(first).sweeps else (second, first)
    names = {id(sweeper): "sweeper", id(other): "other"}
    for relay in (sweeper, other):
        relay._store = OrphanScanRecorder(cluster.store, scans, names[id(relay)])  # type: ignore[assignment]
    for _ in range(3):
        sweeper.poll()
        other.poll()
    assert scans == ["sweeper"] * 3
    cluster.advance(timedelta(seconds=SETTINGS.fallback_interval_s))
    other.poll()
    assert scans[3:] == ["other"]
    cluster.close()


class OrphanScanRecorder:
    """Store wrapper that records which relay scans for orphaned runs."""

    def __init__(self, store: FaultyMemory, scans: list[str], name: str) -> None:
        self._store = store
        self._scans = scans
        self._name = name

    def requeue_orphans(self, *, thorough: bool = False) -> int:
        self._scans.append(self._name)
        return self._store.requeue_orphans(thorough=thorough)

    def __getattr__(self, name: str) -> object:
        return getattr(self._store, name)
