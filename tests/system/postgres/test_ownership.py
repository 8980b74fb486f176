"""The rules by which a database claims a broker or an etcd prefix, through races, copies and failovers."""

from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from datetime import timedelta

import pytest
from psycopg.conninfo import conninfo_to_dict

from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.postgres import migrate, ownership
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.ownership import Ownership, UsedByAnotherDatabase
from tests.kit.paths import ROOT
from tests.kit.postgres.backups import adopt_copy, execute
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


def test_unregistered_consumers_are_reported_but_do_not_stop_an_admitted_database(database, service):
    claim = service.claim(database)
    service.join(claim).stop(has_unsubscribed=True)  # the service still counts it, as after the loss of a node
    claim.database.execute("UPDATE service_claims SET instance = 'before the restart'")
    assert claim.require(service.count)
    claim.verify_newcomer(service.count)
    assert service.join(claim)
    claim.take_over(service.count)
    with pytest.raises(UsedByAnotherDatabase):
        claim.verify(service.count)


def test_own_consumers_that_subscribe_during_a_check_are_not_reported(database, service):
    claim = service.claim(database)
    member = service.join(claim)

    def count_with_one_late_registration(instance):
        member.report(service.count(instance))
        member.register(admitted=True)
        service.consumers += 1
        return service.count(instance)

    claim.verify(count_with_one_late_registration)


def test_a_newcomer_takes_over_despite_consumers_only_if_a_lost_node_can_explain_them(database, service):
    claim = service.claim(database)
    service.consumers = 1
    with pytest.raises(UsedByAnotherDatabase):
        claim.take_over(service.count)
    assert not service.join(claim)
    replace(claim, nodes=["a"]).take_over(service.count)
    assert service.join(claim)


def test_an_admission_holds_after_the_operator_replaces_a_lost_node_in_the_url(database, service):
    claim = replace(service.claim(database), address="a,b", nodes=["a", "b"])
    service.join(claim).stop(has_unsubscribed=True)
    assert not service.join(replace(claim, address="c,d", nodes=["c", "d"]))
    assert not service.join(replace(claim, address="a,b/other", namespace="other"))
    assert service.join(replace(claim, address="b,c", nodes=["b", "c"]))


def test_a_killed_member_of_another_broker_hides_no_consumer_from_a_newcomer(database, service):
    killed = replace(service.claim(database), address="the broker of staging")
    service.join(killed).stop(has_unsubscribed=False)
    killed.database.close()
    await_that(
        lambda: not execute(database, "SELECT 1 FROM service_members JOIN pg_stat_activity ON pid = backend_pid")
    )
    execute(database, "UPDATE service_members SET expires_at = expires_at - interval '3 s'")
    assert not service.join(service.claim(database))


def test_a_logical_copy_at_the_same_address_is_refused(postgres_server, database, service):
    original = service.claim(database)
    service.join(original).stop(has_unsubscribed=False)
    original.database.close()
    name = conninfo_to_dict(database)["dbname"]
    execute(postgres_server.dsn, f"ALTER DATABASE {name} RENAME TO {name}_original")
    execute(postgres_server.dsn, f"CREATE DATABASE {name} TEMPLATE {name}_original")
    execute(postgres_server.dsn, f"DROP DATABASE {name}_original")
    adopt_copy(database)
    assert not service.join(service.claim(database))


@pytest.mark.parametrize(
    ("change", "is_admitted"),
    [
        pytest.param("SELECT", True, id="restarted"),
        pytest.param("UPDATE service_claims SET instance = NULL", False, id="never admitted"),
        pytest.param("UPDATE service_claims SET instance = instance || '1'", False, id="copy on the same server"),
        pytest.param("UPDATE service_claims SET instance = substr(instance, 3)", False, id="copy on a newer server"),
        pytest.param("UPDATE histories SET system = 1", False, id="copy on an older server"),
    ],
)
def test_the_migration_ends_the_refusal_of_a_database_that_0_8_0_once_admitted(database, service, change, is_admitted):
    claim = service.claim(database)
    service.join(claim).stop(has_unsubscribed=False)
    service.consumers += 1
    refusal = "first_refused_at = now() - interval '1 hour', last_refused_at = now()"
    execute(database, "ALTER TABLE service_claims DROP COLUMN identities")
    execute(database, f"UPDATE service_claims SET instance = '1' || instance, {refusal}")
    execute(database, "INSERT INTO histories SELECT *, now(), 0 FROM this_history() ON CONFLICT DO NOTHING")
    execute(database, change)
    [migration] = (ROOT / "migrations").glob("0127_*.sql")
    execute(database, migration.read_text(encoding="utf-8"))
    assert bool(service.join(claim)) == is_admitted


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


def test_an_admission_outlasts_a_failover_without_a_running_member(pair, service):
    migrate.up(pair.dsn)
    service.join(service.claim(pair.dsn)).stop(has_unsubscribed=True)
    pair.await_replica()
    pair.kill_primary()
    pair.promote()
    assert service.join(service.claim(pair.dsn))
