"""Creates a custom projection's tables when a user adds the projection, and drops them when a user removes it."""

from orderwright.application.projections.projection import Projection
from orderwright.domain.errors import CommandRefused, Misconfigured
from orderwright.infrastructure.postgres.database import Connection, transaction
from orderwright.infrastructure.postgres.projections import checkpoints, versions
from orderwright.infrastructure.postgres.projections.session import connect, replay_session
from orderwright.infrastructure.postgres.projections.table_ddl import TableDdl, translate_ddl_errors
from orderwright.infrastructure.postgres.queries import load

_SQL, _VERSIONS = load("projections"), load("projection_versions")


def install(dsn: str, model: Projection) -> bool:
    """Create empty live tables, unless some version exists. Return whether they were created."""
    with translate_ddl_errors(), connect(dsn, application="orderwright projections") as connection:
        if versions.read(connection, model.name, "live"):
            return False
        with transaction(connection):
            connection.execute(_SQL["wait_for"], {"name": model.name})
            if versions.read(connection, model.name, "live"):
                return False
            require_free_names(connection, model)
            ddl = TableDdl(connection)
            for table in model.tables:
                ddl.create(table, ddl.live_schema)
                ddl.grant_defaults(ddl.live(table.name))
            versions.save(connection, model.name, "live", versions.of_code(model))
            checkpoints.lock_all(connection, model.name)
            checkpoints.move(connection, [model.name], 0)
    return True


def require_free_names(connection: Connection, model: Projection) -> None:
    """Raise `Misconfigured` if the projection declares a table that belongs to something else."""
    tables = [table.name for table in model.tables]
    arguments = {"name": model.name, "tables": tables, "schema": TableDdl(connection).live_schema}
    if taken := connection.execute(_VERSIONS["taken_names"], arguments).fetchone():
        raise Misconfigured(f"{model.name}: the table name {taken[0]} is already in use; choose another table name")


def drop(dsn: str, name: str, *, keep_live: bool) -> None:
    """Drop a projection's `build` and `previous` tables and, unless `keep_live`, its live tables and checkpoint."""
    with translate_ddl_errors(), replay_session(dsn) as connection, connection.transaction():
        versions.reserve(connection, name)
        for slot in versions.SCHEMAS:
            versions.discard(connection, name, slot)
        if not keep_live:
            connection.execute(_SQL["wait_for"], {"name": name})
            versions.discard(connection, name, "live")
            if not connection.execute(_SQL["delete"], {"name": name}).rowcount:
                raise CommandRefused(f"there is no projection {name!r}; see `orderwright projections status`")
