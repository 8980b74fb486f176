"""Replaces a projection's tables with rebuilt ones, or restores the tables that were in use before a rebuild.

The replacement happens in one transaction, so queries never see a partly filled table.
"""

import time
from dataclasses import dataclass, replace

from psycopg import errors as pg

from orderwright.application.diagnostics.failpoints import reach
from orderwright.application.projections.projection import Projection
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from orderwright.infrastructure.postgres.append_notifier import AppendNotifier
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.projections import checkpoints, shadow_tables, versions
from orderwright.infrastructure.postgres.projections.event_pages import EventPageReader
from orderwright.infrastructure.postgres.projections.session import replay_session
from orderwright.infrastructure.postgres.projections.table_ddl import TableDdl, translate_ddl_errors
from orderwright.infrastructure.postgres.queries import load

_SQL = load("projections")
_PREVIOUS_SCHEMA = versions.SCHEMAS["previous"]


@dataclass(frozen=True, slots=True, kw_only=True)
class RolledBack:
    """The restored tables. Unless `caught_up`, they stay at `position` until a projector runs `version`."""

    name: str
    version: int
    position: int
    caught_up: bool


def switch(
    connection: Connection,
    shadow: shadow_tables.ShadowTables,
    version: versions.Version,
    pages: EventPageReader | None,
    *,
    timeout_s: float = 60.0,
) -> None:
    """Make the shadow tables live, unless an event stops them. Without `pages`, they do not catch up.

    Each attempt has a short lock timeout, so that queries do not queue behind a blocked ALTER TABLE.
    """
    deadline, position = time.monotonic() + timeout_s, shadow.position
    while True:
        try:
            with connection.transaction():
                _switch(connection, shadow, version, pages)
        except (pg.LockNotAvailable, pg.DeadlockDetected) as error:
            shadow.position = position  # the catch-up was rolled back
            if time.monotonic() > deadline:
                raise StoreUnavailable(
                    f"timed out locking {shadow.model.name} to switch to its rebuilt tables; nothing was switched, "
                    "retry when the database is less busy"
                ) from error
        else:
            AppendNotifier().notify(connection)
            return


def rollback(dsn: str, model: Projection) -> RolledBack:
    """Restore the tables that the last switch replaced, and drop the live ones."""
    name, code = model.name, versions.of_code(model)
    with translate_ddl_errors(), replay_session(dsn) as connection:
        versions.reserve(connection, name)
        previous = versions.read(connection, name, "previous")
        if previous is None:
            raise CommandRefused(
                f"{name} has no previous tables to roll back to: restore the projection's earlier code, then run "
                f"`orderwright replay {name}`"
            )
        if model.built_in and not previous.same_code(code):
            raise CommandRefused(
                f"cannot roll back projection {name}, because the previous tables are from another release of "
                f"Orderwright. To rebuild the tables instead, run `orderwright replay {name}`"
            )
        shadow = shadow_tables.ShadowTables(connection, model, schema=_PREVIOUS_SCHEMA)
        shadow.position = max(previous.positions)
        shadow_tables.prepend_search_path(connection, shadow.schema)
        # After a change without a new version number, only the fingerprint identifies the earlier code.
        has_code = previous.same_code(code) or (
            previous.version == code.version != versions.live(connection, model).version
        )
        pages = EventPageReader(size=10_000, models=[model]) if has_code else None
        if pages:
            with connection.transaction():
                shadow.fill_partitions(pages, [(position, shadow.position) for position in previous.positions])
                _require_running(shadow)
                versions.move(connection, name, "previous", shadow.position)
            shadow.fill_to(pages, [max(checkpoints.positions(connection, name))])
        switch(connection, shadow, previous, pages)
        _require_running(shadow)
    return RolledBack(name=name, version=previous.version, position=shadow.position, caught_up=has_code)


def _require_running(shadow: shadow_tables.ShadowTables) -> None:
    if shadow.stop:
        raise CommandRefused(
            f"nothing was rolled back, because the previous version of the projection fails at {shadow.stop.reason}"
        )


def _switch(
    connection: Connection, shadow: shadow_tables.ShadowTables, new: versions.Version, pages: EventPageReader | None
) -> None:
    """Lock the projection, update the shadow tables to its checkpoint, and replace tables, version and checkpoints.

    All partitions advance to the highest checkpoint. Checkpoints move backward only in a rollback to a version whose
    code this process does not have.
    """
    name = shadow.model.name
    connection.execute("SET LOCAL lock_timeout = '500ms'")
    connection.execute(_SQL["wait_for"], {"name": name})
    locked = checkpoints.lock_all(connection, name)
    old = replace(versions.live(connection, shadow.model), positions=checkpoints.positions(connection, name))
    if pages:
        shadow.fill_to(pages, [max(old.positions)])
    if shadow.stop:
        return
    ddl, is_build = TableDdl(connection), shadow.schema == shadow_tables.BUILD_SCHEMA
    keep_in = None
    if is_build:
        versions.discard(connection, name, "previous")
        if max(old.positions) and all(ddl.exists(ddl.live(table)) for table in old.tables):
            versions.save(connection, name, "previous", old)
            keep_in = _PREVIOUS_SCHEMA
    for table in sorted(old.tables.keys() - new.tables.keys()):
        ddl.retire(table, keep_in=keep_in)
    for table in new.tables:
        if table not in old.tables and ddl.exists(ddl.live(table)):
            raise CommandRefused(
                f"the projection {name} cannot create the table {table}, because a table with that name already "
                "exists: rename the existing table, then retry"
            )
        ddl.promote(table, shadow.schema, keep_in=keep_in)
    versions.discard(connection, name, "build" if is_build else "previous")
    versions.save(connection, name, "live", new)
    checkpoints.move(connection, [checkpoint.name for checkpoint in locked], shadow.position)
    connection.execute(_SQL["rebuilt"], {"name": name, "position": shadow.position})
    reach("before_switch_commit")
