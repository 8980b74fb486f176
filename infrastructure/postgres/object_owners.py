"""Finds the objects that an administrator has created, so that they can be transferred to the schema owner.

The schema owner is the role that owns `events`. Migrations do not use SET ROLE, because that role may be unable to
create a schema, or to change the objects that an administrator created with an earlier release.
"""

from orderwright.application.support.diagnostics.schema_defects import MisownedObject
from orderwright.infrastructure.postgres.database import Connection, Database, borrow_or_open
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.postgres.schema_check import expected_names

_SQL = load("object_owners")
_PRODUCT_NAME_TABLES = ("product_names_v1", "product_languages_v1")
_REPEAT_ERASURES = "UPDATE person_keys SET erased_at = erased_at WHERE false"  # fires `erase_product_names`


def schema_owner(connection: Connection) -> str:
    return str(connection.execute(_SQL["owner"]).fetchall()[0][0])


def misowned(source: Database | str) -> list[MisownedObject]:
    with borrow_or_open(source, application="orderwright schema check") as connection:
        return find_misowned(connection)


def transfer_statements(connection: Connection) -> list[str]:
    """Return the ALTER statements for the objects that this role may transfer."""
    statements = []
    for item in find_misowned(connection):
        if item.is_transferable:
            statement = f"ALTER {item.name} OWNER TO {item.schema_owner}"
            has_missed_erasures = item.name.endswith(_PRODUCT_NAME_TABLES)
            statements.append(f"{statement}; {_REPEAT_ERASURES}" if has_missed_erasures else statement)
    return statements


def find_misowned(connection: Connection) -> list[MisownedObject]:
    return [MisownedObject(*row) for row in connection.execute(_SQL["misowned"], object_names(connection))]


def object_names(connection: Connection) -> dict[str, list[str]]:
    """Return the names of Orderwright's `relations` and `functions`, as arguments for a query."""
    relations = expected_names("table") + expected_names("sequence")
    if connection.execute(load("schema_check")["can_read_projections"]).fetchone() == (True,):
        relations += [name for (name,) in connection.execute(load("projection_versions")["live_tables"])]
    return {"relations": relations, "functions": expected_names("function")}
