"""The index of customers' names through upgrades, erasures, restores and key rotation."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext

import psycopg

from orderwright import commands
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from orderwright.infrastructure.postgres.person_keys import PostgresPersonKeys
from orderwright.infrastructure.postgres.queries import load
from tests.kit.orders import BERLIN
from tests.kit.postgres.projections import catch_up
from tests.kit.waiting import await_that

AS_BEFORE_THE_INDEX = "UPDATE person_keys SET name_hashes = '{}'"
ENTRIES = "SELECT count(*) FROM person_keys, unnest(name_hashes)"


def test_existing_orders_are_indexed_with_every_name_that_they_had(site):
    site.deliver(site.order("GONE", "Erased Guest"))
    site.erase("--order GONE")
    site.submit(site.order("A", "First", customer_id="c1", bill_to=BERLIN | {"name": "Payer"}))
    site.submit(site.order("PLAIN", "Plain"), encrypted=False)
    with site.runtime() as runtime:
        address = commands.Address(**BERLIN | {"name": "Second"})
        runtime.handler().execute(commands.ChangeAddress("A", address=address), actor="test")
    site.sql(AS_BEFORE_THE_INDEX)
    assert site.named("first") == []
    for _ in range(2):
        assert "indexed the names of 1 order\n" in site.run("customers index").stderr
        assert [len(site.named(name)) for name in ("first", "second", "payer", "erased")] == [1, 1, 1, 0]
        assert site.sql(ENTRIES) == [(3,)]


def test_encrypting_an_old_order_indexes_it(site):
    site.submit(site.order("PLAIN", "Plain"), encrypted=False)
    catch_up(site.database)
    site.run("customers encrypt")
    assert len(site.named("plain")) == 1


def test_an_erasure_removes_the_entries_and_does_so_again_after_a_restore(site):
    site.deliver(site.order("A", "Erased Name", customer_id="c1"), site.order("B", "Kept Name"))
    backup = site.backup()
    site.erase("c1")
    assert (site.named("erased"), len(site.named("name")), site.sql(ENTRIES)) == ([], 1, [(2,)])
    site.restore(backup)
    assert len(site.named("erased")) == 1
    site.erase("--again")
    assert (site.named("erased"), len(site.named("name")), site.sql(ENTRIES)) == ([], 1, [(2,)])


def test_indexing_that_races_with_an_erasure_stores_nothing(site):
    site.submit(site.order("A", "Erased Name"))
    owners = site.named("erased")
    site.sql(AS_BEFORE_THE_INDEX)
    with ThreadPoolExecutor() as pool, site.runtime() as runtime:
        with psycopg.connect(site.database) as erasure:
            erasure.execute(load("person_keys")["destroy"], {"owners": owners})
            indexing = pool.submit(runtime.customers.index_names, lambda *_: None)
            await_that(lambda: site.sql("SELECT pid FROM pg_locks WHERE locktype = 'transactionid' AND NOT granted"))
        assert indexing.result() == 1
    assert site.sql(ENTRIES) == [(0,)]


def test_names_are_found_after_a_key_rotation(site, monkeypatch):
    site.submit(site.order("A", "Older Name"))
    monkeypatch.setenv("ORDERWRIGHT_MASTER_KEY", "k" * 32)
    site.run("customers rewrap")
    assert len(site.named("older")) == 1


def test_a_customer_with_very_many_recipients_stops_growing(site):
    site.submit(site.order("A", "First", customer_id="reseller"))
    site.submit(site.order("B", "Second", customer_id="reseller"), site.order("C", "Third", customer_id="reseller"))
    assert site.sql(ENTRIES) == [(3,)]
    site.sql(
        "UPDATE person_keys SET name_hashes = name_hashes || ARRAY(SELECT generate_series(4, 1000::bigint)) WHERE name <> ''"
    )
    assert site.submit(site.order("D", "Fourth", customer_id="reseller")) == ["Accepted"]
    site.run("customers index")
    assert (site.sql(ENTRIES), len(site.named("third"))) == ([(1000,)], 1)


def test_searches_use_their_indexes_to_find_a_customer_behind_many_newer_ones(site):
    site.submit(site.order("A", "Rare", email="rare@example.org"))
    site.sql(
        "INSERT INTO person_keys (owner, wrapped, master, emails, name_hashes) "
        "SELECT n, '', '', ARRAY[int4send(n)], ARRAY[n] FROM generate_series(1, 5000) AS n"
    )
    site.sql("SELECT gin_clean_pending_list('person_keys_by_email'), gin_clean_pending_list('person_keys_by_name')")
    site.sql("ANALYZE person_keys")
    with site.runtime() as runtime, runtime.storage.store().transaction() as transaction:
        connection = transaction.connection
        keys = EnvelopeKeyStore(PostgresPersonKeys(lambda: nullcontext(connection)), MasterKeys([]))
        assert keys.owners_by_name("rare", 2) == keys.owners_by_email("rare@example.org") != []
        for index in ("person_keys_by_name", "person_keys_by_email"):
            assert connection.execute("SELECT pg_stat_get_xact_numscans(%s::regclass)", [index]).fetchone() == (1,)
