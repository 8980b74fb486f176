"""Records which version of a projection's code wrote each set of its tables.

A projection has up to three sets of tables: live tables, tables that a rebuild is filling, and previous tables. The
previous tables allow a rollback after a rebuild.
"""

import sys
from dataclasses import asdict, dataclass, replace
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import Any, Literal

from psycopg.types.json import Jsonb

from orderwright.application import projections
from orderwright.application.projections.projection import Projection
from orderwright.domain.errors import CommandRefused, Misconfigured
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.migration_files import read_migrations
from orderwright.infrastructure.postgres.projections.table_ddl import TableDdl
from orderwright.infrastructure.postgres.queries import load

_SQL = load("projection_versions")

Slot = Literal["live", "build", "previous"]
SCHEMAS: dict[Slot, str] = {"build": "orderwright_build", "previous": "orderwright_previous"}


@dataclass(frozen=True, slots=True)
class Version:
    """One set of tables. `tables` maps each name to its `columns` and `key`. `positions` has one per partition."""

    version: int
    tables: dict[str, Any]
    fingerprint: str
    positions: list[int]

    def same_code(self, other: "Version") -> bool:
        return replace(self, positions=other.positions) == other


def of_code(model: Projection) -> Version:
    """Describe the empty tables that this process would create."""
    tables = {table.name: {"columns": dict(table.columns), "key": list(table.key)} for table in model.tables}
    modules = () if model.built_in else tuple(base.__module__ for base in type(model).__mro__)
    return Version(model.version, tables, _fingerprint(modules), [0])


def read(connection: Connection, name: str, slot: Slot) -> Version | None:
    row = connection.execute(_SQL["read"], {"name": name, "slot": slot}).fetchone()
    return Version(*row) if row else None


def live(connection: Connection, model: Projection) -> Version:
    """Describe the live tables. Migrations keep those of built-in projections in step with the code."""
    stored = read(connection, model.name, "live")
    if model.built_in:
        return replace(of_code(model), version=stored.version if stored else 1)
    if stored is None:
        raise Misconfigured(mismatch(model, None))
    return stored


def mismatch(model: Projection, live_version: int | None) -> str:
    """Return why this code must not write the live tables, or "" if it may."""
    if live_version is None and not model.built_in:
        return f"{model.name} has no tables yet: run `orderwright replay {model.name}` as the database owner"
    if (version := live_version or 1) == model.version:
        return ""
    return (
        f"the tables of {model.name} are version {version}, but the running code is version {model.version}: restart "
        f"the projector with version {version}, or run `orderwright replay {model.name}` with version {model.version}"
    )


def save(connection: Connection, name: str, slot: Slot, version: Version) -> None:
    connection.execute(_SQL["save"], asdict(version) | {"name": name, "slot": slot, "tables": Jsonb(version.tables)})


def move(connection: Connection, name: str, slot: Slot, position: int) -> None:
    connection.execute(_SQL["move"], {"name": name, "slot": slot, "position": position})


def discard(connection: Connection, name: str, slot: Slot) -> None:
    """Drop a set of tables and its record, inside the caller's transaction."""
    if stored := read(connection, name, slot):
        ddl = TableDdl(connection)
        for table in stored.tables:
            ddl.drop(table, SCHEMAS.get(slot, ddl.live_schema))
        connection.execute(_SQL["delete"], {"name": name, "slot": slot})


def reserve(connection: Connection, name: str) -> None:
    """Lock the `build` and `previous` tables for this session."""
    if connection.execute(load("projections")["reserve_rebuild"], {"name": name}).fetchone() != (True,):
        raise CommandRefused(
            f"the projection {name} is being rebuilt by another process; try again when that process has finished"
        )


@cache
def _fingerprint(modules: tuple[str, ...]) -> str:
    """Hash the modules' source files, or without modules, the built-in projections and the schema version."""
    if modules:
        files, schema = [Path(getattr(sys.modules.get(name), "__file__", None) or "") for name in modules], ""
    else:
        files = [file for path in (projections.__file__, __file__) for file in sorted(Path(path).parent.glob("*.py"))]
        schema = read_migrations()[-1].name
    return sha256(schema.encode() + b"".join(file.read_bytes() for file in files if file.is_file())).hexdigest()
