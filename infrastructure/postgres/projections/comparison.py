"""Compares a projection's live tables with tables that were replayed from the events, without blocking updates.

`verify` replays the events into temporary tables. It cannot modify the read models by accident, because it runs in
read-only transactions. In such a transaction, PostgreSQL still allows writes to temporary tables but rejects all other
writes.

`diff` uses the tables of a rebuild, so that an operator can review the differences. It first applies events to them
until both sets of tables reflect the same events, and then reads a database snapshot.
"""

import json
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

from psycopg.sql import SQL, Composable, Identifier

from orderwright.application.pipeline.projections.projection import Projection
from orderwright.application.pipeline.projections.query_interface import Difference, ExactNumber
from orderwright.domain.errors import CommandRefused, Misconfigured
from orderwright.infrastructure.postgres.database import Connection, translate_errors
from orderwright.infrastructure.postgres.projections import checkpoints, session, set_aside, shadow_tables, versions
from orderwright.infrastructure.postgres.projections.builtin_projections import read_models
from orderwright.infrastructure.postgres.projections.event_pages import EventPageReader
from orderwright.infrastructure.postgres.projections.rebuild import open_build
from orderwright.infrastructure.postgres.projections.shadow_tables import ShadowTables
from orderwright.infrastructure.postgres.projections.table_ddl import translate_ddl_errors

_UNMATCHED_ROWS = """
    (SELECT 'stored', to_jsonb(a.*)::text FROM (TABLE {live} EXCEPT ALL TABLE {fold}) AS a LIMIT {limit})
    UNION ALL
    (SELECT 'folded', to_jsonb(a.*)::text FROM (TABLE {fold} EXCEPT ALL TABLE {live}) AS a LIMIT {limit})"""
_DIFF_BY_KEY = """WITH differences AS (
    SELECT CASE WHEN a.key IS NULL THEN 'added' WHEN b.key IS NULL THEN 'removed' ELSE 'changed' END AS change,
        key, a.data AS live, b.data AS new
    FROM ({live}) AS a(key, data) FULL JOIN ({new}) AS b(key, data) USING (key)
    WHERE a.data - %(ignored)s::text[] IS DISTINCT FROM b.data - %(ignored)s::text[])
SELECT count(*) FILTER (WHERE change = 'added'), count(*) FILTER (WHERE change = 'removed'),
    count(*) FILTER (WHERE change = 'changed'),
    (SELECT coalesce(jsonb_agg(d), '[]')::text FROM (TABLE differences ORDER BY key LIMIT %(limit)s) AS d)
FROM differences"""


def verify(
    dsn: str,
    names: Iterable[str | Projection] | None = None,
    *,
    on_progress: Callable[[int, int], object] = lambda _done, _total: None,
    limit: int = 100,
    page: int = 10_000,
) -> list[Difference]:
    """Return up to `limit` differences per table and side. An empty list means that the read models are correct."""
    differences: list[Difference] = []
    with session.connect_dedicated(dsn, application="orderwright verify") as connection, translate_errors():
        shadow_tables.prepend_search_path(connection, shadow_tables.TEMP_SCHEMA)
        for model in read_models(names):
            if reason := versions.mismatch(model, versions.live(connection, model).version):
                raise Misconfigured(reason)
            shadow = ShadowTables(connection, model, schema=shadow_tables.TEMP_SCHEMA)
            shadow.create()
            connection.read_only = True
            pages = EventPageReader(size=page, models=[model])
            with session.garbage_collector_paused():
                differences += _verify(connection, shadow, pages, on_progress, limit)
            connection.read_only = None
            shadow.drop()
    return differences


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
    with translate_ddl_errors(), session.replay_session(dsn) as connection:
        shadow_tables.prepend_search_path(connection, shadow_tables.BUILD_SCHEMA)
        build = open_build(connection, model, "required")
        if (stored := versions.read(connection, model.name, "build")) and len(stored.positions) > 1:
            raise CommandRefused(
                f"the rebuild of {model.name} was interrupted: run `orderwright replay {model.name} --no-switch`"
            )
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
                    "projection's code and run `orderwright replay` again"
                )
            return [_diff_table(connection, build, name, (old, new), limit) for name in new.tables | old.tables]


def _verify(
    connection: Connection,
    shadow: ShadowTables,
    pages: EventPageReader,
    on_progress: Callable[[int, int], object],
    limit: int,
) -> list[Difference]:
    """Replay events up to the read model's checkpoints and return the rows that differ.

    The last batches and the comparison share one snapshot, so both sets of tables reflect the same events. If
    partitions are at different positions, the replay goes to the lowest and then advances each partition separately.
    """
    target = min(checkpoints.positions(connection, shadow.model.name))
    while shadow.fill(pages, up_to=target):
        on_progress(shadow.position, target)
    with connection.transaction():
        connection.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        shadow.fill_to(pages, checkpoints.positions(connection, shadow.model.name))
        return _unmatched_rows(connection, shadow, limit)


def _unmatched_rows(connection: Connection, shadow: ShadowTables, limit: int) -> list[Difference]:
    name = shadow.model.name
    differences = []
    if shadow.stop is not None:
        reason = {"position": shadow.stop.position, "reason": shadow.stop.reason}
        return [Difference(projection=name, table="events", side="unreadable", row=reason)]
    if damaged := list(set_aside.reasons(connection, shadow.model).values())[:limit]:
        return [Difference(projection=name, table="events", side="unreadable", row={"reason": why}) for why in damaged]
    for table in shadow.model.tables:
        statement = SQL(_UNMATCHED_ROWS).format(live=shadow.live(table.name), fold=shadow.copy(table.name), limit=limit)
        rows = [(side, _parse_exactly(row)) for side, row in connection.execute(statement)]
        differences += [Difference(projection=name, table=table.name, side=side, row=row) for side, row in rows]
    return differences


def _diff_table(
    connection: Connection, build: ShadowTables, name: str, both: tuple[versions.Version, versions.Version], limit: int
) -> TableDiff:
    old, new = (version.tables.get(name, {"columns": {}, "key": []}) for version in both)
    statement = SQL(_DIFF_BY_KEY).format(
        live=_rows(build.live(name), old["key"]), new=_rows(build.copy(name), new["key"])
    )
    arguments = {"ignored": list(old["columns"].keys() ^ new["columns"].keys()), "limit": limit}
    ((added, removed, changed, examples),) = connection.execute(statement, arguments)
    return TableDiff(
        table=name,
        position=build.position,
        added=added,
        removed=removed,
        changed=changed,
        columns_added=sorted(new["columns"].keys() - old["columns"].keys()),
        columns_removed=sorted(old["columns"].keys() - new["columns"].keys()),
        examples=_parse_exactly(examples),
    )


def _parse_exactly(document: str) -> Any:  # noqa: ANN401 - any JSON value
    """Parse JSON. Numbers keep all their digits, so that different values never look equal."""

    def parse_float(text: str) -> float | ExactNumber:
        return float(text) if Decimal(repr(float(text))) == Decimal(text) else ExactNumber(text)

    def parse_int(text: str) -> float | ExactNumber:
        return int(text) if -(2**63) <= Decimal(text) < 2**64 else parse_float(text)  # the range that orjson writes

    return json.loads(document, parse_float=parse_float, parse_int=parse_int)


def _rows(table: Identifier, key: list[str]) -> Composable:
    """Select each row's key and columns as JSON. A table that this version lacks has no key and no rows."""
    if not key:
        return SQL("SELECT NULL::jsonb, NULL::jsonb LIMIT 0")
    pairs = SQL(", ").join(SQL("{}, {}").format(column, Identifier("t", column)) for column in key)
    return SQL("SELECT jsonb_build_object({}), to_jsonb(t.*) FROM {} AS t").format(pairs, table)
