"""Write the changed SQL functions into the next release's migration: `make migration NAME=what_it_does`.

`migrations/functions` holds the desired definition of each database function. Every function that differs from the
last release is copied in full into the migration. The functions are first tested on a temporary database, and changes
that CREATE OR REPLACE cannot make are rejected with instructions.

A release has at most one migration. If it exists, only the text between its two marker comments is replaced.
"""

import re
import shutil
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import psycopg

from orderwright.infrastructure.postgres import migrate
from tests.kit.servers.postgres import postgres_server_in
from tests.kit.stored_formats import END_OLDER_PROCESSES, released

ROOT = Path(__file__).parents[1]
FUNCTIONS = ROOT / "migrations/functions"
MIGRATIONS = ROOT / "migrations"
HEADER_PLACEHOLDER = "-- (Describe what changes, why, and how it affects processes running the previous release.)"
BEGIN_FUNCTIONS = (
    "-- Start of the functions that `make migration` copies from migrations/functions. It overwrites this block.\n"
)
END_FUNCTIONS = "-- End of the copied functions.\n"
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


def with_functions(sql: str, directory: Path, connection: Connection) -> str:
    """Return the migration `sql` with the current function changes. The database must be that of the last release.

    Handwritten statements stay in place: a new column above the functions, or a trigger that calls one below them.
    """
    if BEGIN_FUNCTIONS in sql:
        above, _, rest = sql.partition(BEGIN_FUNCTIONS)
        _, end_marker, below = rest.partition(END_FUNCTIONS)
        if not end_marker:
            raise CannotReplace(f"Restore this line after the migration's functions: {END_FUNCTIONS.strip()}")
    else:
        above, ending, rest = sql.partition(f"\n{END_OLDER_PROCESSES}")
        below = ending + rest
    with connection.transaction(force_rollback=True):
        try:
            connection.execute(above.encode())
        except psycopg.Error as error:
            raise CannotReplace(f"The statements above the migration's functions failed: {error}") from error
        functions = migration_to(directory, connection)
    if not functions and BEGIN_FUNCTIONS not in sql:
        return sql
    return f"{above.rstrip()}\n\n{BEGIN_FUNCTIONS}{functions}{END_FUNCTIONS}{below}"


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
    """Create or rewrite the migration file, and print the next step. An existing file keeps its name."""
    if not re.fullmatch(r"[a-z0-9_]+", name):
        raise CannotReplace(
            "Invalid NAME. Use lowercase letters, digits and underscores: make migration NAME=cheaper_checks"
        )
    number = released()["migration"] + 1
    path = next(MIGRATIONS.glob(f"{number:04}_*.sql"), MIGRATIONS / f"{number:04}_{name}.sql")
    is_new = not path.exists()
    before = f"{HEADER_PLACEHOLDER}\n" if is_new else path.read_text(encoding="utf-8")
    with (
        TemporaryDirectory(prefix="migration-") as directory,
        TemporaryDirectory(prefix="released-") as released_migrations,
        postgres_server_in(Path(directory)) as server,
        server.empty_database() as dsn,
    ):
        for file in MIGRATIONS.glob("*.sql"):
            if int(file.name[:4]) < number:
                shutil.copy(file, released_migrations)
        migrate.up(dsn, folder=Path(released_migrations))
        with psycopg.connect(dsn, autocommit=True) as connection:
            after = with_functions(before, FUNCTIONS, connection)
    if after == before:
        print("No migration needed: the function files match the existing migrations.")
        return
    path.write_text(after, encoding="utf-8")
    if is_new:
        print(f"Created migrations/{path.name}. Replace its first line with the reason for the change.")
    else:
        print(f"Rewrote migrations/{path.name}. Update its header, and recreate any database that has applied it.")


if __name__ == "__main__":
    try:
        main(sys.argv[1] if len(sys.argv) > 1 else "")
    except CannotReplace as error:
        sys.exit(f"orderwright: {error}")
