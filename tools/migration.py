"""Makes the next migration from the files of the functions: `make migration NAME=what_it_does`.

`migrations/functions` says how each function of the database is to be; the present migrations say how it is. What differs goes into the new
migration whole. That is tried on a database first, so whatever CREATE OR REPLACE cannot do is refused, with a word on what to do instead.
"""

import re
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import psycopg

from tests.servers.postgres import postgres_server_in

ROOT = Path(__file__).parents[1]
FUNCTIONS = ROOT / "migrations/functions"
MIGRATIONS = ROOT / "migrations"
WHY_IS_MISSING = "-- (Say here what changes and why, and what it means for processes of the release before.)"
ANY_ORDER = "SET LOCAL check_function_bodies = off; -- they may call each other\n\n"

Connection = psycopg.Connection[Any]
Definitions = dict[str, list[str]]
"""By name: all that the database knows of a function, once for each list of arguments that it is there with."""


class CannotReplace(Exception):
    """The migration has to be written by hand, or the function has to be another one."""


def functions_of(connection: Connection) -> Definitions:
    """The functions of our schema with arguments, result, settings, body, rights and comment."""
    rows = connection.execute("""
        SELECT p.proname, array_agg(concat_ws(E'\n', pg_get_functiondef(p.oid), p.proacl, obj_description(p.oid, 'pg_proc')) ORDER BY p.oid)
        FROM pg_proc p
        WHERE p.pronamespace = 'public'::regnamespace
        GROUP BY p.proname""")
    return dict(rows.fetchall())


def functions_in(folder: Path, connection: Connection) -> Definitions:
    """The functions that the files make where there are none; the database stays as it is. The second round checks who calls whom."""
    with connection.transaction(force_rollback=True):
        connection.execute(
            "ALTER SCHEMA public RENAME TO tables; CREATE SCHEMA public; SET LOCAL search_path = public, tables"
        )
        for checked in ("off", "on"):
            connection.execute(f"SET LOCAL check_function_bodies = {checked}")
            for path in sorted(folder.glob("*.sql")):
                try:
                    connection.execute(path.read_bytes())
                except psycopg.Error as error:
                    raise CannotReplace(f"{path.name}: {error}") from error
        found = functions_of(connection)
    if strangers := found.keys() ^ {path.stem for path in folder.glob("*.sql")}:
        raise CannotReplace(
            f"A file makes one function and has its name: {', '.join(sorted(strangers))} has no counterpart."
        )
    return found


def migration_to(folder: Path, connection: Connection) -> str:
    """What brings the functions of a migrated database to those of the files; empty if they are the same. Raises `CannotReplace`."""
    there, wanted = functions_of(connection), functions_in(folder, connection)
    for name in sorted(there.keys() - wanted.keys()):
        raise CannotReplace(
            f"{name} has no file, but the migrations make it. Bring the file back, or write a migration by hand that drops the function; "
            "processes of the release before must not call it either."
        )
    changed = sorted(name for name in wanted if wanted[name] != there.get(name))
    _refuse_what_is_stored(connection, changed)
    text = "\n".join(_without_header(folder / f"{name}.sql") for name in changed)
    text = ANY_ORDER + text if len(changed) > 1 else text
    _try(connection, text, wanted)
    return text


def _refuse_what_is_stored(connection: Connection, changed: list[str]) -> None:
    """Only what is immutable may be stored in columns and indexes, and is not computed anew when its function changes."""
    query = "SELECT proname FROM pg_proc WHERE pronamespace = 'public'::regnamespace AND provolatile = 'i' AND proname = ANY (%s)"
    for (name,) in connection.execute(query, [changed]):
        raise CannotReplace(
            f"{name} is immutable: what it returned before is stored and would stay. Write the migration by hand, with the statements that "
            "bring stored values up to date, or give the new function a name of its own."
        )


def _without_header(path: Path) -> str:
    return re.sub(r"\A(--.*\n|\n)+", "", path.read_text(encoding="utf-8"))


def _try(connection: Connection, text: str, wanted: Definitions) -> None:
    other = "Processes of the release before still call the old one: give the new function a name of its own."
    with connection.transaction(force_rollback=True):
        try:
            connection.execute(text.encode())
        except psycopg.Error as error:
            raise CannotReplace(f"PostgreSQL refuses: {error.diag.message_primary}. {other}") from error
        for name, definitions in functions_of(connection).items():
            if len(definitions) > len(wanted[name]):
                raise CannotReplace(f"{name} has other arguments, so it would stand beside the old one. {other}")
            if definitions != wanted[name]:
                raise CannotReplace(
                    f"{name} would keep its old rights or comment, for a replacement leaves them: write GRANT, REVOKE or COMMENT into {name}.sql."
                )


def main(name: str) -> None:
    """Write the file and say what is left to do."""
    if not re.fullmatch(r"[a-z0-9_]+", name):
        raise CannotReplace("NAME says what the migration does, in small letters: make migration NAME=cheaper_checks")
    with (
        TemporaryDirectory(prefix="migration-") as folder,
        postgres_server_in(Path(folder)) as server,
        server.migrated_database() as dsn,
        psycopg.connect(dsn, autocommit=True) as connection,
    ):
        text = migration_to(FUNCTIONS, connection)
    if not text:
        print("The migrations make the functions as their files say: there is nothing to do.")
        return
    number = 1 + max(int(path.name[:4]) for path in MIGRATIONS.glob("*.sql"))
    path = MIGRATIONS / f"{number:04}_{name}.sql"
    path.write_text(f"{WHY_IS_MISSING}\n\n{text}", encoding="utf-8")
    print(f"migrations/{path.name} is made. Say in its first line why.")


if __name__ == "__main__":
    try:
        main(sys.argv[1] if len(sys.argv) > 1 else "")
    except CannotReplace as error:
        sys.exit(f"orderwright: {error}")
