"""Lease contract tests on a three-member etcd cluster, plus data loss and lost responses."""

import json
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import timedelta

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from orderwright.application.pipeline.leases.manager import boot_clock
from orderwright.application.pipeline.ports.leases import Grant, LeaseLost
from orderwright.application.pipeline.ports.store import LeaseOwner
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.etcd.client import Etcd
from orderwright.infrastructure.etcd.leases import EtcdLeases
from orderwright.infrastructure.postgres import database as postgres
from orderwright.infrastructure.postgres.fencing_tokens import FencingTokens
from orderwright.infrastructure.postgres.leases import PostgresLeases
from tests.kit.contracts import leases
from tests.kit.contracts.leases import TTL, CrashOwner, FencedWrite, acquire
from tests.kit.contracts.store_helpers import Advance
from tests.kit.servers.etcd import EtcdCluster
from tests.kit.waiting import await_that


class FakeTime:
    """Simulate elapsed time by advancing the local clock and revoking the etcd leases that would have expired."""

    def __init__(self, client: Etcd) -> None:
        self._client = client
        self._grant = client.grant
        self._expiries: dict[int, float] = {}
        self.ahead_s = 0.0
        client.grant = self.grant  # type: ignore[method-assign]

    def clock(self) -> float:
        return boot_clock() + self.ahead_s

    def grant(self, seconds: int, *, deadline_s: float | None = None) -> int:
        lease = self._grant(seconds, deadline_s=deadline_s)
        self._expiries[lease] = self.clock() + seconds
        return lease

    def advance(self, time: timedelta) -> None:
        self.ahead_s += time.total_seconds()
        for lease in [lease for lease, expiry in self._expiries.items() if expiry <= self.clock()]:
            self._client.revoke(lease)
            del self._expiries[lease]


@pytest.fixture
def fake_time(client: Etcd) -> FakeTime:
    return FakeTime(client)


@pytest.fixture
def advance(fake_time: FakeTime) -> Advance:
    return fake_time.advance


@pytest.fixture
def table(client: Etcd, fake_time: FakeTime, module_database: str) -> EtcdLeases:
    return EtcdLeases(client, FencingTokens(module_database), clock=fake_time.clock)


@pytest.fixture
def crash_owner(table: EtcdLeases, client: Etcd) -> CrashOwner:
    """Provide a function that expires the leases of one owner only."""

    def crash_owner(holder: LeaseOwner) -> None:
        [name] = [
            json.loads(entry.value)["name"] for entry in client.get(client.key("holders", f"{holder.id:x}")).entries
        ]
        table.abandon(holder)
        for entry in client.get_prefix(client.key("leases/")).entries:
            if json.loads(entry.value)["holder"] == name:
                client.revoke(entry.lease)

    return crash_owner


@pytest.fixture
def write(module_database: str, table: EtcdLeases) -> FencedWrite:
    def write(grant: Grant, meanwhile: Callable[[], object] = lambda: None) -> None:
        with closing(postgres.connect(module_database, application="test")) as connection, connection.transaction():
            table.guard(connection, grant)
            meanwhile()

    return write


@pytest.fixture(autouse=True)
def _clear_fences(module_database: str) -> Iterator[None]:
    """Delete fences after each test, because tests have separate etcd prefixes but share the database."""
    yield
    with psycopg.connect(module_database) as connection:
        connection.execute("DELETE FROM fences")


holder, rival = leases.holder, leases.rival


class TestTaking(leases.AcquisitionContract):
    """Run the contract against etcd."""


class TestKeeping(leases.RenewalContract):
    """Run the contract against etcd."""


class TestGuarding(leases.FencingContract):
    """Run the contract against etcd."""


def test_lease_expires_by_the_etcd_clock(table: EtcdLeases) -> None:
    short = timedelta(seconds=1)
    first, rival = table.register("first", short), table.register("second", TTL)
    assert table.acquire("thing", first, short) is not None
    assert table.acquire("thing", rival, TTL) is None
    await_that(lambda: table.acquire("thing", rival, TTL))
    assert table.renew(first, short) is None


def test_lease_cannot_be_acquired_during_a_guarded_transaction(
    table: EtcdLeases, write: FencedWrite, crash_owner: CrashOwner, holder: LeaseOwner, rival: LeaseOwner
) -> None:
    grant = acquire(table, holder)

    def expire_and_compete() -> None:
        crash_owner(holder)
        assert table.acquire("thing", rival, TTL) is None
        assert table.rows() == []

    write(grant, expire_and_compete)
    assert table.acquire("thing", rival, TTL) is not None


def test_owner_unaware_of_a_takeover_cannot_write(
    table: EtcdLeases, client: Etcd, module_database: str, write: FencedWrite, holder: LeaseOwner
) -> None:
    """This happens when the owner was frozen or its clock stopped."""
    grant = acquire(table, holder)
    [entry] = client.get(client.key("leases", "thing")).entries
    client.revoke(entry.lease)
    write(grant)
    others = EtcdLeases(client, FencingTokens(module_database))
    assert others.acquire("thing", others.register("second", TTL), TTL) is not None
    with pytest.raises(LeaseLost):
        write(grant)


def test_wiped_cluster_does_not_reuse_fencing_tokens(
    etcd: EtcdCluster, table: EtcdLeases, write: FencedWrite, holder: LeaseOwner
) -> None:
    former = acquire(table, holder)
    etcd.wipe()
    assert table.renew(holder, TTL) is None
    grant = acquire(table, table.register("second", TTL))
    assert grant.epoch > former.epoch
    write(grant)


def test_rolled_back_cluster_does_not_reuse_fencing_tokens(
    table: EtcdLeases, client: Etcd, module_database: str, write: FencedWrite, holder: LeaseOwner
) -> None:
    """A cluster restored from a snapshot has a base but no record of the tokens issued since."""
    epoch = acquire(table, holder, "another thing").epoch
    FencingTokens(module_database).raise_to("thing", epoch + 1000)
    assert table.acquire("thing", holder, TTL) is None
    assert acquire(table, holder).epoch > epoch + 1000


def test_fencing_tokens_continue_from_postgres_leases(
    table: EtcdLeases, module_database: str, holder: LeaseOwner
) -> None:
    before = PostgresLeases(module_database)
    old = before.register("old", TTL)
    grant = acquire(before, old)
    assert table.acquire("thing", holder, TTL) is None, "the lease is still held in PostgreSQL"
    before.unregister(old)
    assert acquire(table, holder).epoch > grant.epoch


def test_lease_survives_a_lost_renewal_response(table: EtcdLeases, client: Etcd, holder: LeaseOwner) -> None:
    """The retried renewal recognizes the value written by the first attempt."""
    grant = acquire(table, holder)
    transact = client.transact

    def send_twice(*arguments: object, **options: object) -> object:
        client.transact = transact  # type: ignore[method-assign]
        client.transact(*arguments, **options)  # type: ignore[arg-type]
        return client.transact(*arguments, **options)  # type: ignore[arg-type]

    client.transact = send_twice  # type: ignore[assignment, method-assign]
    assert table.renew(holder, TTL) == frozenset({grant.epoch})


def test_renewal_covers_all_leases_across_batches(
    table: EtcdLeases, holder: LeaseOwner, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The owner has more leases than fit in one transaction."""
    monkeypatch.setattr("orderwright.infrastructure.etcd.leases.BATCH_SIZE", 4)
    grants = [acquire(table, holder, f"thing {number}") for number in range(9)]
    assert table.renew(holder, TTL) == frozenset(grant.epoch for grant in grants)
    table.unregister(holder)
    assert table.rows() == []


def test_lease_is_released_if_fencing_fails(
    table: EtcdLeases, client: Etcd, module_database: str, holder: LeaseOwner
) -> None:
    table.release(acquire(table, holder))
    cut_off = EtcdLeases(client, FencingTokens(make_conninfo(module_database, port=1)))
    with pytest.raises(StoreUnavailable):
        cut_off.acquire("thing", cut_off.register("second", TTL), TTL)
    assert table.rows() == []
