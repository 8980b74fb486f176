"""Tell which orders have changed, for caches of values that are derived from their events."""

from collections.abc import Sequence

from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.queries import load

_SQL = load("order_versions")


def order_versions(database: Database, order_ids: Sequence[str]) -> dict[str, str]:
    """Return a value for each order that changes whenever the projector applies one of its events."""
    with database.connection() as connection:
        return dict(connection.execute(_SQL["order_versions"], {"orders": list(order_ids)}, prepare=False).fetchall())
