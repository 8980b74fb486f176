"""A PostgreSQL event store for the feed tests."""

from contextlib import closing

import pytest

from orderwright.infrastructure.postgres.store import PostgresStore


@pytest.fixture
def store(database, monkeypatch):
    """Use tiny pages, so that a few events cross page and scan boundaries."""
    monkeypatch.setattr("orderwright.infrastructure.postgres.event_feed.PAGE_SIZE", 3)
    monkeypatch.setattr("orderwright.infrastructure.postgres.event_feed.MAX_SCANNED", 5)
    monkeypatch.setattr("orderwright.application.pipeline.feed.reader.POLL_INTERVAL_S", 0.001)
    with closing(PostgresStore(database, size=8)) as store:
        yield store
