"""The key store refreshes its cached keys in one query, and never uses a key for longer than an erasure waits."""

import pytest
from msgspec.structs import replace

from orderwright.application.pipeline.intake.accept import KEY_TTL_S
from orderwright.domain.errors import StoreUnavailable
from orderwright.domain.personal import CustomerIdentity
from orderwright.infrastructure.encryption.key_store import CACHE_TTL_S, EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from tests.kit.memory.customer_keys import MemoryPersonKeys

SHORTLY_BEFORE_EXPIRY_S = CACHE_TTL_S - 0.5


class ObservedKeys(MemoryPersonKeys):
    """A key table that records its reads, and calls `after_read` once before the next one returns."""

    def __init__(self):
        super().__init__()
        self.now = 0.0
        self.reads = []
        self.after_read = None

    def read(self, owners):
        rows = super().read(owners)
        self.reads.append(set(owners))
        action, self.after_read = self.after_read, None
        if action:
            action()
        return rows

    def withdraw(self, owner):
        self.rows[owner] = replace(self.rows[owner], lookup=b"")


@pytest.fixture
def table(monkeypatch):
    table = ObservedKeys()
    monkeypatch.setattr("orderwright.infrastructure.encryption.key_store.monotonic", lambda: table.now)
    return table


@pytest.fixture
def keys(table):
    return EnvelopeKeyStore(table, MasterKeys([]))


@pytest.fixture
def owners(table, keys):
    people = [CustomerIdentity(customer_id=f"c{number}", order_id=f"o{number}", email="") for number in range(3)]
    owners = [key.owner for key in keys.get_or_create_keys(people)]
    keys.fetch(owners)
    table.reads.clear()
    return owners


@pytest.mark.parametrize("elapsed_s", [SHORTLY_BEFORE_EXPIRY_S, 2 * CACHE_TTL_S])
def test_one_query_refreshes_all_keys(table, keys, owners, elapsed_s):
    table.now += elapsed_s
    assert all(map(keys.is_usable, owners))
    assert table.reads == [set(owners)]


def test_other_callers_use_the_cache_during_a_refresh(table, keys, owners):
    table.now += SHORTLY_BEFORE_EXPIRY_S
    table.after_read = lambda: keys.key(owners[1])
    keys.key(owners[0])
    assert table.reads == [set(owners)]


def test_unused_keys_leave_the_cache(table, keys, owners):
    for _ in range(6):
        table.now += CACHE_TTL_S
        keys.key(owners[0])
    assert table.reads[-1] == {owners[0]}


def test_a_key_in_constant_use_is_withdrawn_within_the_wait_of_an_erasure(table, keys, owners):
    table.withdraw(owners[0])
    for _ in range(10):
        keys.fetch(owners)
        table.now += KEY_TTL_S / 10
    assert [keys.is_usable(owner) for owner in owners] == [False, True, True]


def test_a_failed_refresh_does_not_extend_the_life_of_a_key(table, keys, owners):
    def fail():
        raise StoreUnavailable("the connection was lost")

    table.withdraw(owners[0])
    for now in (SHORTLY_BEFORE_EXPIRY_S, KEY_TTL_S):
        table.now = now
        table.after_read = fail
        with pytest.raises(StoreUnavailable):
            keys.key(owners[0])
    assert not keys.is_usable(owners[0])


def test_a_slow_refresh_does_not_extend_the_life_of_a_key(table, keys, owners):
    def withdraw_and_wait():
        table.withdraw(owners[0])
        table.now += KEY_TTL_S

    table.now += SHORTLY_BEFORE_EXPIRY_S
    table.after_read = withdraw_and_wait
    assert not keys.is_usable(owners[0])
