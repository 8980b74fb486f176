"""Readers of the event log pass the gap that a restore or failover leaves, in a few statements."""

from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest

from orderwright import Projection, Table, events, handles
from orderwright.application.pipeline.ports.event_feed import EventFilter
from orderwright.infrastructure.postgres.alerts import read_daily_stats
from orderwright.infrastructure.postgres.customer_orders import CustomerOrders
from orderwright.infrastructure.postgres.projections.event_pages import EventPageReader
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.postgres.backups import execute
from tests.kit.shop.pipeline import new_order_request

GAP = 10**13


class Placed(Projection):
    name = "placed"
    table = Table("placed", {"order_id": "text"}, key=["order_id"])

    @handles(events.OrderPlaced)
    def placed(self, _envelope, _store):
        pass


@pytest.fixture
def store(database):
    with closing(PostgresStore(database)) as store:
        store.append([new_order_request("before", store)])
        execute(database, f"SELECT setval('event_positions', {GAP})")
        store.append([new_order_request("after", store)])
        yield store


def test_the_feed_passes_a_gap(store):
    feed, placed = store.open_feed(), EventFilter(types=frozenset({"OrderPlaced"}))
    first = feed.read(placed, 0, None)
    second = feed.read(placed, first.position, None)
    assert (len(first.events), len(second.events), second.position) == (1, 1, store.head())


def test_a_custom_projection_passes_a_gap(store):
    pages = EventPageReader(size=100, models=[Placed()])
    with store.connection() as connection:
        first = pages.read(connection, after=0, up_to=store.head())
        second = pages.read(connection, after=first.last, up_to=store.head())
    assert (len(first.events), len(second.events), second.last) == (1, 1, store.head())


def test_the_daily_summary_passes_a_gap(store, database):
    now = datetime.now(UTC)
    assert read_daily_stats(database, now - timedelta(days=1), now + timedelta(days=1)).accepted == 2


def test_the_search_for_a_customers_orders_passes_a_gap(store):
    assert sorted(CustomerOrders(store, scan_events=True).all()) == ["after", "before"]


def test_a_gap_before_the_first_unread_event_is_no_lag(store, database):
    [(last_before,)] = execute(database, f"SELECT max(position) FROM events WHERE position < {GAP}")
    feed = store.open_feed()
    feed.create_subscription("reader", last_before)
    assert [status.lag for status in feed.subscriptions()] == [store.head() - GAP]


def test_a_repeated_recovery_skips_the_lost_period_once(database):
    execute(database, "UPDATE histories SET noticed_at = now() - interval '1 day'")
    advance = "SELECT advance_counters(), nextval('event_positions')"
    [(_, first)], [(_, second)] = execute(database, advance), execute(database, advance)
    assert 100_000 * 86_400 <= first < second < first * 1.01
