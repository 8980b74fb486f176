"""Replays on a hosted database: beside other sessions, and as a role other than the owner."""

import json
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from importlib.resources import files
from itertools import cycle
from unittest.mock import Mock

import psycopg
import pytest

from orderwright import Projection, StoreUnavailable, Table, events, handles
from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.migration_files import read_migrations
from orderwright.infrastructure.postgres.projections import READ_MODELS, PostgresRebuild, verify
from orderwright.infrastructure.postgres.projections import rebuild as rebuilding
from orderwright.infrastructure.postgres.projections.rebuild import rollback
from orderwright.testing import make_event
from orderwright.workers.projector.replay import replay
from tests.kit.docs.command_runner import command_runner
from tests.kit.event_histories import generate_history, store_events
from tests.kit.postgres.busy_readers import TABLES, busy_readers
from tests.kit.postgres.projections import catch_up, execute
from tests.kit.waiting import await_that

WAITING = "SELECT virtualtransaction FROM pg_locks WHERE relation = 'sums'::regclass AND NOT granted"


class Sums(Projection):
    name = "sums"
    table = Table("sums", {"id": "integer", "total": "numeric"}, key=["id"], indexes=[["total"]])

    @handles(events.StockReceived)
    def received(self, envelope, batch):
        batch.upsert(self.table, id=1, total=1)


class RetypedSums(Sums):
    version = 2
    table = Table("sums", {"id": "bigint", "total": "bigint"}, key=["id"], indexes=[["total"]])


def rebuild(dsn, *models, **options):
    assert {outcome.reason for outcome in replay(PostgresRebuild(dsn, models or None, **options))} == {""}


@pytest.fixture
def hosted(hosted_database):
    store_events(hosted_database.direct_dsn, generate_history(21, 60).appended)
    catch_up(hosted_database.direct_dsn)
    return hosted_database


@pytest.fixture
def dsn(hosted):
    rebuild(hosted.direct_dsn, Sums())
    return hosted.direct_dsn


def with_migration(tmp_path, script):
    """Return a copy of the migrations folder with one more file, and that migration's name."""
    folder = shutil.copytree(str(files("orderwright") / "migrations"), tmp_path / "migrations")
    name = f"{read_migrations()[-1].version + 1:04d}_note"
    (folder / f"{name}.sql").write_text(script)
    return folder, name


def test_replay_and_rollback_finish_beside_readers_and_a_projector(hosted):
    stop = threading.Event()

    def write():
        while not stop.wait(0.1):
            store_events(hosted.dsn, [("stock-MAIN+new", make_event(events.StockReceived, quantity=1))])
            catch_up(hosted.dsn)

    with busy_readers(hosted.dsn) as reads, ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            rebuild(hosted.dsn)
            assert rollback(hosted.dsn, READ_MODELS["stock_levels"]).caught_up
        finally:
            stop.set()
        writer.result()
        assert verify(hosted.direct_dsn) == []
    assert reads.errors == []


def test_a_migration_of_replayed_tables_finishes_beside_readers(hosted, tmp_path):
    folder, name = with_migration(tmp_path, "".join(f"ALTER TABLE {table} ADD remark text;" for table in TABLES))
    rebuild(hosted.direct_dsn)
    with busy_readers(hosted.dsn) as reads:
        assert migrate.up(hosted.dsn, folder=folder) == [name]
    # The manual states this limit: PostgreSQL can cancel a report that has waited for a slow migration.
    assert [error for error in reads.errors if "DeadlockDetected" not in error] == []


def test_a_switch_finishes_although_the_table_always_has_a_reader(dsn):
    execute(dsn, "UPDATE sums SET total = 2")
    with ThreadPoolExecutor() as pool, psycopg.connect(dsn) as first, psycopg.connect(dsn) as second:
        first.execute("TABLE sums")
        switch = pool.submit(rebuild, dsn, Sums())
        turns = cycle([(second, first), (first, second)])
        while not switch.done():
            starting, ending = next(turns)
            assert starting.execute("TABLE sums").rowcount == 1
            ending.commit()
        switch.result()
    assert execute(dsn, "SELECT total FROM sums") == [(1,)]
    assert execute(dsn, "SELECT total FROM orderwright_previous.sums") == [(2,)]


def test_a_view_that_is_created_during_the_switch_shows_the_new_rows(dsn):
    execute(dsn, "UPDATE sums SET total = 2")
    with ThreadPoolExecutor() as pool, psycopg.connect(dsn) as analyst:
        analyst.execute("CREATE VIEW totals AS SELECT total FROM sums")
        switch = pool.submit(rebuild, dsn, Sums())
        await_that(lambda: execute(dsn, WAITING), within_s=30)
    switch.result()
    assert execute(dsn, "TABLE totals") == [(1,)]


def test_a_table_with_a_view_keeps_the_key_and_index_of_retyped_columns(dsn):
    execute(dsn, "CREATE VIEW sum_count AS SELECT count(*) FROM sums")
    rebuild(dsn, RetypedSums())
    indexes = execute(dsn, "SELECT indisprimary FROM pg_index WHERE indrelid = 'sums'::regclass ORDER BY 1")
    assert indexes == [(False,), (True,)]


def test_a_timeout_names_the_blocker_and_the_switched_models(dsn):
    with psycopg.connect(dsn, application_name="pg_dump") as dump:
        dump.execute("LOCK stock_levels_v1 IN ACCESS SHARE MODE")
        expected = rf"locking stock_levels.*pg_dump \(server process {dump.info.backend_pid}.*switched sums$"
        with pytest.raises(StoreUnavailable, match=expected):
            rebuild(dsn, Sums(), "stock_levels", switch_timeout_s=3)


def test_a_switch_behind_a_dump_stops_requesting_locks(dsn, monkeypatch):
    attempts = Mock(wraps=rebuilding._replace_tables)
    polls = Mock(wraps=rebuilding.find_lock_holders)
    monkeypatch.setattr(rebuilding, "_replace_tables", attempts)
    monkeypatch.setattr(rebuilding, "find_lock_holders", polls)
    with ThreadPoolExecutor() as pool, psycopg.connect(dsn) as dump:
        dump.execute("LOCK sums IN ACCESS SHARE MODE")
        switch = pool.submit(rebuild, dsn, Sums())
        await_that(lambda: polls.call_count >= 8, within_s=50)
        assert attempts.call_count == 4
    switch.result()


def test_a_projector_writes_a_table_with_row_level_security(hosted, dsn):
    policy = "CREATE POLICY small ON sums USING (total < 5)"
    execute(dsn, f"ALTER TABLE sums ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY; {policy}")
    rebuild(dsn, Sums())
    execute(dsn, "DELETE FROM sums")
    store_events(dsn, [("stock-MAIN+new", make_event(events.StockReceived, quantity=1))])
    catch_up(dsn, models=[Sums()])
    assert execute(dsn, "SELECT row_security_active('sums'), * FROM sums") == [(True, 1, 1)]


@pytest.mark.parametrize("is_published", [False, True])
def test_an_administrators_replay_creates_tables_for_the_owner(hosted, is_published):
    if is_published:
        execute(hosted.admin_dsn, "CREATE PUBLICATION reports FOR ALL TABLES")
    execute(hosted.direct_dsn, "GRANT SELECT ON order_summary_v1 TO pg_monitor")
    rebuild(hosted.admin_dsn, "order_summary", Sums())
    rebuild(hosted.admin_dsn, Sums(), build_only=True)
    owners = "SELECT DISTINCT tableowner FROM pg_tables WHERE schemaname ~ '^(public|orderwright_)'"
    assert execute(hosted.dsn, owners) == [(hosted.owner,)]
    assert execute(hosted.dsn, "SELECT has_table_privilege('pg_monitor', 'order_summary_v1', 'SELECT')") == [(True,)]
    rollback(hosted.direct_dsn, READ_MODELS["order_summary"])
    rebuild(hosted.direct_dsn, Sums(), resume="required")


def test_a_repeatable_read_report_of_another_role_keeps_its_rows(hosted, dsn):
    with psycopg.connect(hosted.admin_dsn) as report:
        report.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
        report.execute("SELECT 1")
        rebuild(dsn, Sums())
        assert report.execute("TABLE sums").rowcount == 1


def test_verify_and_diff_show_every_digit(dsn, tmp_path):
    rebuild(dsn, Sums(), build_only=True)
    with command_runner(tmp_path, dsn) as shell:
        shell.run(f"export ORDERWRIGHT_PROJECTIONS={__name__}:Sums")
        for total in ("1.00000000000000000001", "100000000000000000001", 1.5):
            execute(dsn, f"UPDATE sums SET total = {total}")
            assert str(total) in shell.call("replay", "sums", "--verify")[1]
            assert str(total) in shell.call("projections", "diff", "sums")[1]
            differences = json.loads(shell.call("replay", "sums", "--verify", "--json")[1], parse_float=Decimal)
            assert [difference["row"]["total"] for difference in differences] == [Decimal(total), 1]
