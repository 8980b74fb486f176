"""Divides the event log into batches. A restore or failover leaves a gap of millions of positions, which no loop may scan."""

from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.queries import load

_SQL = load("events")


def batch_end(connection: Connection, *, after: int, up_to: int, size: int) -> int:
    """Return the last position of the batch that follows `after`: `size` positions from its first event, or `up_to`."""
    if up_to - after <= size:
        return up_to
    [(first,)] = connection.execute(_SQL["next_position"], {"after": after})
    return up_to if first is None else min(up_to, int(first) - 1 + size)
