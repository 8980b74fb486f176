"""Tests for the daily summary statistics and for locating the PostgreSQL data directory."""

import secrets
from datetime import UTC, datetime, timedelta
from pathlib import Path
from random import Random

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from orderwright.application.pipeline.ports.alerts import DailyStats
from orderwright.domain.order import OrderClosed, OrderPlaced
from orderwright.domain.payment import Captured
from orderwright.infrastructure.postgres.alerts import find_data_directory, read_daily_stats
from tests.kit.event_histories import HistoryGenerator, store_events
from tests.kit.postgres.projections import catch_up

EMPTY = DailyStats(accepted=0, closed=0, cancelled=0, captured={}, refunded={}, waiting=[])


def test_daily_stats_match_the_events(database: str) -> None:
    company = HistoryGenerator(Random(7)).generate(400)
    store_events(database, company.appended)
    catch_up(database)
    now = datetime.now(UTC)
    stats = read_daily_stats(database, now - timedelta(days=1), now + timedelta(days=1))
    events = [event for _, event in company.appended]
    outcomes = [event.outcome for event in events if isinstance(event, OrderClosed)]
    assert stats.accepted == sum(isinstance(event, OrderPlaced) for event in events)
    assert (stats.closed, stats.cancelled) == (
        sum(outcome != "cancelled" for outcome in outcomes),
        outcomes.count("cancelled"),
    )
    assert stats.captured["EUR"] == sum(event.amount.amount for event in events if isinstance(event, Captured)) > 0
    assert sum(stage.orders for stage in stats.waiting) == stats.accepted - len(outcomes)


def test_daily_stats_count_only_events_in_the_period(database: str) -> None:
    now = datetime.now(UTC).replace(microsecond=0)
    assert read_daily_stats(database, now - timedelta(days=1), now) == EMPTY
    with psycopg.connect(database) as connection:
        for hours in range(48, 0, -1):
            connection.execute(
                "INSERT INTO events (stream, version, type, schema, data, meta, recorded_at)"
                " VALUES (%s, 1, 'OrderPlaced', 2, '{}', '{}', %s)",
                [f"order-{hours}", now - timedelta(hours=hours)],
            )
    assert read_daily_stats(database, now - timedelta(hours=24), now).accepted == 24
    assert read_daily_stats(database, now - timedelta(hours=30), now - timedelta(hours=24)).accepted == 6
    assert read_daily_stats(database, now - timedelta(days=9), now).accepted == 48


def test_unprivileged_role_falls_back_to_the_debian_directory(database: str) -> None:
    name = f"ow_{secrets.token_hex(4)}"
    with psycopg.connect(database, autocommit=True) as connection:
        [(directory,)] = connection.execute("SHOW data_directory").fetchall()
        connection.execute(sql.SQL("CREATE ROLE {} LOGIN PASSWORD {}").format(sql.Identifier(name), sql.Literal(name)))
        try:
            assert find_data_directory(database) == Path(directory)
            assert find_data_directory(make_conninfo(database, user=name, password=name)) == Path("/var/lib/postgresql")
        finally:
            connection.execute(sql.SQL("DROP ROLE {}").format(sql.Identifier(name)))
