"""Revoke the access to Orderwright's objects that PostgreSQL's default privileges give to other roles.

Supabase, for example, gives `anon` every new table in `public`, and serves that role to the internet. The default
privileges themselves stay, because the shop's own tables need them.

- The roles of an HTTP API lose their access to all objects, also after a restore or an earlier release gave it to them.
- Any other role loses its access to new objects, unless it already has access to the events or the customer keys. Such
  a role may be the login of a running process, so only `doctor` reports it.

A replay needs no such step, because it gives a new table exactly the privileges of an existing one.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from orderwright.application.pipeline.ports.health_queries import HTTP_API_ROLES
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.object_owners import object_names
from orderwright.infrastructure.postgres.queries import load

_SQL = load("object_owners")
_API_ROLES = (*HTTP_API_ROLES, "service_role")


@contextmanager
def revoking_default_privileges(connection: Connection) -> Iterator[None]:
    """Revoke the default privileges after the block, which can create objects."""
    trusted = {role for (role,) in connection.execute(_SQL["roles_with_access"])}
    is_installed = connection.execute("SELECT to_regclass('events')").fetchone() != (None,)
    before = _default_grants(connection) if is_installed else set()
    yield
    revoke_from_api_roles(connection)
    _revoke(connection, {grant for grant in _default_grants(connection) - before if grant.role not in trusted})


def revoke_from_api_roles(connection: Connection) -> None:
    _revoke(connection, {grant for grant in _default_grants(connection) if grant.role in _API_ROLES})


class _Grant(NamedTuple):
    """An object with its type, and a role. Both are quoted for SQL."""

    target: str
    role: str


def _default_grants(connection: Connection) -> set[_Grant]:
    return {_Grant(*row) for row in connection.execute(_SQL["default_grants"], object_names(connection))}


def _revoke(connection: Connection, grants: set[_Grant]) -> None:
    if grants:
        connection.execute(";".join(f"REVOKE ALL ON {target} FROM {role} CASCADE" for target, role in grants).encode())
