"""Contract tests for lease stores.

Subclasses provide these fixtures:

    table        the store under test
    advance      moves the store's clock forward
    write        runs a fenced transaction, optionally calling a function inside it
    crash_owner  simulates a crash of the owner; its leases end at once with liveness locks, otherwise on expiry

A store whose clock has one-second resolution may be off by two seconds.
"""

from collections.abc import Callable
from datetime import timedelta
from typing import Protocol

import pytest

from orderwright.application.pipeline.ports.leases import Grant, LeaseLost, LeaseStore
from orderwright.application.pipeline.ports.store import LeaseOwner
from orderwright.domain.errors import StoreUnavailable
from tests.kit.contracts.store_helpers import Advance
from tests.kit.waiting import await_that

TTL = timedelta(seconds=10)
PAST_TTL = timedelta(seconds=11)
OVER_HALF_TTL = timedelta(seconds=6)


class FencedWrite(Protocol):
    """Run a fenced transaction. Raise `LeaseLost` if the lease is no longer held."""

    def __call__(self, grant: Grant, meanwhile: Callable[[], object] = ..., /) -> None: ...


class CrashOwner(Protocol):
    """Simulate a crash of a lease owner."""

    def __call__(self, holder: LeaseOwner, /) -> object: ...


@pytest.fixture
def crash_owner(table: LeaseStore) -> CrashOwner:
    return table.abandon


@pytest.fixture
def holder(table: LeaseStore) -> LeaseOwner:
    return table.register("first", TTL)


@pytest.fixture
def rival(table: LeaseStore) -> LeaseOwner:
    return table.register("second", TTL)


def acquire(table: LeaseStore, holder: LeaseOwner, name: str = "thing", *, outside: bool = False) -> Grant:
    """Acquire a lease and assert that it was free."""
    grant = table.acquire(name, holder, TTL, outside=outside)
    assert grant is not None
    return grant


class AcquisitionContract:
    """Lease acquisition."""

    def test_lease_is_exclusive(self, table: LeaseStore, holder: LeaseOwner, rival: LeaseOwner) -> None:
        acquire(table, holder)
        assert table.acquire("thing", rival, TTL) is None
        assert table.acquire("thing", holder, TTL) is None

    def test_leases_with_different_names_are_independent(
        self, table: LeaseStore, holder: LeaseOwner, rival: LeaseOwner
    ) -> None:
        assert acquire(table, holder, "one").epoch != acquire(table, rival, "two").epoch

    def test_released_lease_can_be_acquired(self, table: LeaseStore, holder: LeaseOwner, rival: LeaseOwner) -> None:
        assert table.release(acquire(table, holder)) is True
        acquire(table, rival)

    def test_expired_lease_can_be_acquired(self, table: LeaseStore, advance: Advance, holder: LeaseOwner) -> None:
        acquire(table, holder)
        advance(PAST_TTL)
        acquire(table, table.register("third", TTL))

    def test_lease_of_a_crashed_owner_can_be_acquired(
        self, table: LeaseStore, crash_owner: CrashOwner, holder: LeaseOwner, rival: LeaseOwner
    ) -> None:
        acquire(table, holder)
        crash_owner(holder)
        await_that(lambda: table.acquire("thing", rival, TTL))

    def test_external_lease_is_held_until_expiry_after_a_crash(
        self, table: LeaseStore, advance: Advance, holder: LeaseOwner
    ) -> None:
        acquire(table, holder, outside=True)
        table.abandon(holder)
        rival = table.register("third", PAST_TTL * 2)
        await_that(lambda: [row.beacon for row in table.rows()] in ([False], [None]))
        assert table.acquire("thing", rival, TTL) is None
        advance(PAST_TTL)
        acquire(table, rival)

    def test_unregistered_owner_cannot_acquire(self, table: LeaseStore, holder: LeaseOwner) -> None:
        table.unregister(holder)
        with pytest.raises(StoreUnavailable):
            table.acquire("thing", holder, TTL)

    def test_fencing_tokens_increase(self, table: LeaseStore, advance: Advance) -> None:
        epochs = []
        for end in ("release", "expire", "leave", "release"):
            holder = table.register("one of many", TTL)
            grant = acquire(table, holder)
            epochs.append(grant.epoch)
            match end:
                case "release":
                    table.release(grant)
                case "leave":
                    table.unregister(holder)
                case _:
                    advance(PAST_TTL)
        assert epochs == sorted(set(epochs))


class RenewalContract:
    """Renewal and release."""

    def test_renewal_extends_a_lease(
        self, table: LeaseStore, advance: Advance, holder: LeaseOwner, rival: LeaseOwner
    ) -> None:
        grant = acquire(table, holder)
        for _ in range(3):
            advance(OVER_HALF_TTL)
            assert table.renew(holder, TTL) == frozenset({grant.epoch})
        rival = table.register("third", TTL)
        assert table.acquire("thing", rival, TTL) is None

    def test_renewal_returns_the_remaining_leases(self, table: LeaseStore, holder: LeaseOwner) -> None:
        kept, released = acquire(table, holder, "one"), acquire(table, holder, "two")
        table.release(released)
        assert table.renew(holder, TTL) == frozenset({kept.epoch})

    def test_owner_without_leases_can_renew(self, table: LeaseStore, advance: Advance, holder: LeaseOwner) -> None:
        advance(OVER_HALF_TTL)
        assert table.renew(holder, TTL) == frozenset()
        advance(OVER_HALF_TTL)
        assert table.renew(holder, TTL) == frozenset()

    def test_expired_owner_cannot_renew(self, table: LeaseStore, advance: Advance, holder: LeaseOwner) -> None:
        acquire(table, holder)
        advance(PAST_TTL)
        assert table.renew(holder, TTL) is None

    def test_crashed_owner_cannot_renew(self, table: LeaseStore, holder: LeaseOwner) -> None:
        acquire(table, holder)
        assert table.is_connected(holder)
        table.abandon(holder)
        assert not table.is_connected(holder)
        assert table.renew(holder, TTL) is None

    def test_previous_owner_cannot_release(
        self, table: LeaseStore, advance: Advance, holder: LeaseOwner, rival: LeaseOwner
    ) -> None:
        stale = acquire(table, holder)
        advance(PAST_TTL)
        rival = table.register("third", TTL)
        grant = acquire(table, rival)
        assert table.release(stale) is False
        assert [row.epoch for row in table.rows()] == [grant.epoch]
        assert table.release(grant) is True
        assert table.release(grant) is False

    def test_stale_grant_cannot_release_a_reacquired_lease(self, table: LeaseStore, holder: LeaseOwner) -> None:
        stale = acquire(table, holder)
        table.release(stale)
        acquire(table, holder)
        assert table.release(stale) is False

    def test_unregistering_releases_all_leases(self, table: LeaseStore, holder: LeaseOwner, rival: LeaseOwner) -> None:
        acquire(table, holder, "one", outside=True)
        acquire(table, holder, "two")
        table.unregister(holder)
        assert table.rows() == []
        acquire(table, rival, "one")

    def test_listing_shows_leases_and_owners(self, table: LeaseStore, holder: LeaseOwner, rival: LeaseOwner) -> None:
        grant = acquire(table, holder, "b")
        acquire(table, rival, "a", outside=True)
        first, second = table.rows()
        assert (first.name, first.holder, first.outside, first.held) == ("a", "second", True, True)
        assert (second.name, second.holder, second.outside, second.held) == ("b", "first", False, True)
        assert (second.epoch, second.beacon) in ((grant.epoch, True), (grant.epoch, None))
        assert abs(second.expires_at - second.since - TTL) <= timedelta(seconds=2)


class FencingContract:
    """Writes under a lease."""

    def test_owner_can_write(self, table: LeaseStore, write: FencedWrite, holder: LeaseOwner) -> None:
        write(acquire(table, holder))

    def test_write_under_a_released_lease_is_fenced(
        self, table: LeaseStore, write: FencedWrite, holder: LeaseOwner
    ) -> None:
        grant = acquire(table, holder)
        table.release(grant)
        with pytest.raises(LeaseLost, match="thing"):
            write(grant)

    def test_write_under_an_expired_lease_is_fenced(
        self, table: LeaseStore, write: FencedWrite, advance: Advance, holder: LeaseOwner
    ) -> None:
        grant = acquire(table, holder)
        advance(PAST_TTL)
        with pytest.raises(LeaseLost):
            write(grant)

    def test_previous_owner_is_fenced_after_a_takeover(
        self, table: LeaseStore, write: FencedWrite, crash_owner: CrashOwner, holder: LeaseOwner, rival: LeaseOwner
    ) -> None:
        stale = acquire(table, holder)
        crash_owner(holder)
        await_that(lambda: table.acquire("thing", rival, TTL))
        with pytest.raises(LeaseLost) as lost:
            write(stale)
        assert (lost.value.name, lost.value.epoch) == ("thing", stale.epoch)

    def test_lease_can_be_renewed_during_a_write(
        self, table: LeaseStore, write: FencedWrite, holder: LeaseOwner
    ) -> None:
        grant = acquire(table, holder)
        write(grant, lambda: table.renew(holder, TTL) == frozenset({grant.epoch}) or pytest.fail("not renewed"))
