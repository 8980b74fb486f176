"""Tells whether a later release has migrated the database, and whether this release may still use it.

During a rolling upgrade, and after an operator has gone back, the database has migrations that this release lacks.
They are compatible unless one has called `end_older_processes()`. That function records the boundary in a constraint,
which refuses the registration of an older worker. Clients and commands do not register, so they read the constraint.
"""

from orderwright.application.support.diagnostics.schema_defects import RESTORE_ADVICE
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.migration_files import newest_migration
from orderwright.infrastructure.postgres.queries import load

_SQL = load("newer_schema")


def later_migrations(connection: Connection) -> list[str]:
    """Return the names of the applied migrations after this release's last one, or none if the role cannot read them."""
    if connection.execute(_SQL["can_read_migrations"]).fetchone() != (True,):
        return []
    return [name for (name,) in connection.execute(_SQL["later_migrations"], {"newest": newest_migration()})]


def require_accepted(connection: Connection, *, newest: int, last_applied: str) -> None:
    """Raise `Misconfigured` unless a newer database accepts the release whose last migration is `newest`."""
    unknown = f"The database has migration {last_applied}, which this version of Orderwright does not know"
    row = connection.execute(_SQL["accepts_release"], {"newest": newest}).fetchone()
    if row is None:
        raise Misconfigured(
            f"{unknown}, and does not record which versions it accepts: upgrade Orderwright. {RESTORE_ADVICE}"
        )
    if not row[0]:
        raise Misconfigured(f"{unknown}, and has ended support for this version: upgrade Orderwright.")
