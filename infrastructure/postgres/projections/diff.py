"""Compares a projection's rebuilt tables with its live tables, so that an operator can review the differences.

This module first applies events to the rebuilt tables until both sets of tables reflect the same events. The comparison
reads a database snapshot, so it does not block updates to the live tables.
"""

from dataclasses import dataclass
from typing import Any

from psycopg.sql import SQL, Composable, Identifier

from orderwright.application.projections.projection import Projection
from orderwright.domain.errors import CommandRefused
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.projections import checkpoints, versions
from orderwright.infrastructure.postgres.projections.event_pages import EventPageReader
from orderwright.infrastructure.postgres.projections.rebuild import open_build
from orderwright.infrastructure.postgres.projections.session import replay_session
from orderwright.infrastructure.postgres.projections.shadow_tables import BUILD_SCHEMA, prepend_search_path
from orderwright.infrastructure.postgres.projections.table_ddl import translate_ddl_errors

_COMPARE = """WITH differences AS (
    SELECT CASE WHEN a.key IS NULL THEN 'added' WHEN b.key IS NULL THEN 'removed' ELSE 'changed' END AS change,
        key, a.data AS live, b.data AS new
    FROM ({live}) AS a(key, data) FULL JOIN ({new}) AS b(key, data) USING (key)
    WHERE a.data - %(ignored)s::text[] IS DISTINCT FROM b.data - %(ignored)s::text[])
SELECT count(*) FILTER (WHERE change = 'added'), count(*) FILTER (WHERE change = 'removed'),
    count(*) FILTER (WHERE change = 'changed'),
    (SELECT coalesce(jsonb_agg(d), '[]') FROM (TABLE differences ORDER BY key LIMIT %(limit)s) AS d)
FROM differences"""


@dataclass(frozen=True, slots=True, kw_only=True)
class TableDiff:
    """Row counts and examples (`change`, `key`, `live`, `new`). Only columns in both versions are compared."""

    table: str
    position: int
    added: int
    removed: int
    changed: int
    columns_added: list[str]
    columns_removed: list[str]
    examples: list[dict[str, Any]]


def diff(dsn: str, model: Projection, *, limit: int = 20) -> list[TableDiff]:
    """Compare each table of either version, with up to `limit` example rows."""
    pages = EventPageReader(size=10_000, models=[model])
    with translate_ddl_errors(), replay_session(dsn) as connection:
        prepend_search_path(connection, BUILD_SCHEMA)
        build = open_build(connection, model, "required")
        build.fill_to(pages, [min(checkpoints.positions(connection, model.name))])
        with connection.transaction(force_rollback=True):
            connection.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
            positions = checkpoints.positions(connection, model.name)
            old, new = versions.live(connection, model), versions.of_code(model)
            if min(positions) < build.position:
                raise CommandRefused(
                    f"cannot compare yet: the live tables are at event position {min(positions)} and the rebuilt "
                    f"tables are at {build.position}. Run `orderwright projector` with version {old.version} of "
                    f"{model.name} until the live tables catch up, then retry"
                )
            build.fill_to(pages, positions)
            if build.stop:
                raise CommandRefused(
                    f"cannot compare the tables, because the rebuild failed at {build.stop.reason}; fix the "
                    "projection's code and run "
                    "`orderwright replay` again"
                )
            return [
                _compare(connection, name, build.live(name), (old, new), position=build.position, limit=limit)
                for name in new.tables | old.tables
            ]


def _compare(
    connection: Connection,
    name: str,
    live: Identifier,
    both: tuple[versions.Version, versions.Version],
    *,
    position: int,
    limit: int,
) -> TableDiff:
    old, new = (version.tables.get(name, {"columns": {}, "key": []}) for version in both)
    statement = SQL(_COMPARE).format(
        live=_rows(live, old["key"]), new=_rows(Identifier(BUILD_SCHEMA, name), new["key"])
    )
    arguments = {"ignored": list(old["columns"].keys() ^ new["columns"].keys()), "limit": limit}
    ((added, removed, changed, examples),) = connection.execute(statement, arguments)
    return TableDiff(
        table=name,
        position=position,
        added=added,
        removed=removed,
        changed=changed,
        columns_added=sorted(new["columns"].keys() - old["columns"].keys()),
        columns_removed=sorted(old["columns"].keys() - new["columns"].keys()),
        examples=examples,
    )


def _rows(table: Identifier, key: list[str]) -> Composable:
    """Select each row's key and columns as JSON. A table that this version lacks has no key and no rows."""
    if not key:
        return SQL("SELECT NULL::jsonb, NULL::jsonb LIMIT 0")
    pairs = SQL(", ").join(SQL("{}, {}").format(column, Identifier("t", column)) for column in key)
    return SQL("SELECT jsonb_build_object({}), to_jsonb(t.*) FROM {} AS t").format(pairs, table)
