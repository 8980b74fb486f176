"""Verifies read models by replaying events into temporary tables and comparing the result with the stored rows.

Verification does not block updates to the read models. Verification also cannot modify the read models by accident,
because it runs in read-only transactions. In such a transaction, PostgreSQL still allows writes to temporary tables but
rejects all other writes.
"""

from collections.abc import Callable, Iterable

from psycopg.sql import SQL

from orderwright.application.projections.projection import Projection
from orderwright.application.projections.query_interface import Difference
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.postgres.database import Connection, translate_errors
from orderwright.infrastructure.postgres.projections import checkpoints, versions
from orderwright.infrastructure.postgres.projections.builtin_projections import read_models
from orderwright.infrastructure.postgres.projections.event_pages import EventPageReader
from orderwright.infrastructure.postgres.projections.session import connect_dedicated, garbage_collector_paused
from orderwright.infrastructure.postgres.projections.shadow_tables import TEMP_SCHEMA, ShadowTables, prepend_search_path

_COMPARE = """
    (SELECT 'stored', to_jsonb(a.*) FROM (TABLE {live} EXCEPT ALL TABLE {fold}) AS a LIMIT {limit})
    UNION ALL
    (SELECT 'folded', to_jsonb(a.*) FROM (TABLE {fold} EXCEPT ALL TABLE {live}) AS a LIMIT {limit})"""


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
    with connect_dedicated(dsn, application="orderwright verify") as connection, translate_errors():
        prepend_search_path(connection, TEMP_SCHEMA)
        for model in read_models(names):
            if reason := versions.mismatch(model, versions.live(connection, model).version):
                raise Misconfigured(reason)
            shadow = ShadowTables(connection, model, schema=TEMP_SCHEMA)
            shadow.create()
            connection.read_only = True
            with garbage_collector_paused():
                differences += _verify(
                    connection, shadow, EventPageReader(size=page, models=[model]), on_progress, limit
                )
            connection.read_only = None
            shadow.drop()
    return differences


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
        return _compare(connection, shadow, limit)


def _compare(connection: Connection, shadow: ShadowTables, limit: int) -> list[Difference]:
    name = shadow.model.name
    differences = []
    if shadow.stop is not None:
        reason = {"position": shadow.stop.position, "reason": shadow.stop.reason}
        return [Difference(projection=name, table="events", side="unreadable", row=reason)]
    for table in shadow.model.tables:
        statement = SQL(_COMPARE).format(live=shadow.live(table.name), fold=shadow.copy(table.name), limit=limit)
        rows = connection.execute(statement)
        differences += [Difference(projection=name, table=table.name, side=side, row=row) for side, row in rows]
    return differences
