"""Tests that migrations/functions matches the database, and that migrations are generated from it correctly."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest

from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.migration_files import newest_migration
from tests.kit.servers.postgres import DATABASE_URL_ENV, PostgresServer
from tools import migration
from tools.migration import CannotReplace, Connection, functions_in, functions_of, migration_to

PAIR = {
    "first.sql": "CREATE OR REPLACE FUNCTION first() RETURNS integer LANGUAGE sql AS 'SELECT second()';",
    "second.sql": "CREATE OR REPLACE FUNCTION second() RETURNS integer LANGUAGE sql AS 'SELECT 2';",
}


@pytest.fixture
def connection(database: str) -> Iterator[Connection]:
    with psycopg.connect(database, autocommit=True) as connection:
        yield connection


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    return shutil.copytree(migration.FUNCTIONS, tmp_path / "functions")


def edit(path: Path, old: str, new: str) -> None:
    text = path.read_text()
    assert old in text
    path.write_text(text.replace(old, new, 1))


def test_a_migrated_database_has_exactly_the_functions_of_the_files(connection: Connection) -> None:
    installed = functions_of(connection)
    assert installed.keys() == {path.stem for path in migration.FUNCTIONS.glob("*.sql")}
    assert installed == functions_in(migration.FUNCTIONS, connection)
    assert migration_to(migration.FUNCTIONS, connection) == ""


@pytest.mark.parametrize(
    "change",
    [
        "CREATE FUNCTION one_more() RETURNS integer LANGUAGE sql AS 'SELECT 1'",
        "CREATE FUNCTION lock_keys(keys integer[]) RETURNS void LANGUAGE sql AS ''",
        "ALTER FUNCTION lock_keys SECURITY DEFINER",
        "ALTER FUNCTION lock_keys STABLE",
        "ALTER FUNCTION notice_history RESET search_path",
        "GRANT EXECUTE ON FUNCTION orderwright_load TO PUBLIC",
        "CREATE OR REPLACE FUNCTION tell_of_settings() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'",
    ],
)
def test_function_drift_in_the_database_is_detected(connection: Connection, change: str) -> None:
    connection.execute(change.encode())
    assert functions_of(connection) != functions_in(migration.FUNCTIONS, connection)


def test_generated_migration_contains_only_the_changed_functions(
    postgres_server: PostgresServer, database: str, directory: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    edit(directory / "lock_keys.sql", "pg_advisory_xact_lock(k.h)", "pg_advisory_xact_lock(k.h + 0)")
    for name, text in PAIR.items():
        (directory / name).write_text(text)
    migrations = shutil.copytree(migration.MIGRATIONS, tmp_path / "migrations")
    monkeypatch.setattr(migration, "FUNCTIONS", directory)
    monkeypatch.setattr(migration, "MIGRATIONS", migrations)
    monkeypatch.setattr(migration, "released", lambda: {"migration": newest_migration()})  # `database` has them all
    monkeypatch.setenv(DATABASE_URL_ENV, postgres_server.dsn)
    migration.main("other_locks")
    (generated,) = migrate.up(database, folder=migrations)
    assert generated.endswith("_other_locks")
    assert (migrations / f"{generated}.sql").read_text().count("CREATE OR REPLACE") == 3
    with psycopg.connect(database, autocommit=True) as connection:
        assert functions_of(connection) == functions_in(directory, connection)
        assert connection.execute("SELECT first()").fetchone() == (2,)


@pytest.mark.parametrize(
    ("name", "old", "new", "message"),
    [
        ("lock_keys", "keys text[]", "keys text[], softly boolean", "lock_keys has other arguments"),
        (
            "lock_keys",
            "keys text[]",
            "names text[]",
            'rejected the change: cannot change name of input parameter "keys"',
        ),
        ("stream_version", "RETURNS integer", "RETURNS bigint", "rejected the change: cannot change return type"),
        ("orderwright_load", "REVOKE", "-- REVOKE", "orderwright_load would keep its old rights"),
        ("partition_of", "6))::bit(24)", "5))::bit(20)", "partition_of is immutable"),
        ("lock_keys", "END IF", "END", "lock_keys.sql: syntax error"),
        ("lock_keys", "FUNCTION lock_keys", "FUNCTION lock_all", "lock_all, lock_keys has no counterpart"),
    ],
)
def test_changes_unsupported_by_create_or_replace_are_rejected(
    connection: Connection, directory: Path, name: str, old: str, new: str, message: str
) -> None:
    before = functions_of(connection)
    edit(directory / f"{name}.sql", old, new)
    with pytest.raises(CannotReplace) as raised:
        migration_to(directory, connection)
    assert message in str(raised.value)
    assert functions_of(connection) == before


def test_missing_function_file_is_an_error(connection: Connection, directory: Path) -> None:
    (directory / "lock_keys.sql").unlink()
    with pytest.raises(CannotReplace, match="lock_keys has no file"):
        migration_to(directory, connection)


def test_rewriting_a_migration_replaces_its_functions_and_keeps_its_other_statements(connection, directory):
    above = "-- Adds a column.\n\nALTER TABLE holders ADD COLUMN later integer;\n"
    below = "\nSELECT end_older_processes();\n"
    assert migration.with_functions(above + below, directory, connection) == above + below

    function = directory / "later.sql"
    function.write_text(
        "CREATE OR REPLACE FUNCTION later() RETURNS integer LANGUAGE sql AS 'SELECT max(later) FROM holders';\n"
    )
    first = migration.with_functions(above + below, directory, connection)
    assert first.startswith(above)
    assert first.endswith(below)
    edit(function, "max(", "min(")
    second = migration.with_functions(first, directory, connection)
    assert second == first.replace("max(", "min(") != first

    with pytest.raises(CannotReplace, match="Restore this line"):
        migration.with_functions(second.replace(migration.END_FUNCTIONS, ""), directory, connection)
    connection.execute(second)
    assert migration_to(directory, connection) == ""


def test_invalid_migration_name_is_rejected() -> None:
    with pytest.raises(CannotReplace, match="make migration NAME=cheaper_checks"):
        migration.main("Cheaper checks")


def test_every_migration_has_a_header_comment() -> None:
    for path in migration.MIGRATIONS.glob("*.sql"):
        text = path.read_text()
        assert text.startswith("-- ")
        assert migration.HEADER_PLACEHOLDER not in text
