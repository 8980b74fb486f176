"""The rules by which a database claims a broker or an etcd prefix, through races, copies and failovers."""

from contextlib import ExitStack, closing, suppress
from datetime import timedelta

import pytest

from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.postgres import migrate, ownership
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.ownership import Ownership, UnconfirmedMembers, UsedByAnotherDatabase
from tests.kit.waiting import await_that


class Service:
    """One queue, which only counts its consumers."""

    def __init__(self, stack):
        self._stack = stack
        self.consumers = 0

    def count(self, _instance):
        return {"orders": self.consumers}

    def claim(self, dsn):
        database = self._stack.enter_context(closing(Database(dsn)))
        return Ownership(database=database, setting="broker_url", address="mq", namespace="", linger_s=2)

    def join(self, claim):
        """Return the new member, or None if it cannot join."""
        with suppress(StoreUnavailable):
            with claim.joining(["orders"], self.count) as member:
                self.consumers += 1
            self._stack.callback(member.stop, has_unsubscribed=False)
            return member
        return None


@pytest.fixture
def service(monkeypatch):
    monkeypatch.setattr(ownership, "RENEW_INTERVAL_S", 0.1)
    with ExitStack() as stack:
        yield Service(stack)


def test_only_one_of_two_simultaneous_newcomers_stays(database, module_database, service):
    def overtaken():
        with service.claim(database).joining(["orders"], service.count):
            assert service.join(service.claim(module_database))
            service.consumers += 1

    with pytest.raises(UsedByAnotherDatabase):
        overtaken()


@pytest.mark.parametrize(
    ("lasted_s", "ago_s", "may_join"), [(1, 0, True), (30, 10, False), (30, 61, True), (61, 86_400, False)]
)
def test_a_longer_conflict_keeps_the_newcomer_out_for_longer(database, service, lasted_s, ago_s, may_join):
    claim = service.claim(database)
    service.consumers = 1
    assert not service.join(claim)
    claim.database.execute(
        "UPDATE service_claims SET first_refused_at = now() - %s, last_refused_at = now() - %s",
        [timedelta(seconds=lasted_s + ago_s), timedelta(seconds=ago_s)],
    )
    service.consumers = 0
    assert bool(service.join(claim)) == may_join
    claim.take_over(service.count)
    assert service.join(claim)


def test_a_stray_consumer_is_reported_but_does_not_stop_the_owner(database, service):
    claim = service.claim(database)
    assert service.join(claim)
    service.consumers += 1
    assert service.join(claim)
    with pytest.raises(UsedByAnotherDatabase):
        claim.verify(service.count)


@pytest.mark.parametrize("change", ["expires_at = expires_at - interval '3 s'", "instance = 'before the failover'"])
@pytest.mark.parametrize("unreported", [0, 1])
def test_a_dead_member_hides_no_consumer_and_causes_no_lasting_refusal(database, service, change, unreported):
    killed, restarted = service.claim(database), service.claim(database)
    service.join(killed).stop(has_unsubscribed=False)
    service.consumers += unreported  # a member adds a consumer to raise its prefetch count, and reports that later
    killed.database.close()
    sessions = "SELECT 1 FROM service_members JOIN pg_stat_activity ON pid = backend_pid"
    await_that(lambda: not restarted.database.rows(sessions))
    restarted.database.execute(f"UPDATE service_members SET {change}")
    with pytest.raises(UnconfirmedMembers), restarted.joining(["orders"], service.count):
        pass
    assert restarted.database.rows("SELECT last_refused_at FROM service_claims") == [(None,)]
    service.consumers = 0
    assert service.join(restarted)


def test_a_copy_records_its_refusal_once_the_copied_registrations_expire(database, service):
    copy = service.claim(database)
    ownership.Member(copy, ["orders"]).register(admitted=False)
    copy.database.execute("UPDATE service_members SET instance = 'the original', admitted = true")
    service.consumers = 2
    assert not service.join(copy)
    copy.database.execute("UPDATE service_members SET expires_at = now()")
    assert not service.join(copy)
    assert copy.database.rows("SELECT last_refused_at IS NOT NULL FROM service_claims") == [(True,)]


def test_a_member_that_leaves_during_the_check_is_not_foreign(database, service):
    claim = service.claim(database)
    leaving = service.join(claim)

    def count_and_leave(instance):
        counted = service.count(instance)
        service.consumers = 0
        leaving.stop(has_unsubscribed=True)
        return counted

    with claim.joining(["orders"], count_and_leave) as member:
        pass
    member.stop(has_unsubscribed=True)
    assert claim.database.rows("SELECT last_refused_at FROM service_claims") == [(None,)]


def test_a_writer_waits_for_the_first_renewal_after_a_failover(database, service, monkeypatch):
    monkeypatch.setattr(ownership, "RENEW_INTERVAL_S", 1)
    claim = service.claim(database)
    assert service.join(claim)
    for table in ("service_members", "service_claims"):
        claim.database.execute(f"UPDATE {table} SET instance = 'before the failover'")
    claim.require(service.count)
    await_that(lambda: claim.require(service.count))


def test_a_former_owner_stays_refused_while_the_other_database_restarts(database, service):
    former = service.claim(database)
    former.take_over(service.count)
    service.consumers = 1
    with pytest.raises(UsedByAnotherDatabase), former.joining([], service.count):
        pass
    assert not service.join(former)
    former.database.execute("UPDATE service_claims SET first_refused_at = first_refused_at - interval '5 min'")
    service.consumers = 0
    assert not service.join(former)
    former.take_over(service.count)
    assert service.join(former)


def test_a_member_that_cannot_reach_its_database_leaves(database, service, monkeypatch):
    claim = service.claim(database)
    member = service.join(claim)
    assert not member.must_leave
    monkeypatch.setattr(ownership, "TTL", timedelta(seconds=1))
    claim.database.close()
    await_that(lambda: member.must_leave)


def test_a_physical_copy_is_refused(pair, service):
    migrate.up(pair.dsn)
    assert service.join(service.claim(pair.primary.dsn))
    pair.await_replica()
    pair.promote()
    with pytest.raises(UsedByAnotherDatabase):
        service.claim(pair.primary.dsn).require(service.count)


def test_members_stay_through_a_failover_and_others_join_them(pair, service):
    migrate.up(pair.dsn)
    claim = service.claim(pair.dsn)
    member = service.join(claim)
    pair.await_replica()
    pair.kill_primary()
    pair.promote()
    await_that(lambda: service.join(claim), within_s=30)
    claim.verify(service.count)
    assert not member.must_leave
