"""The versions of the built-in projections. This module does not import them, so that a process starts quickly.

Tables of an earlier version are outdated. Queries and the projector use them until `migrate up` has replayed them, so
their rows must stay decodable. Tables of the version `RESET` lack rows, so no process starts until their replay.
"""

from orderwright.infrastructure.postgres.database import Connection, ConnectionSource, borrow_or_open
from orderwright.infrastructure.postgres.queries import load

VERSIONS = {"order_summary": 2, "stock_levels": 2, "overview": 1, "attention": 1}
"""Raise a projection's version when it computes other rows from the same events."""
RESET = 0
"""The version of tables that a migration up to 0132 has reset."""

_SQL = load("projection_versions")


def outdated(source: ConnectionSource) -> list[str]:
    """Return the names of the built-in read models whose tables have an earlier version."""
    with borrow_or_open(source, application="orderwright status") as connection:
        stored: dict[str, int] = dict(connection.execute(_SQL["live_versions"]).fetchall())
    return [name for name, version in VERSIONS.items() if stored.get(name, 1) < version]


def reset_names(connection: Connection) -> list[str]:
    if connection.execute(_SQL["is_readable"]).fetchone() != (True,):
        return []  # the schema check reports a missing table, or one that an administrator owns
    return [name for name, version in connection.execute(_SQL["live_versions"]) if version == RESET]


def record_if_empty(connection: Connection) -> None:
    """Give the read models the versions of this code if there are no events, so that they need no replay."""
    connection.execute(_SQL["record_if_empty"], {"names": list(VERSIONS), "versions": list(VERSIONS.values())})
