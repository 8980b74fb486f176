"""Tests that leases keep writers mutually exclusive when processes are killed, suspended or partitioned."""

import os
import random
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from datetime import timedelta
from itertools import groupby
from typing import IO

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from orderwright.application.pipeline.leases.manager import LeaseManager
from orderwright.application.pipeline.ports.leases import LeaseLost
from orderwright.application.pipeline.ports.store import LeaseOwner as DomainHolder
from orderwright.domain.process.core.jobs import Job, Step
from orderwright.infrastructure.postgres.database import connect
from orderwright.infrastructure.postgres.leases import PostgresLeases
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.contracts.store_helpers import claim_due, enqueue, run_key, settle
from tests.kit.faults.proxy import Proxy
from tests.kit.lease_holder import NAME, prepare
from tests.kit.paths import ROOT
from tests.kit.waiting import await_that

LONG = timedelta(seconds=30)
SHORT = timedelta(seconds=1.5)


class Holder:
    """A subprocess that competes for the lease."""

    def __init__(self, dsn: str, lease: timedelta) -> None:
        arguments = [sys.executable, "-m", "tests.kit.lease_holder", dsn, str(lease.total_seconds())]
        self.process = subprocess.Popen(arguments, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.pid = self.process.pid

    def read_status(self) -> list[str]:
        """Wait for the next line of output and return its words."""
        stdout: IO[bytes] | None = self.process.stdout
        assert stdout is not None
        return stdout.readline().decode().split()

    def send(self, number: signal.Signals) -> None:
        with suppress(ProcessLookupError):
            os.kill(self.pid, number)

    def end(self) -> None:
        self.send(signal.SIGCONT)
        self.process.kill()
        self.process.communicate(timeout=20)


@contextmanager
def holder(dsn: str, lease: timedelta) -> Iterator[Holder]:
    process = Holder(dsn, lease)
    try:
        yield process
    finally:
        process.end()


@pytest.fixture
def counter(database: str) -> str:
    prepare(database)
    return database


def take_over_s(dsn: str, lease: timedelta, fault: Callable[[], object]) -> float:
    """Return the seconds from the fault until another process acquires the lease."""
    leases = LeaseManager(PostgresLeases(dsn), "rival", LONG)
    leases.take("something else")  # connect in advance, like a standby process
    fault()
    started = time.monotonic()
    with leases.hold(NAME, wait_s=lease.total_seconds() + 20):
        elapsed_s = time.monotonic() - started
    leases.close()
    return elapsed_s


def written(dsn: str) -> list[int]:
    """Return the fencing tokens of all writes, in write order."""
    with psycopg.connect(dsn) as observer:
        rows = observer.execute("SELECT n, epoch FROM written ORDER BY n").fetchall()
        assert [n for n, _ in rows] == list(range(1, len(rows) + 1))
    return [epoch for _, epoch in rows]


def test_the_lease_of_a_killed_process_is_taken_within_a_second(counter: str) -> None:
    """Use the best of three measurements to tolerate a busy machine."""
    elapsed_s: list[float] = []
    while len(elapsed_s) < 3 and min(elapsed_s, default=9.0) >= 1.0:
        with holder(counter, LONG) as killed:
            assert killed.read_status()[0] == "holds"
            elapsed_s.append(take_over_s(counter, LONG, lambda: killed.send(signal.SIGKILL)))
    assert min(elapsed_s) < 1.0


def test_without_liveness_lock_takeover_waits_for_expiry(counter: str, pooled: str) -> None:
    with holder(pooled, SHORT) as killed:
        assert killed.read_status()[0] == "holds"
        elapsed_s = take_over_s(pooled, SHORT, lambda: killed.send(signal.SIGKILL))
    assert 0.5 < elapsed_s < SHORT.total_seconds() + 1.0


def test_process_suspended_past_lease_expiry_cannot_write(counter: str) -> None:
    with holder(counter, SHORT) as frozen:
        status, epoch = frozen.read_status()
        assert status == "holds"
        leases = LeaseManager(PostgresLeases(counter), "rival", LONG)
        frozen.send(signal.SIGSTOP)
        with leases.hold(NAME, wait_s=20.0) as lease:
            before = written(counter)
            frozen.send(signal.SIGCONT)
            assert frozen.read_status() in (["refused", epoch], ["ended", epoch])
            assert written(counter) == before
            assert lease.epoch > int(epoch)
        leases.close()


CLAIM = """
import sys
from datetime import timedelta
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.contracts.store_helpers import claim, run_key, settle
store = PostgresStore(sys.argv[1])
run = claim(store, run_key(), store.register("worker", timedelta(seconds=1)))
print("claimed", run.epoch, flush=True)
sys.stdin.readline()
print(settle(store, run, "done"), flush=True)
"""


def test_worker_suspended_past_lease_expiry_cannot_complete_job(database: str) -> None:
    with closing(PostgresStore(database)) as store:
        enqueue(store, run_key())
        with subprocess.Popen(
            [sys.executable, "-c", CLAIM, database], cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        ) as worker:
            try:
                assert worker.stdout is not None
                assert worker.stdout.readline().startswith(b"claimed")
                worker.send_signal(signal.SIGSTOP)
                await_that(lambda: store.requeue_orphans() == 1, within_s=20.0)
                successor = store.register("heir", LONG)
                runs = claim_when_due(store, successor)
                worker.send_signal(signal.SIGCONT)
                out, _ = worker.communicate(b"\n", timeout=20)
                assert out.strip() == b"fenced"
                assert settle(store, runs[0], "done") == "appended"
            finally:
                worker.kill()


def claim_when_due(store: PostgresStore, holder: DomainHolder) -> Sequence[Job]:
    """Claim an orphaned run, which becomes due after a short delay."""
    runs: list[Job] = []

    def claimed() -> bool:
        runs.extend(claim_due(store, 100, list(Step), holder))
        return bool(runs)

    await_that(claimed, within_s=20.0)
    return runs


def test_partitioned_owner_stops_trusting_lease_before_takeover(counter: str) -> None:
    params = conninfo_to_dict(counter)
    lost: list[float] = []
    with Proxy("127.0.0.1", int(str(params["port"]))) as proxy:
        leases = LeaseManager(
            PostgresLeases(make_conninfo(counter, host="127.0.0.1", port=proxy.port)), "cut off", SHORT
        )
        with leases.hold(NAME, outside=True, on_lost=lambda: lost.append(time.monotonic())) as lease:
            proxy.blackhole()
            rivals = LeaseManager(PostgresLeases(counter), "rival", LONG)
            with rivals.hold(NAME, wait_s=20.0):
                assert not lease.trusted()
                await_that(lambda: bool(lost), within_s=10.0)
                with connect(counter, application="late") as late, pytest.raises(LeaseLost), late.transaction():
                    lease.guard(late)
        with rivals.hold(NAME) as free:
            assert free.epoch > lease.epoch
        rivals.close()
        leases.close()


def test_writers_never_overlap_under_kills_and_suspensions(counter: str) -> None:
    """Repeatedly kill or suspend the current writer. Fencing tokens must never decrease between writes."""
    holders = [Holder(counter, SHORT / 2) for _ in range(3)]
    faults = [*[signal.SIGKILL] * 3, *[signal.SIGSTOP] * 4]
    random.Random(7).shuffle(faults)
    try:
        for fault in faults:
            await_that(lambda: writer(counter, holders) is not None, within_s=30.0)
            inject_fault(counter, holders, fault)
            if fault is signal.SIGKILL:
                holders.append(Holder(counter, SHORT / 2))
    finally:
        for process in holders:
            process.end()
    epochs = [epoch for epoch, _ in groupby(written(counter))]
    assert len(epochs) > len(faults)
    assert epochs == sorted(set(epochs))


def inject_fault(dsn: str, holders: Sequence[Holder], fault: signal.Signals) -> None:
    """Signal the current writer and wait for another process to take over."""
    victim = writer(dsn, holders)
    assert victim is not None
    victim.send(fault)
    await_that(lambda: writer(dsn, holders) not in (victim, None), within_s=30.0)
    victim.send(signal.SIGCONT)


def writer(dsn: str, holders: Sequence[Holder]) -> Holder | None:
    """Return the process that wrote last."""
    with psycopg.connect(dsn) as observer:
        row = observer.execute("SELECT pid FROM written ORDER BY n DESC LIMIT 1").fetchone()
    return next((process for process in holders if row == (process.pid,)), None)
