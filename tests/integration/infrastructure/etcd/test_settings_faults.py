"""Tests that settings in etcd stay linearizable when members are killed, frozen or partitioned."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from itertools import pairwise
from typing import Any
from uuid import uuid4

import pytest

from orderwright.application.pipeline.ports.settings_store import SettingsStore, StaleVersion
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.etcd.settings_store import EtcdSettings
from tests.integration.infrastructure.etcd.clients import Connect
from tests.integration.infrastructure.etcd.member_faults import FAULTS, OUTAGE_S, report
from tests.kit.checker.settings import settings_violations
from tests.kit.contracts.settings import put
from tests.kit.contracts.settings_recorder import RecordingSettingsStore
from tests.kit.servers.etcd import EtcdCluster
from tests.kit.waiting import comes_true


class Workload:
    """Concurrent writers, readers and a watcher whose calls are all recorded."""

    def __init__(self, connect: Connect) -> None:
        self.calls: list[dict[str, Any]] = []
        self.done_at: list[float] = []
        self._connect = connect
        self._stop = threading.Event()
        self._pool = ThreadPoolExecutor(5)
        loops = [self._write, self._write, self._read, self._read, self._follow]
        self._work = [self._pool.submit(loop, f"{loop.__name__} {number}") for number, loop in enumerate(loops)]

    def end(self) -> float:
        """Stop the workload and return the longest gap between changes, in seconds."""
        self._stop.set()
        for work in self._work:
            work.result(30)
        self._pool.shutdown()
        timestamps = sorted(self.done_at)
        return max(later - earlier for earlier, later in pairwise(timestamps))

    def makes_progress(self) -> bool:
        """Return whether ten more changes succeed before the timeout."""
        target = len(self.done_at) + 10
        return comes_true(lambda: len(self.done_at) >= target, within_s=2 * OUTAGE_S)

    def _store(self, client: str) -> RecordingSettingsStore:
        return RecordingSettingsStore(EtcdSettings(self._connect()), self.calls, client)

    def _write(self, client: str) -> None:
        store = self._store(client)
        while not self._stop.is_set():
            with suppress(StoreUnavailable, StaleVersion):
                version = store.read().version
                store.change(version, {client: version}, who="cli:ada", why="a test", request=uuid4().hex)
                self.done_at.append(time.monotonic())

    def _read(self, client: str) -> None:
        store = self._store(client)
        while not self._stop.wait(0.01):
            with suppress(StoreUnavailable):
                store.read()

    def _follow(self, client: str) -> None:
        store, version = self._store(client), 0
        while not self._stop.is_set():
            with suppress(StoreUnavailable):
                if revision := store.wait(version, 0.5):
                    store.seen(revision)
                    version = revision.version


@pytest.mark.parametrize("fault", FAULTS)
def test_changes_continue_after_a_leader_failure(etcd: EtcdCluster, connect: Connect, fault: str) -> None:
    workload = Workload(connect)
    try:
        assert workload.makes_progress()
        FAULTS[fault](etcd.leader())
        assert workload.makes_progress()
        etcd.recover()
        assert workload.makes_progress()
    finally:
        outage_s = workload.end()
    report(
        f"leader {fault}: no change for {outage_s:.1f} s, {len(workload.done_at)} changes, {len(workload.calls)} calls"
    )
    assert settings_violations(workload.calls) == []
    assert outage_s < OUTAGE_S


def test_calls_fail_without_a_quorum_and_no_data_is_lost(etcd: EtcdCluster, connect: Connect) -> None:
    store = EtcdSettings(connect(deadline_s=1.0))
    revision = put(store, {"batch": 5})
    for member in etcd.members[:2]:
        member.kill()
    change = partial(store.change, revision.version, {}, who="cli:ada", why="why", request=uuid4().hex)
    for call in (store.read, partial(store.wait, 0, 0.1), change):
        with pytest.raises(StoreUnavailable, match="etcd did not respond within 1 s"):
            call()
    started_at = time.monotonic()
    etcd.recover()
    current = store.read()
    report(f"majority lost: back {time.monotonic() - started_at:.1f} s after its members were started")
    assert current.version in (revision.version, revision.version + 1), "a timed-out change may have been applied"
    assert change().version == revision.version + 1


def test_partitioned_member_serves_no_stale_reads(etcd: EtcdCluster, connect: Connect) -> None:
    store = EtcdSettings(connect())
    put(store, {"batch": 5})
    isolated = etcd.leader()
    isolated.cut_off()
    isolated_store = EtcdSettings(connect(url=f"etcd://{isolated.address}", deadline_s=1.0))
    with pytest.raises(StoreUnavailable):
        isolated_store.read()
    newer = put(store, {"batch": 6})
    with pytest.raises(StoreUnavailable):
        isolated_store.change(newer.version - 1, {}, who="cli:ada", why="why", request=uuid4().hex)
    isolated.heal()
    assert eventually_reads(isolated_store, newer.version)


def eventually_reads(store: SettingsStore, version: int) -> bool:
    def reads() -> bool:
        with suppress(StoreUnavailable):
            return store.read().version == version
        return False

    return comes_true(reads, within_s=OUTAGE_S)


def test_harness_restarts_a_crashed_member(etcd: EtcdCluster) -> None:
    victim = etcd.leader()
    assert victim.process is not None
    victim.process.kill()
    victim.process.wait(timeout=5)
    etcd.recover()
    assert [member.process is not None and member.process.poll() for member in etcd.members] == [None] * 3
