"""Tests of lease acquisition, background renewal, release, loss and local validity."""

import re
import threading
from collections.abc import Iterator
from datetime import timedelta

import pytest

from orderwright.application.pipeline.leases.manager import LeaseManager
from orderwright.application.pipeline.ports.leases import Grant, LeaseLost, LeaseTaken
from orderwright.application.pipeline.ports.store import LeaseOwner
from orderwright.domain.errors import StoreUnavailable
from tests.kit.logs import capture_logs
from tests.kit.memory.clock import Clock
from tests.kit.memory.leases import MemoryLeases
from tests.kit.paths import ROOT
from tests.kit.waiting import await_that

LEASE_DURATION = timedelta(seconds=10)
SHORT = timedelta(milliseconds=90)


class FaultyLeaseTable(MemoryLeases):
    """In-memory lease table that counts renewals and can be made unavailable."""

    def __init__(self) -> None:
        self.time = Clock()
        super().__init__(self.time)
        self.down = False
        self.renewals = 0
        self.notice_pending = False

    def is_connected(self, holder: LeaseOwner) -> bool:
        return super().is_connected(holder) and not self.notice_pending

    def renew(self, holder: LeaseOwner, time: timedelta) -> frozenset[int] | None:
        self.renewals += 1
        self.notice_pending = False
        self._raise_if_down()
        return super().renew(holder, time)

    def release(self, grant: Grant) -> bool:
        self._raise_if_down()
        return super().release(grant)

    def acquire(self, name: str, holder: LeaseOwner, time: timedelta, *, outside: bool = False) -> Grant | None:
        self._raise_if_down()
        return super().acquire(name, holder, time, outside=outside)

    def _raise_if_down(self) -> None:
        if self.down:
            raise StoreUnavailable("away")


class FakeClock:
    """A manually advanced monotonic clock."""

    def __init__(self) -> None:
        self.now = 1000.0

    def __call__(self) -> float:
        return self.now


@pytest.fixture
def table() -> FaultyLeaseTable:
    return FaultyLeaseTable()


@pytest.fixture
def clock() -> FakeClock:
    return FakeClock()


@pytest.fixture
def leases(table: FaultyLeaseTable, clock: FakeClock) -> Iterator[LeaseManager]:
    leases = LeaseManager(table, "me", LEASE_DURATION, clock=clock)
    yield leases
    leases.close()


@pytest.fixture
def rival(table: FaultyLeaseTable) -> Iterator[LeaseManager]:
    rival = LeaseManager(table, "rival", LEASE_DURATION)
    yield rival
    rival.close()


def test_a_lease_is_held_for_the_time_of_the_block(
    leases: LeaseManager, rival: LeaseManager, table: FaultyLeaseTable
) -> None:
    with leases.hold("thing") as lease:
        assert (lease.name, lease.trusted()) == ("thing", True)
        with pytest.raises(LeaseTaken, match="thing"), rival.hold("thing"):
            pytest.fail("two held it")
    assert not lease.trusted()
    assert table.rows() == []
    with rival.hold("thing") as next_lease:
        assert next_lease.epoch > lease.epoch


def test_lease_is_released_when_block_raises(leases: LeaseManager, table: FaultyLeaseTable) -> None:
    with pytest.raises(ValueError, match="mine"), leases.hold("thing"):
        raise ValueError("mine")
    assert table.rows() == []


def test_waiter_acquires_lease_after_release(leases: LeaseManager, rival: LeaseManager) -> None:
    acquired = threading.Event()

    def wait_for_it() -> None:
        with rival.hold("thing", wait_s=30.0):
            acquired.set()

    with leases.hold("thing"):
        waiting = threading.Thread(target=wait_for_it, daemon=True)
        waiting.start()
        assert not acquired.is_set()
    assert acquired.wait(10.0)
    waiting.join(10.0)


def test_wait_raises_if_store_stays_unavailable(leases: LeaseManager, table: FaultyLeaseTable) -> None:
    table.down = True
    with pytest.raises(StoreUnavailable), leases.hold("thing", wait_s=0.1):
        pytest.fail("held")


def outlast_a_short_lease(table: FaultyLeaseTable, clock: FakeClock) -> None:
    """Advance the clock past three renewals, and let the background thread make each of them in time."""
    for count in (1, 2, 3):
        clock.now += 0.4 * SHORT.total_seconds()
        await_that(lambda: table.renewals == count)  # noqa: B023 - it is called before the next iteration


def test_leases_are_renewed_in_the_background(table: FaultyLeaseTable, clock: FakeClock) -> None:
    leases = LeaseManager(table, "me", SHORT, clock=clock)
    with leases.hold("thing") as lease:
        outlast_a_short_lease(table, clock)
        assert lease.trusted()
    leases.close()


def test_local_validity_ends_before_lease_expires(leases: LeaseManager, clock: FakeClock) -> None:
    lease = leases.take("thing")
    assert lease is not None
    clock.now += 8.9
    lease.check()
    clock.now += 0.2
    assert not lease.trusted()
    with pytest.raises(LeaseLost):
        lease.check()


def test_local_validity_is_measured_from_request_start(table: FaultyLeaseTable, clock: FakeClock) -> None:
    class Slow(FaultyLeaseTable):
        def acquire(self, *args: object, **kwargs: object) -> Grant | None:
            clock.now += 9.5
            return super().acquire(*args, **kwargs)  # type: ignore[arg-type]

    leases = LeaseManager(Slow(), "me", LEASE_DURATION, clock=clock)
    with leases.hold("thing") as lease:
        assert not lease.trusted()
    leases.close()


def test_on_lost_is_called_once(leases: LeaseManager, table: FaultyLeaseTable, clock: FakeClock) -> None:
    lost = []
    with capture_logs() as logs, leases.hold("thing", on_lost=lambda: lost.append(1)) as lease:
        table.down = True
        clock.now += 9.5
        await_that(lambda: lost)
        assert not lease.trusted()
    assert lost == [1]
    assert [log["lease"] for log in logs if log["event"] == "lease lost"] == ["thing"]


def test_lease_presumed_lost_is_eventually_released(
    leases: LeaseManager, rival: LeaseManager, table: FaultyLeaseTable, clock: FakeClock
) -> None:
    lost = threading.Event()
    assert leases.take("thing", on_lost=lost.set) is not None
    table.down = True
    clock.now += 9.5
    assert lost.wait(10.0)
    table.down = False
    clock.now += 4.0
    renewals_before = table.renewals
    await_that(lambda: table.renewals > renewals_before)
    assert rival.take("thing") is None, "it was renewed, and may still be in use"
    clock.now += 6.0
    await_that(lambda: rival.take("thing") is not None)


def test_lease_survives_short_store_outage(leases: LeaseManager, table: FaultyLeaseTable, clock: FakeClock) -> None:
    with leases.hold("thing") as lease:
        table.down = True
        clock.now += 4.0
        renewals_before = table.renewals
        await_that(lambda: table.renewals > renewals_before)
        assert lease.trusted()
        table.down = False
        clock.now += 4.0
        await_that(lambda: leases._renewed_at == clock.now)
        clock.now += 4.0
        assert lease.trusted()


def test_losing_liveness_lock_ends_leases_and_registers_new_owner(
    leases: LeaseManager, table: FaultyLeaseTable
) -> None:
    lost = threading.Event()
    first = leases.take("thing", on_lost=lost.set)
    assert first is not None
    table.abandon(LeaseOwner(id=first.grant.holder, epoch=0))
    assert lost.wait(10.0)
    second = leases.take("thing")
    assert second is not None
    assert (first.trusted(), second.trusted()) == (False, True)
    assert second.grant.holder != first.grant.holder


def test_losing_a_trusted_lease_logs_an_error(leases: LeaseManager, table: FaultyLeaseTable) -> None:
    with capture_logs() as logs, leases.hold("thing") as lease:
        assert table.release(lease.grant)
    assert [
        (log["log_level"], log["lease"])
        for log in logs
        if log["event"] == "lease was lost while still considered valid"
    ] == [("error", "thing")]


def test_failed_release_is_logged_and_not_raised(leases: LeaseManager, table: FaultyLeaseTable) -> None:
    with capture_logs() as logs, leases.hold("thing"):
        table.down = True
    assert "failed to release lease; it will expire" in [log["event"] for log in logs]


def test_failed_release_is_retried(leases: LeaseManager, rival: LeaseManager, table: FaultyLeaseTable) -> None:
    with leases.hold("thing"):
        table.down = True
    table.down = False
    await_that(lambda: rival.take("thing") is not None)


def test_close_releases_all_leases_and_is_idempotent(leases: LeaseManager, table: FaultyLeaseTable) -> None:
    one, two = leases.take("one"), leases.take("two", outside=True)
    leases.close()
    leases.close()
    assert table.rows() == []
    assert one is not None
    assert two is not None
    assert not one.trusted()


def test_closed_manager_cannot_acquire_leases(leases: LeaseManager) -> None:
    leases.close()
    with pytest.raises(StoreUnavailable, match="closed"):
        leases.take("one")


def test_server_notice_does_not_end_leases(leases: LeaseManager, table: FaultyLeaseTable) -> None:
    """A pending notice looks like a closed connection until the next query."""
    first = leases.take("one")
    table.notice_pending = True
    second = leases.take("two")
    assert first is not None
    assert second is not None
    assert first.trusted()
    assert second.grant.holder == first.grant.holder


def test_guard_checks_the_lease_table(leases: LeaseManager, table: FaultyLeaseTable) -> None:
    with leases.hold("thing") as lease:
        with table.transaction() as transaction:
            lease.guard(transaction)
        table.time.advance(timedelta(seconds=11))
        with table.transaction() as transaction, pytest.raises(LeaseLost):
            lease.guard(transaction)


def test_the_wall_clock_is_never_read(
    table: FaultyLeaseTable, clock: FakeClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Replace the wall clock with one that jumps on every read, and check that it has no readers."""
    reads: list[int] = []

    def jumping() -> float:
        reads.append(1)
        return 3600.0 if len(reads) % 2 else -3600.0

    monkeypatch.setattr("time.time", jumping)
    monkeypatch.setattr("time.clock_gettime", lambda _clock_id: clock())
    leases = LeaseManager(table, "me", SHORT)
    with leases.hold("thing") as lease:
        outlast_a_short_lease(table, clock)
        assert lease.trusted()
    leases.close()
    assert reads == []


def test_scheduling_code_does_not_read_wall_clock() -> None:
    """Leases, runs and timers use database or monotonic time.

    CLI output, signatures, daily emails and conformance checks may use the wall clock.
    """
    sources = [
        *(ROOT / "domain").rglob("*.py"),
        *(ROOT / "infrastructure" / "postgres").rglob("*.py"),
        *(ROOT / "infrastructure" / "messaging").rglob("*.py"),
        *(
            path
            for layer in ("application", "workers", "entrypoints")
            for path in (ROOT / layer).rglob("*.py")
            if not {"cli", "incoming_webhooks", "outgoing_webhooks", "alerts", "conformance"}
            & set(path.relative_to(ROOT).parts)
        ),
    ]
    readers = [
        path for path in sources if re.search(r"\btime\.time|datetime\.(now|utcnow|today)", path.read_text("utf-8"))
    ]
    assert len(sources) > 100
    assert set(readers) == {  # no deadline depends on them
        ROOT / "application/support/time_input.py",  # resolves the times that users type
        ROOT / "application/support/concurrency/retry_after.py",  # turns a date in a response into a delay
        ROOT / "workers/step_worker/call_pools.py",  # aligns the latency probes of all workers
        ROOT / "entrypoints/web/incoming_webhooks.py",  # checks the age of a signature
        ROOT / "entrypoints/bootstrap/doctor.py",  # reports the age of a backup
        ROOT / "entrypoints/bootstrap/monitoring.py",  # reports the age of the last alert scan
    }
