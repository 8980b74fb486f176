"""Tests that etcd leases stay exclusive when cluster members and lease owners fail."""

import random
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from datetime import timedelta
from itertools import groupby
from uuid import uuid4

import psycopg
import pytest

from orderwright.application.pipeline.leases.manager import Lease, LeaseManager
from orderwright.application.pipeline.ports.leases import LeaseLost
from orderwright.infrastructure.etcd.leases import EtcdLeases
from orderwright.infrastructure.postgres import database as postgres
from orderwright.infrastructure.postgres.fencing_tokens import FencingTokens
from tests.integration.infrastructure.etcd.clients import Connect
from tests.integration.infrastructure.etcd.member_faults import FAULTS, OUTAGE_S, report
from tests.kit.faults import signals
from tests.kit.faults.proxy import Proxy
from tests.kit.lease_holder import NAME, prepare
from tests.kit.paths import ROOT
from tests.kit.servers.etcd import EtcdCluster
from tests.kit.waiting import await_that, comes_true

SHORT = timedelta(seconds=2)
LONG = timedelta(seconds=30)

pytestmark = pytest.mark.night


@pytest.fixture
def counter(database: str) -> str:
    prepare(database)
    return database


def writes(dsn: str) -> list[tuple[int, int]]:
    """Return the fencing token and PID of each write, in order."""
    with psycopg.connect(dsn) as observer:
        rows = observer.execute("SELECT n, epoch, pid FROM written ORDER BY n").fetchall()
    assert [n for n, _, _ in rows] == list(range(1, len(rows) + 1))
    return [(epoch, pid) for _, epoch, pid in rows]


class CompetingWriters:
    """Processes that compete for one lease and write continuously while they hold it."""

    def __init__(self, dsn: str, url: str, count: int) -> None:
        self._dsn = dsn
        arguments = [
            sys.executable,
            "-m",
            "tests.kit.lease_holder",
            dsn,
            str(SHORT.total_seconds()),
            url,
            uuid4().hex,
        ]
        self._processes = [
            subprocess.Popen(arguments, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=None)
            for _ in range(count)
        ]

    def writer(self) -> int:
        """Wait for new writes and return the PID of the current writer."""
        before = len(writes(self._dsn))
        await_that(lambda: len(writes(self._dsn)) > before + 5, "no process is writing", within_s=30.0)
        return writes(self._dsn)[-1][1]

    def freeze_the_writer(self) -> None:
        """Freeze the current writer until another process takes over."""
        frozen = self.writer()
        with signals.frozen([frozen]):
            await_that(lambda: writes(self._dsn)[-1][1] != frozen, "no process took over", within_s=30.0)

    def end(self) -> None:
        for process in self._processes:
            signals.thaw([process.pid])
            process.kill()
            process.communicate(timeout=20)


def test_writes_never_interleave_under_cluster_and_writer_faults(etcd: EtcdCluster, counter: str) -> None:
    """Freeze, partition and kill the leader. Each time, freeze the writer past its lease expiry and resume it."""
    writers = CompetingWriters(counter, etcd.url, 2)
    faults = list(FAULTS)
    random.Random(5).shuffle(faults)
    try:
        for fault in faults:
            started_at = time.monotonic()
            FAULTS[fault](etcd.leader())
            writers.freeze_the_writer()
            writers.writer()
            report(f"leader {fault}, writer frozen: another wrote {time.monotonic() - started_at:.1f} s later")
            etcd.recover()
    finally:
        writers.end()
    epochs = [epoch for epoch, _ in groupby(writes(counter), key=lambda write: write[0])]
    assert len(epochs) >= len(faults)
    assert epochs == sorted(set(epochs)), "a former owner wrote after the new owner had started"


def test_owner_keeps_its_lease_when_the_leader_is_frozen(etcd: EtcdCluster, connect: Connect, counter: str) -> None:
    """The lease lasts longer than a leader election."""
    leases = LeaseManager(EtcdLeases(connect(), FencingTokens(counter)), "holder", timedelta(seconds=10))
    with leases.hold(NAME) as lease:
        etcd.leader().freeze()
        assert renewed(lease)
        with closing(postgres.connect(counter, application="test")) as connection, connection.transaction():
            lease.guard(connection)
    leases.close()


def renewed(lease: Lease) -> bool:
    """Return whether the lease is extended before the timeout."""
    before = lease._trusted_until
    return comes_true(lambda: lease._trusted_until > before, within_s=OUTAGE_S)


@pytest.fixture
def proxied(etcd: EtcdCluster) -> Iterator[list[Proxy]]:
    with ExitStack() as stack:
        yield [stack.enter_context(Proxy("127.0.0.1", member.port)) for member in etcd.members]


def test_partitioned_owner_stops_trusting_its_lease_before_a_takeover(
    connect: Connect, counter: str, proxied: Sequence[Proxy]
) -> None:
    lost: list[float] = []
    proxied_client = connect(url="etcd://" + ",".join(f"127.0.0.1:{proxy.port}" for proxy in proxied), deadline_s=1.0)
    leases = LeaseManager(EtcdLeases(proxied_client, FencingTokens(counter)), "cut off", SHORT)
    rivals = LeaseManager(EtcdLeases(connect(), FencingTokens(counter)), "rival", LONG)
    with leases.hold(NAME, outside=True, on_lost=lambda: lost.append(time.monotonic())) as lease:
        for proxy in proxied:
            proxy.blackhole()
        with rivals.hold(NAME, wait_s=20.0):
            assert not lease.trusted()
            await_that(lambda: bool(lost), within_s=10.0)
            with closing(postgres.connect(counter, application="late")) as late, pytest.raises(LeaseLost):
                lease.guard(late)
    rivals.close()
    leases.close()


def test_partitioned_leader_cannot_renew_leases(etcd: EtcdCluster, connect: Connect, counter: str) -> None:
    """The client can still reach the old leader, which has not yet noticed that it lost the quorum."""
    isolated = etcd.leader()
    leases = LeaseManager(
        EtcdLeases(connect(url=f"etcd://{isolated.address}", deadline_s=1.0), FencingTokens(counter)), "lonely", SHORT
    )
    rivals = LeaseManager(EtcdLeases(connect(), FencingTokens(counter)), "rival", LONG)
    with leases.hold(NAME, outside=True) as lease:
        isolated.cut_off()
        with rivals.hold(NAME, wait_s=20.0) as newer:
            assert not lease.trusted()
            assert newer.epoch > lease.epoch
    rivals.close()
    leases.close()
