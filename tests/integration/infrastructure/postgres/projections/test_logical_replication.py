"""Replays, switches and rollbacks with a real subscriber for each kind of publication."""

import os
import re
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

import psycopg
import pytest
from psycopg.sql import quote

from orderwright import CommandRefused, Projection, Table, events, handles
from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.postgres.projections import READ_MODELS, PostgresRebuild, verify
from orderwright.infrastructure.postgres.projections.rebuild import rollback
from orderwright.infrastructure.postgres.projections.versions import drop, install
from orderwright.testing import make_event
from orderwright.workers.projector.replay import replay
from tests.kit.docs.page import run
from tests.kit.event_histories import generate_history, store_events
from tests.kit.postgres.backups import adopt_copy
from tests.kit.postgres.projections import catch_up, execute
from tests.kit.program import SOURCE, Program
from tests.kit.waiting import await_that


class Receipts(Projection):
    name = "receipts"
    table = Table("receipts", {"sku": "text", "units": "bigint"}, key=["sku"])

    @handles(events.StockReceived)
    def received(self, envelope, batch):
        batch.increment(self.table, sku=envelope.sku, units=envelope.event.quantity)


class WithWarehouses(Receipts):
    version = 2
    table = Table("receipts", {"sku": "text", "units": "bigint", "note": "text"}, key=["sku"])
    seen = Table("seen", {"warehouse": "text"}, key=["warehouse"])

    @handles(events.StockReceived)
    def record_warehouse(self, envelope, batch):
        batch.upsert(self.seen, warehouse=envelope.warehouse)


MODELS = [*READ_MODELS.values(), Receipts()]
TABLES = [table.name for model in MODELS for table in model.tables]
PUBLICATIONS = {"named": f"TABLE {', '.join(TABLES)}", "schema": "TABLES IN SCHEMA public", "all": "ALL TABLES"}
SETTINGS = {"wal_level": "logical", "max_wal_senders": "10", "wal_retrieve_retry_interval": "20ms"}


@dataclass
class Databases:
    publisher: str
    subscriber: str

    def subscribe(self, kind):
        """Both databases start with the same rows. On one server, the subscription cannot create its own slot."""
        execute(self.publisher, f"CREATE PUBLICATION reports FOR {PUBLICATIONS[kind]}")
        execute(self.publisher, "SELECT pg_create_logical_replication_slot('reports', 'pgoutput')")
        execute(
            self.subscriber,
            f"CREATE SUBSCRIPTION reports CONNECTION {quote(self.publisher)} PUBLICATION reports "
            "WITH (create_slot = false, copy_data = false)",
        )

    def await_same_rows(self, tables=TABLES):
        query = " UNION ALL ".join(
            f"SELECT '{name}' || jsonb_strip_nulls(to_jsonb(t))::text FROM {name} t" for name in tables
        )
        expected = sorted(execute(self.publisher, query))
        await_that(lambda: sorted(execute(self.subscriber, query)) == expected, "the subscriber has the same rows")


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with EmbeddedPostgres(tmp_path_factory.mktemp("logical") / "postgres", durable=False, settings=SETTINGS) as address:
        execute(address.dsn, "CREATE DATABASE seed")
        seed = address.dsn_for("seed")
        run(Program(tmp_path_factory.mktemp("program"), {"DATABASE_URL": seed}), "migrate up")
        install(seed, Receipts())
        store_events(seed, generate_history(41, 20).appended)
        catch_up(seed, models=MODELS)
        yield address


@pytest.fixture
def databases(server):
    names = [f"test_{uuid4().hex}" for _ in range(2)]
    for name in names:
        execute(server.dsn, f"CREATE DATABASE {name} TEMPLATE seed")
        adopt_copy(server.dsn_for(name))
    pair = Databases(*map(server.dsn_for, names))
    yield pair
    execute(pair.subscriber, "DROP SUBSCRIPTION IF EXISTS reports")


def receive(dsn):
    store_events(dsn, [("stock-MAIN+saucer", make_event(events.StockReceived, quantity=1))])


def rebuild(dsn, *models, **options):
    outcomes = replay(PostgresRebuild(dsn, models, **options))
    assert not any(outcome.reason for outcome in outcomes)
    return outcomes


def unlogged_tables(dsn):
    return execute(
        dsn,
        "SELECT relname FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r' "
        "AND relnamespace::regnamespace::text <> 'pgmq'",
    )


def crash(dsn):
    """Kill one backend, which makes the server run crash recovery."""
    with psycopg.connect(dsn, autocommit=True) as connection:
        connection.execute("CREATE UNLOGGED TABLE before_crash AS SELECT 1")
        connection.execute("CHECKPOINT")
        os.kill(connection.info.backend_pid, signal.SIGKILL)

    def has_recovered():
        with suppress(psycopg.OperationalError):
            return not execute(dsn, "TABLE before_crash")
        return False

    await_that(has_recovered)


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("kind", PUBLICATIONS)
def test_a_subscriber_follows_a_replay_a_switch_and_a_rollback(databases, kind):
    dsn = databases.publisher
    databases.subscribe(kind)
    damage = "UPDATE receipts SET units = -100; UPDATE stock_levels_v1 SET on_hand = on_hand + 100"
    execute(dsn, damage)
    databases.await_same_rows()
    rebuild(dsn, *MODELS)
    databases.await_same_rows()

    execute(dsn, damage)
    rebuild(dsn, *MODELS, build_only=True)
    receive(dsn)
    rebuild(dsn, *MODELS, resume="required")
    assert verify(dsn, MODELS) == []
    databases.await_same_rows()

    for model in MODELS:
        assert rollback(dsn, model).caught_up
    receive(dsn)
    catch_up(dsn, models=MODELS)
    databases.await_same_rows()
    assert set(execute(databases.subscriber, "SELECT units FROM receipts")) == {(-100,), (2,)}
    assert unlogged_tables(dsn) == []


@pytest.mark.parametrize("kind", PUBLICATIONS)
def test_a_subscriber_continues_once_it_has_the_new_column_and_table(databases, kind):
    dsn = databases.publisher
    databases.subscribe(kind)
    receive(dsn)
    rebuild(dsn, WithWarehouses())
    execute(databases.subscriber, "ALTER TABLE receipts ADD note text; CREATE TABLE seen (warehouse text PRIMARY KEY)")
    if kind == "named":
        execute(dsn, "ALTER PUBLICATION reports ADD TABLE seen")
    execute(databases.subscriber, "ALTER SUBSCRIPTION reports REFRESH PUBLICATION")
    databases.await_same_rows(["receipts", "seen"])

    receive(dsn)
    catch_up(dsn, models=[WithWarehouses()])
    rollback(dsn, Receipts())
    await_that(lambda: not execute(databases.subscriber, "TABLE seen"))
    databases.await_same_rows()


def test_a_consumer_that_tolerates_new_tables_gets_the_rows_under_the_live_names(databases):
    dsn = databases.publisher
    execute(dsn, "CREATE PUBLICATION reports FOR ALL TABLES")
    execute(dsn, "SELECT pg_create_logical_replication_slot('tolerant', 'pgoutput')")
    rebuild(dsn, WithWarehouses())
    execute(dsn, "CHECKPOINT")
    options = "'proto_version', '1', 'publication_names', 'reports'"
    changes = f"pg_logical_slot_get_binary_changes('tolerant', NULL, NULL, {options})"
    stream = b"".join(data for (data,) in execute(dsn, f"SELECT data FROM {changes}"))
    assert b"public\0receipts\0" in stream
    assert b"public\0seen\0" in stream
    assert b"orderwright_build\0" not in stream


def test_a_consumer_without_a_publication_gets_the_replayed_rows(databases):
    dsn = databases.publisher
    execute(dsn, "SELECT pg_create_logical_replication_slot('decoder', 'test_decoding')")
    (outcome,) = rebuild(dsn, Receipts())
    execute(dsn, "CHECKPOINT")
    changes = execute(dsn, "SELECT data FROM pg_logical_slot_get_changes('decoder', NULL, NULL)")
    assert sum(data.startswith("table public.receipts: INSERT") for (data,) in changes) == outcome.rows > 0


def test_tables_that_a_crash_has_emptied_never_become_live(databases):
    dsn = databases.publisher
    execute(dsn, "CREATE PUBLICATION reports FOR ALL TABLES")
    rebuild(dsn, Receipts())
    rebuild(dsn, Receipts(), build_only=True)
    crash(dsn)
    with pytest.raises(CommandRefused):
        rollback(dsn, Receipts())
    with pytest.raises(CommandRefused):
        rebuild(dsn, Receipts(), resume="required")
    assert verify(dsn, [Receipts()]) == []
    assert rebuild(dsn, Receipts())[0].resumed_from == 0
    assert verify(dsn, [Receipts()]) == []
    assert rollback(dsn, Receipts()).caught_up


def test_live_tables_are_logged_if_the_publication_is_dropped_before_the_switch(databases):
    dsn = databases.publisher
    execute(dsn, "CREATE PUBLICATION reports FOR ALL TABLES")
    rebuild(dsn, WithWarehouses(), build_only=True)
    execute(dsn, "DROP PUBLICATION reports")
    rebuild(dsn, WithWarehouses(), resume="required")
    assert unlogged_tables(dsn) == []


@pytest.mark.night
def test_the_commands_warn_about_what_replication_does_not_send(databases, tmp_path):
    def warnings(model, command):
        settings = {
            "DATABASE_URL": dsn,
            "ORDERWRIGHT_PROJECTIONS": f"{__name__}:{model.__name__}",
            "PYTHONPATH": os.pathsep.join([SOURCE, str(Path(__file__).parents[5])]),
        }
        result = Program(tmp_path, settings).call(*command.split())
        assert result.code == 0, result.err
        found = re.findall("replicated_table_changes|partial_publication", result.err)
        assert len(re.findall('"name": .*"(?:detail|subject)": .*"advice": ', result.err)) == len(found)
        return found

    dsn = databases.publisher
    execute(dsn, "CREATE PUBLICATION reports FOR ALL TABLES")
    assert warnings(WithWarehouses, "replay receipts --no-switch") == ["replicated_table_changes"] * 2
    rebuild(dsn, WithWarehouses())
    assert warnings(WithWarehouses, "migrate check") == []
    assert warnings(Receipts, "projections rollback receipts") == ["replicated_table_changes"] * 2
    drop(dsn, "receipts", keep_live=False)
    assert warnings(Receipts, "replay receipts --no-switch") == ["replicated_table_changes"]
    execute(dsn, "ALTER PUBLICATION reports SET (publish = 'insert, update')")
    assert warnings(Receipts, "replay receipts --no-switch") == ["partial_publication"]


def test_the_previous_tables_include_an_erasure_that_commits_during_the_switch(databases):
    """The transaction takes the same lock as the trigger function `erase_product_names`."""
    dsn = databases.publisher
    execute(dsn, "CREATE PUBLICATION reports FOR ALL TABLES")
    waiting = "SELECT 1 FROM pg_locks WHERE relation = 'receipts'::regclass AND NOT granted"
    with ThreadPoolExecutor() as pool, psycopg.connect(dsn) as erasure:
        erasure.execute("LOCK receipts IN SHARE ROW EXCLUSIVE MODE; UPDATE receipts SET units = NULL")
        switch = pool.submit(rebuild, dsn, Receipts())
        await_that(lambda: execute(dsn, waiting))
    switch.result()
    assert execute(dsn, "SELECT DISTINCT units FROM orderwright_previous.receipts") == [(None,)]
