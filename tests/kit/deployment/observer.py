"""Query pipeline progress with SQL, tolerating database outages."""

from typing import Any

import psycopg

PROGRESS = """
    SELECT count(*) FILTER (WHERE type = 'OrderPlaced'), count(*) FILTER (WHERE type = 'OrderClosed'), max(position)
    FROM events
"""
SAMPLE = """
    SELECT to_json(clock_timestamp())#>>'{}', (SELECT count(*) FROM order_summary_v1),
        (SELECT jsonb_object_agg(stage, orders) FROM pipeline_counts_v1)
"""
# One statement, because an email sent between two separate queries would be missed by both.
IS_IDLE = """
    SELECT count(*) FILTER (WHERE type = 'OrderPlaced') > 0
        AND count(*) FILTER (WHERE type = 'OrderPlaced') = count(*) FILTER (WHERE type = 'OrderClosed')
        AND NOT EXISTS (SELECT FROM step_runs WHERE state <> 'dead')
        AND NOT EXISTS (SELECT FROM hints WHERE followed_at IS NULL)
        AND max(position) <= (SELECT coalesce(min(position), 0) FROM checkpoints)
    FROM events
"""


class Observer:
    """A database connection that reconnects after errors. Queries return None while the database is unavailable."""

    def __init__(self, dsn: str) -> None:
        self._dsn = dsn
        self._connection: psycopg.Connection[tuple[Any, ...]] | None = None

    def query(self, query: str) -> list[tuple[Any, ...]] | None:
        try:
            if self._connection is None:
                self._connection = psycopg.connect(self._dsn, autocommit=True, connect_timeout=3)
            return self._connection.execute(query.encode()).fetchall()
        except psycopg.OperationalError:
            self.close()
            return None

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def progress(self) -> tuple[int, int, int]:
        """Return (orders placed, orders closed, last position), or zeros if the database is unavailable."""
        rows = self.query(PROGRESS)
        return (rows[0][0], rows[0][1], rows[0][2] or 0) if rows else (0, 0, 0)

    def is_idle(self) -> bool:
        """Return whether all orders are closed, no jobs or webhooks are pending and the read models are current."""
        return self.query(IS_IDLE) == [(True,)]

    def sample(self) -> dict[str, Any] | None:
        """Return a consistent snapshot of the read models' counts."""
        rows = self.query(SAMPLE)
        return {"at": rows[0][0], "orders": rows[0][1], "stages": rows[0][2] or {}} if rows else None
