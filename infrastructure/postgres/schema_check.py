"""Compares a migrated database with the objects that the migrations create.

The record of applied migrations does not prove that the schema is complete: `psql` continues a restore after an error,
and an interrupted CREATE INDEX CONCURRENTLY leaves an invalid index. `make reference` generates the list of expected
objects, `migrations/objects.jsonl`, from a newly migrated database. Additional objects are allowed.

A later release can drop an index or a constraint without ending this one, so their absence from a newer schema
is only a warning. Unique keys are an exception, because ON CONFLICT needs them.
"""

import json
from collections.abc import Iterator, Sequence
from functools import cache
from importlib.resources import files
from typing import NamedTuple

from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.diagnostics.schema_defects import (
    NEWER_SCHEMA_ADVICE,
    SchemaDefect,
    advise,
    summarize,
)
from orderwright.infrastructure.postgres import database
from orderwright.infrastructure.postgres.newer_schema import later_migrations
from orderwright.infrastructure.postgres.queries import load

log = get_logger()

OBJECTS_FILE = "objects.jsonl"
_MIGRATIONS = files("orderwright.migrations")
_SQL = load("schema_check")
_TIMEOUT_S = 35.0
_KINDS = ("table", "sequence", "function", "schema", "constraint", "index", "trigger")
_UNIQUE_KEYS = ("PRIMARY KEY", "UNIQUE", "CREATE UNIQUE")


class DatabaseObject(NamedTuple):
    """A catalog entry. Only indexes, constraints and triggers have a `table` and a `definition`."""

    kind: str
    table: str
    name: str
    definition: str
    valid: bool = True


def verify(dsn: str) -> None:
    """Raise `IncompleteSchema`, with instructions, if there are defects. Call it when no migration is pending."""
    found = defects(dsn)
    if certain := [defect for defect in found if not defect.may_be_intended]:
        raise database.IncompleteSchema(
            "\n".join([f"the database schema is incomplete: {summarize(certain)}.", *advise(certain)])
        )
    if found:
        log.warning(
            "the newer schema lacks objects of this release", reason=summarize(found), advice=NEWER_SCHEMA_ADVICE
        )


def defects(dsn: str) -> list[SchemaDefect]:
    """Return the missing and invalid objects, tables first. Any database role can call this."""
    expected = _expected()
    tables = expected_tables()
    with (
        database.open_session(dsn, application="orderwright schema check", writable=False) as connection,
        database.with_timeout(connection, _TIMEOUT_S),
    ):
        found = _compare(expected, read_objects(connection, tables), is_newer=bool(later_migrations(connection)))
        return [*found, *_missing_projection_tables(connection, tables)]


def expected_tables() -> list[str]:
    """Return the names of the tables of a fully migrated database."""
    return expected_names("table")


def expected_names(kind: str) -> list[str]:
    return [item.name for item in _expected() if item.kind == kind]


def read_objects(connection: database.Connection, tables: list[str] | None = None) -> list[DatabaseObject]:
    """Return the objects on the search path, optionally without those of other tables."""
    objects = map(DatabaseObject._make, connection.execute(_SQL["objects"], {"tables": tables}))
    return sorted(objects, key=lambda item: (_KINDS.index(item.kind), item.table, item.name))


@cache
def _expected() -> list[DatabaseObject]:
    text = (_MIGRATIONS / OBJECTS_FILE).read_text(encoding="utf-8")
    return [DatabaseObject(*json.loads(line)) for line in text.splitlines()]


def _compare(
    expected: Sequence[DatabaseObject], actual: Sequence[DatabaseObject], *, is_newer: bool
) -> Iterator[SchemaDefect]:
    tables = {item.name for item in actual if item.kind == "table"}
    for wanted in expected:
        if wanted.table and wanted.table not in tables:
            continue  # the missing table is reported instead
        matches = [item for item in actual if _matches(wanted, item)]
        if not matches:
            place = f" on {wanted.table}" if wanted.table else ""
            is_droppable = wanted.kind in {"index", "constraint"} and not wanted.definition.startswith(_UNIQUE_KEYS)
            yield SchemaDefect(
                f"missing {wanted.kind} {wanted.name}{place}",
                _create_statement(wanted),
                may_be_intended=is_newer and is_droppable,
            )
        elif not any(item.valid for item in matches):
            name = matches[0].name
            yield SchemaDefect(f"invalid index {name} on {wanted.table}", f"REINDEX INDEX CONCURRENTLY {name};")


def _matches(wanted: DatabaseObject, item: DatabaseObject) -> bool:
    """Accept the name or the definition: a replay renames indexes, and server versions print definitions differently."""
    return (wanted.kind, wanted.table) == (item.kind, item.table) and (
        wanted.name == item.name or (bool(wanted.definition) and wanted.definition == item.definition)
    )


def _create_statement(item: DatabaseObject) -> str:
    match item.kind:
        case "function":
            return f"\\include '{_MIGRATIONS / 'functions' / item.name}.sql'"
        case "schema":
            return f"CREATE SCHEMA {item.name};"
        case "constraint":
            return f"ALTER TABLE {item.table} ADD CONSTRAINT {item.name} {item.definition};"
        case "index":
            return item.definition.replace(" INDEX ON ", f" INDEX CONCURRENTLY {item.name} ON ", 1) + ";"
        case "trigger":
            return f"{item.definition};"
        case _:
            return ""


def _missing_projection_tables(connection: database.Connection, built_in: Sequence[str]) -> Iterator[SchemaDefect]:
    if connection.execute(_SQL["can_read_projections"]).fetchone() == (True,):
        for projection, table in connection.execute(_SQL["missing_projection_tables"]):
            if table not in built_in:
                yield SchemaDefect(f"missing table {table}", f"orderwright replay {projection}")
