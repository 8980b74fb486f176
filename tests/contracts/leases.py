"""Contract tests for lease stores.

Subclasses provide these fixtures:

    table    the store under test
    advance  moves the store's clock forward
    write    runs a fenced transaction, optionally calling a function inside it
    vanish   simulates a crash of the owner; its leases end at once with liveness locks, otherwise on expiry

A store whose clock has one-second resolution may be off by two seconds.
"""

from collections.abc import Callable
from datetime import timedelta
from typing import Protocol

import pytest

from orderwright.application.ports.leases import Grant, LeaseLost, LeaseTable
from orderwright.application.ports.store import Holder
from orderwright.domain.errors import StoreUnavailable
from tests.contracts.stores import Advance
from tests.waiting import await_that

TIME = timedelta(seconds=10)
LONG = timedelta(seconds=11)
HALF = timedelta(seconds=6)


class Write(Protocol):
    """Run a fenced transaction. Raise `LeaseLost` if the lease is no longer held."""

    def __call__(self, grant: Grant, meanwhile: Callable[[], object] = ..., /) -> None: ...


class Vanish(Protocol):
    """Simulate a crash of a lease owner."""

    def __call__(self, holder: Holder, /) -> object: ...


@pytest.fixture
def vanish(table: LeaseTable) -> Vanish:
    return table.forget


@pytest.fixture
def holder(table: LeaseTable) -> Holder:
    return table.enter("first", TIME)


@pytest.fixture
def rival(table: LeaseTable) -> Holder:
    return table.enter("second", TIME)


def take(table: LeaseTable, holder: Holder, name: str = "thing", *, outside: bool = False) -> Grant:
    """Acquire a lease and assert that it was free."""
    grant = table.take(name, holder, TIME, outside=outside)
    assert grant is not None
    return grant


class TakingContract:
    """Lease acquisition."""

    def test_lease_is_exclusive(self, table: LeaseTable, holder: Holder, rival: Holder) -> None:
        take(table, holder)
        assert table.take("thing", rival, TIME) is None
        assert table.take("thing", holder, TIME) is None

    def test_leases_with_different_names_are_independent(
        self, table: LeaseTable, holder: Holder, rival: Holder
    ) -> None:
        assert take(table, holder, "one").epoch != take(table, rival, "two").epoch

    def test_released_lease_can_be_acquired(self, table: LeaseTable, holder: Holder, rival: Holder) -> None:
        assert table.release(take(table, holder)) is True
        take(table, rival)

    def test_expired_lease_can_be_acquired(self, table: LeaseTable, advance: Advance, holder: Holder) -> None:
        take(table, holder)
        advance(LONG)
        take(table, table.enter("third", TIME))

    def test_lease_of_a_crashed_owner_can_be_acquired(
        self, table: LeaseTable, vanish: Vanish, holder: Holder, rival: Holder
    ) -> None:
        take(table, holder)
        vanish(holder)
        await_that(lambda: table.take("thing", rival, TIME))

    def test_external_lease_is_held_until_expiry_after_a_crash(
        self, table: LeaseTable, advance: Advance, holder: Holder
    ) -> None:
        take(table, holder, outside=True)
        table.forget(holder)
        rival = table.enter("third", LONG * 2)
        await_that(lambda: [row.beacon for row in table.rows()] in ([False], [None]))
        assert table.take("thing", rival, TIME) is None
        advance(LONG)
        take(table, rival)

    def test_unregistered_owner_cannot_acquire(self, table: LeaseTable, holder: Holder) -> None:
        table.leave(holder)
        with pytest.raises(StoreUnavailable):
            table.take("thing", holder, TIME)

    def test_fencing_tokens_increase(self, table: LeaseTable, advance: Advance) -> None:
        epochs = []
        for end in ("release", "expire", "leave", "release"):
            holder = table.enter("one of many", TIME)
            grant = take(table, holder)
            epochs.append(grant.epoch)
            match end:
                case "release":
                    table.release(grant)
                case "leave":
                    table.leave(holder)
                case _:
                    advance(LONG)
        assert epochs == sorted(set(epochs))


class KeepingContract:
    """Renewal and release."""

    def test_renewal_extends_a_lease(self, table: LeaseTable, advance: Advance, holder: Holder, rival: Holder) -> None:
        grant = take(table, holder)
        for _ in range(3):
            advance(HALF)
            assert table.renew(holder, TIME) == frozenset({grant.epoch})
        rival = table.enter("third", TIME)
        assert table.take("thing", rival, TIME) is None

    def test_renewal_returns_the_remaining_leases(self, table: LeaseTable, holder: Holder) -> None:
        kept, released = take(table, holder, "one"), take(table, holder, "two")
        table.release(released)
        assert table.renew(holder, TIME) == frozenset({kept.epoch})

    def test_owner_without_leases_can_renew(self, table: LeaseTable, advance: Advance, holder: Holder) -> None:
        advance(HALF)
        assert table.renew(holder, TIME) == frozenset()
        advance(HALF)
        assert table.renew(holder, TIME) == frozenset()

    def test_expired_owner_cannot_renew(self, table: LeaseTable, advance: Advance, holder: Holder) -> None:
        take(table, holder)
        advance(LONG)
        assert table.renew(holder, TIME) is None

    def test_crashed_owner_cannot_renew(self, table: LeaseTable, holder: Holder) -> None:
        take(table, holder)
        assert table.is_lit(holder)
        table.forget(holder)
        assert not table.is_lit(holder)
        assert table.renew(holder, TIME) is None

    def test_previous_owner_cannot_release(
        self, table: LeaseTable, advance: Advance, holder: Holder, rival: Holder
    ) -> None:
        stale = take(table, holder)
        advance(LONG)
        rival = table.enter("third", TIME)
        grant = take(table, rival)
        assert table.release(stale) is False
        assert [row.epoch for row in table.rows()] == [grant.epoch]
        assert table.release(grant) is True
        assert table.release(grant) is False

    def test_stale_grant_cannot_release_a_reacquired_lease(self, table: LeaseTable, holder: Holder) -> None:
        stale = take(table, holder)
        table.release(stale)
        take(table, holder)
        assert table.release(stale) is False

    def test_unregistering_releases_all_leases(self, table: LeaseTable, holder: Holder, rival: Holder) -> None:
        take(table, holder, "one", outside=True)
        take(table, holder, "two")
        table.leave(holder)
        assert table.rows() == []
        take(table, rival, "one")

    def test_listing_shows_leases_and_owners(self, table: LeaseTable, holder: Holder, rival: Holder) -> None:
        grant = take(table, holder, "b")
        take(table, rival, "a", outside=True)
        first, second = table.rows()
        assert (first.name, first.holder, first.outside, first.held) == ("a", "second", True, True)
        assert (second.name, second.holder, second.outside, second.held) == ("b", "first", False, True)
        assert (second.epoch, second.beacon) in ((grant.epoch, True), (grant.epoch, None))
        assert abs(second.expires_at - second.since - TIME) <= timedelta(seconds=2)


class GuardingContract:
    """Writes under a lease."""

    def test_owner_can_write(self, table: LeaseTable, write: Write, holder: Holder) -> None:
        write(take(table, holder))

    def test_write_under_a_released_lease_is_fenced(self, table: LeaseTable, write: Write, holder: Holder) -> None:
        grant = take(table, holder)
        table.release(grant)
        with pytest.raises(LeaseLost, match="thing"):
            write(grant)

    def test_write_under_an_expired_lease_is_fenced(
        self, table: LeaseTable, write: Write, advance: Advance, holder: Holder
    ) -> None:
        grant = take(table, holder)
        advance(LONG)
        with pytest.raises(LeaseLost):
            write(grant)

    def test_previous_owner_is_fenced_after_a_takeover(
        self, table: LeaseTable, write: Write, vanish: Vanish, holder: Holder, rival: Holder
    ) -> None:
        stale = take(table, holder)
        vanish(holder)
        await_that(lambda: table.take("thing", rival, TIME))
        with pytest.raises(LeaseLost) as lost:
            write(stale)
        assert (lost.value.name, lost.value.epoch) == ("thing", stale.epoch)

    def test_lease_can_be_renewed_during_a_write(self, table: LeaseTable, write: Write, holder: Holder) -> None:
        grant = take(table, holder)
        write(grant, lambda: table.renew(holder, TIME) == frozenset({grant.epoch}) or pytest.fail("not renewed"))
