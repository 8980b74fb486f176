"""Generate the next migration from changed SQL function files: `make migration NAME=what_it_does`.

`migrations/functions` holds the desired definition of each database function. Every function that differs from the
result of the existing migrations is copied in full into the new one. The migration is first tested on a temporary
database, and changes that CREATE OR REPLACE cannot make are rejected with instructions.
"""

import re
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import psycopg

from tests.kit.servers.postgres import postgres_server_in

ROOT = Path(__file__).parents[1]
FUNCTIONS = ROOT / "migrations/functions"
MIGRATIONS = ROOT / "migrations"
HEADER_PLACEHOLDER = "-- (Describe what changes, why, and how it affects processes running the previous release.)"
SKIP_BODY_CHECKS = "SET LOCAL check_function_bodies = off; -- they may call each other\n\n"

Connection = psycopg.Connection[Any]
Definitions = dict[str, list[str]]
"""Full function definitions by name, with one entry per overload."""


class CannotReplace(Exception):
    """The change needs a handwritten migration or a function with a new name."""


def functions_of(connection: Connection) -> Definitions:
    """Return the functions in the public schema: signature, settings, body, privileges and comment."""
    rows = connection.execute("""
        SELECT p.proname, array_agg(
            concat_ws(E'\n', pg_get_functiondef(p.oid), p.proacl, obj_description(p.oid, 'pg_proc')) ORDER BY p.oid)
        FROM pg_proc p
        WHERE p.pronamespace = 'public'::regnamespace
        GROUP BY p.proname""")
    return dict(rows.fetchall())


def functions_in(directory: Path, connection: Connection) -> Definitions:
    """Return the functions that the files create in an empty schema, leaving the database unchanged.

    The files are loaded twice; the second pass validates calls between functions.
    """
    with connection.transaction(force_rollback=True):
        connection.execute(
            "ALTER SCHEMA public RENAME TO tables; CREATE SCHEMA public; SET LOCAL search_path = public, tables"
        )
        for checked in ("off", "on"):
            connection.execute(f"SET LOCAL check_function_bodies = {checked}")
            for path in sorted(directory.glob("*.sql")):
                try:
                    connection.execute(path.read_bytes())
                except psycopg.Error as error:
                    raise CannotReplace(f"{path.name}: {error}") from error
        definitions = functions_of(connection)
    if unmatched := definitions.keys() ^ {path.stem for path in directory.glob("*.sql")}:
        raise CannotReplace(
            f"Each file must define one function of the same name: {', '.join(sorted(unmatched))} has no counterpart."
        )
    return definitions


def migration_to(directory: Path, connection: Connection) -> str:
    """Return the SQL that updates a migrated database's functions to match the files, or "" if they match.

    Raises `CannotReplace` if CREATE OR REPLACE cannot make the change.
    """
    current, desired = functions_of(connection), functions_in(directory, connection)
    for name in sorted(current.keys() - desired.keys()):
        raise CannotReplace(
            f"{name} has no file, but the migrations create it. Restore the file, or drop the function "
            "in a handwritten migration once the previous release no longer calls it."
        )
    changed = sorted(name for name in desired if desired[name] != current.get(name))
    _reject_immutable_changes(connection, changed)
    text = "\n".join(_without_header(directory / f"{name}.sql") for name in changed)
    text = SKIP_BODY_CHECKS + text if len(changed) > 1 else text
    _dry_run(connection, text, desired)
    return text


def _reject_immutable_changes(connection: Connection, changed: list[str]) -> None:
    """Reject changes to immutable functions: results stored in columns and indexes would not be recomputed."""
    query = """
        SELECT proname FROM pg_proc
        WHERE pronamespace = 'public'::regnamespace AND provolatile = 'i' AND proname = ANY (%s)"""
    for (name,) in connection.execute(query, [changed]):
        raise CannotReplace(
            f"{name} is immutable, so its stored results would not be recomputed. Write a migration by hand that "
            "updates the stored values, or give the new function a different name."
        )


def _without_header(path: Path) -> str:
    return re.sub(r"\A(--.*\n|\n)+", "", path.read_text(encoding="utf-8"))


def _dry_run(connection: Connection, text: str, desired: Definitions) -> None:
    advice = "The previous release still calls the old function: give the new function a different name."
    with connection.transaction(force_rollback=True):
        try:
            connection.execute(text.encode())
        except psycopg.Error as error:
            raise CannotReplace(f"PostgreSQL rejected the change: {error.diag.message_primary}. {advice}") from error
        for name, definitions in functions_of(connection).items():
            if len(definitions) > len(desired[name]):
                raise CannotReplace(f"{name} has other arguments, so it would create an overload. {advice}")
            if definitions != desired[name]:
                raise CannotReplace(
                    f"{name} would keep its old rights or comment, because CREATE OR REPLACE preserves them. "
                    f"Add GRANT, REVOKE or COMMENT to {name}.sql."
                )


def main(name: str) -> None:
    """Write the migration file and print the next step."""
    if not re.fullmatch(r"[a-z0-9_]+", name):
        raise CannotReplace(
            "Invalid NAME. Use lowercase letters, digits and underscores: make migration NAME=cheaper_checks"
        )
    with (
        TemporaryDirectory(prefix="migration-") as directory,
        postgres_server_in(Path(directory)) as server,
        server.migrated_database() as dsn,
        psycopg.connect(dsn, autocommit=True) as connection,
    ):
        text = migration_to(FUNCTIONS, connection)
    if not text:
        print("No migration needed: the function files match the existing migrations.")
        return
    number = 1 + max(int(path.name[:4]) for path in MIGRATIONS.glob("*.sql"))
    path = MIGRATIONS / f"{number:04}_{name}.sql"
    path.write_text(f"{HEADER_PLACEHOLDER}\n\n{text}", encoding="utf-8")
    print(f"Created migrations/{path.name}. Replace its first line with the reason for the change.")


if __name__ == "__main__":
    try:
        main(sys.argv[1] if len(sys.argv) > 1 else "")
    except CannotReplace as error:
        sys.exit(f"orderwright: {error}")
