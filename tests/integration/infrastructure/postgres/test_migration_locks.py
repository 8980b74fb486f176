"""Migrations and replays during a real autovacuum, and the check for blocking transactions before an upgrade."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.lock_monitor import LockMonitor
from orderwright.infrastructure.postgres.projections import PostgresRebuild
from orderwright.workers.projector.replay import replay
from tests.kit.servers.postgres import PostgresServer
from tests.kit.waiting import await_that

ALTER_BOTH = "ALTER TABLE orders ADD note text; ALTER TABLE jobs ADD note text;"
SLOW_VACUUM = "autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1"


@pytest.fixture(scope="module")
def postgres_server(tmp_path_factory):
    settings = {"autovacuum": "on", "autovacuum_naptime": "3"}
    with EmbeddedPostgres(tmp_path_factory.mktemp("vacuum") / "postgres", durable=False, settings=settings) as server:
        execute(server.dsn, "CREATE ROLE shop")
        yield PostgresServer(server.dsn)


@pytest.fixture
def dsn(empty_database, tmp_path):
    """Connect as an owner who is no superuser, and therefore cannot see the details of other sessions."""
    [(name,)] = execute(empty_database, "SELECT current_database()")
    execute(empty_database, f"ALTER DATABASE {name} OWNER TO shop")
    dsn = make_conninfo(empty_database, options="-c role=shop")
    (tmp_path / "0001_tables.sql").write_text("CREATE TABLE orders (id int); CREATE TABLE jobs (id int);")
    migrate.up(dsn, folder=tmp_path)
    (tmp_path / "0002_change.sql").write_text(ALTER_BOTH)
    return dsn


def execute(dsn, statement):
    with psycopg.connect(dsn, autocommit=True) as connection:
        cursor = connection.execute(statement)
        return cursor.fetchall() if cursor.description else None


def await_lock(dsn, table, condition):
    query = f"SELECT 1 FROM pg_locks WHERE relation = '{table}'::regclass AND {condition}"
    await_that(lambda: execute(dsn, query), within_s=30)


def start_autovacuum(dsn, table, *, row="n"):
    execute(dsn, f"ALTER TABLE {table} SET ({SLOW_VACUUM}, fillfactor = 10)")
    execute(dsn, f"INSERT INTO {table} SELECT {row} FROM generate_series(1, 30000) AS n")
    await_lock(dsn, table, "mode = 'ShareUpdateExclusiveLock'")


def test_autovacuum_blocks_neither_the_preflight_check_nor_the_migration(dsn, tmp_path):
    start_autovacuum(dsn, "orders")
    start_autovacuum(dsn, "jobs")
    migrate.preflight(dsn, timeout_s=0, folder=tmp_path)
    assert migrate.up(dsn, folder=tmp_path, retry_for_s=30) == ["0002_change"]


def test_a_migration_holds_no_table_lock_while_it_waits_for_autovacuum(dsn, tmp_path):
    start_autovacuum(dsn, "jobs")
    with ThreadPoolExecutor() as pool, psycopg.connect(dsn) as other:
        other.execute("SELECT FROM orders")
        migration = pool.submit(migrate.up, dsn, folder=tmp_path, retry_for_s=20)
        await_lock(dsn, "orders", "NOT granted")
        other.commit()
        await_lock(dsn, "jobs", "mode = 'ShareUpdateExclusiveLock' AND NOT granted")
        other.execute("LOCK TABLE orders NOWAIT; INSERT INTO jobs VALUES (0)")
        other.commit()
        assert migration.result() == ["0002_change"]


@pytest.mark.parametrize(("held", "wanted"), [("orders", "jobs"), ("jobs", "orders")])
def test_a_retry_does_not_deadlock_with_a_report_in_either_order(dsn, held, wanted):
    monitor = LockMonitor(lambda: migrate.connect(dsn))
    for table in ("orders", "jobs"):
        monitor._record(table, "AccessExclusiveLock")
    with ThreadPoolExecutor() as pool, psycopg.connect(dsn) as runner, psycopg.connect(dsn) as report:
        report.execute(f"SELECT FROM {held}")
        runner.execute("SET lock_timeout = '30s'")
        locking = pool.submit(monitor.take_locks, runner)
        await_lock(dsn, held, "NOT granted")
        report.execute(f"LOCK TABLE {wanted} IN ACCESS SHARE MODE NOWAIT")
        report.commit()
        locking.result()
        for table in (held, wanted):
            await_lock(dsn, table, "mode = 'AccessExclusiveLock' AND granted")


def test_a_replay_replaces_a_table_during_its_autovacuum(database):
    start_autovacuum(database, "pipeline_counts_v1", row="n, 1")
    [outcome] = replay(PostgresRebuild(database, ["order_summary"]))
    assert not outcome.reason
    assert execute(database, "SELECT count(*) FROM pipeline_counts_v1 WHERE orders > 0") == [(0,)]


def test_a_timeout_names_autovacuum(dsn, tmp_path):
    start_autovacuum(dsn, "orders")
    with pytest.raises(migrate.MigrationsBusy, match="autovacuum worker"):
        migrate.up(dsn, folder=tmp_path, retry_for_s=0)


def test_a_retry_skips_a_table_that_was_dropped(dsn, tmp_path, caplog):
    (tmp_path / "0002_change.sql").write_text("DROP TABLE IF EXISTS jobs;")
    with ThreadPoolExecutor() as pool, psycopg.connect(dsn) as other:
        other.execute("DROP TABLE jobs")
        migration = pool.submit(migrate.up, dsn, folder=tmp_path)
        await_lock(dsn, "jobs", "NOT granted AND waitstart < now() - interval '0.2 s'")
        await_that(lambda: "another session blocks a migration" in caplog.text)
        other.commit()
        assert migration.result() == ["0002_change"]


@pytest.mark.parametrize(
    ("change", "statement", "is_blocked"),
    [
        (ALTER_BOTH, "SELECT FROM jobs", True),
        ("TRUNCATE orders, jobs;", "SELECT FROM jobs", True),
        ("DROP TABLE IF EXISTS missing.jobs, public.jobs;", "SELECT FROM jobs", True),
        ("CREATE UNIQUE INDEX job_ids\nON jobs (id);", "DELETE FROM jobs", True),
        ("CREATE INDEX job_ids ON jobs (id);", "SELECT FROM jobs", False),
        ("ALTER TABLE jobs SET (fillfactor = 50);", "SELECT FROM jobs", False),
        ("-- TRUNCATE jobs\nALTER TABLE orders ADD note text; SELECT FROM jobs;", "SELECT FROM jobs", False),
    ],
)
def test_the_preflight_check_agrees_with_the_migration(dsn, tmp_path, change, statement, is_blocked):
    (tmp_path / "0002_change.sql").write_text(change)
    with psycopg.connect(dsn) as report:
        report.execute(statement)
        if is_blocked:
            with pytest.raises(migrate.MigrationsBusy, match=f"server process {report.info.backend_pid}"):
                migrate.preflight(dsn, timeout_s=0, folder=tmp_path)
            with pytest.raises(migrate.MigrationsBusy):
                migrate.up(dsn, folder=tmp_path, retry_for_s=0)
            report.rollback()
        migrate.preflight(dsn, timeout_s=0, folder=tmp_path)
        assert migrate.up(dsn, folder=tmp_path) == ["0002_change"]


def test_the_preflight_check_accepts_short_transactions_and_those_of_orderwright(dsn, tmp_path):
    with (
        ThreadPoolExecutor() as pool,
        psycopg.connect(dsn) as report,
        psycopg.connect(dsn, application_name="orderwright worker") as worker,
    ):
        worker.execute("SELECT FROM jobs")
        report.execute("SELECT FROM jobs")
        check = pool.submit(migrate.preflight, dsn, timeout_s=20, folder=tmp_path)
        await_that(lambda: report.execute("COMMIT AND CHAIN; SELECT FROM jobs") and check.done(), within_s=30)
        check.result()
