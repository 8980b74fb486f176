"""Queries for a period equal a full scan although the clock jumps back, and do not read older rows."""

from collections import Counter, defaultdict
from datetime import UTC, date, datetime, timedelta
from itertools import combinations_with_replacement, product
from random import Random

import psycopg
import pytest

from orderwright import commands as c
from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.period_reports import REPORTS
from orderwright.application.back_office.reports.stock import StockMovementRow
from orderwright.application.pipeline.feed.reader import read_pages
from orderwright.application.pipeline.ports.event_feed import EventFilter
from orderwright.application.pipeline.projections.query_interface import OrderFilter
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain import stock
from orderwright.domain.streams import stock_stream, warehouse_and_sku
from orderwright.entrypoints.bootstrap import Runtime
from tests.kit.event_histories import generate_history, store_events
from tests.kit.postgres.projections import catch_up, execute

DAYS = [date(2030, 1, day) for day in range(1, 8)]
PERIODS = [Period(first, last, UTC) for first, last in combinations_with_replacement(DAYS, 2)]
OLDER_ROWS = (
    """INSERT INTO events (position, stream, version, type, schema, data, meta, recorded_at)
    SELECT n, 'stock-old+cup', n, 'StockShipped', 1, '{"fulfillment_id": "o+1", "quantity": 0}', '{}',
        timestamptz '2020-01-01Z' + n * interval '1 h' FROM generate_series(1, 20000) AS n""",
    """INSERT INTO order_summary_v1
    SELECT copy.* FROM events e, (SELECT * FROM order_summary_v1 LIMIT 1) AS s, jsonb_populate_record(
        null::order_summary_v1, to_jsonb(s) || jsonb_build_object(
            'order_id', s.order_id || '-' || e.position, 'placed_position', e.position, 'placed_at', e.recorded_at)) AS copy
    WHERE e.position <= 20000""",
    "INSERT INTO order_articles_v1 SELECT 'mug', n FROM generate_series(1, 20000) AS n",
    "INSERT INTO decisions_v1 SELECT position, recorded_at, 'bo', stream, type FROM events WHERE position <= 20000",
    "INSERT INTO web_openings (at, who, what) SELECT at, who, type FROM decisions_v1",
    "ANALYZE",
)


@pytest.fixture
def runtime(database):
    execute(database, "SELECT setval('event_positions', 100000)")
    store_events(database, generate_history(2, 150).finish().appended)
    with Runtime(load({"database_url": database, "broker_url": "memory://"}, environment={})[0]) as runtime:
        yield runtime


def scatter_times(database):
    """Move each transaction to the first or last microsecond of a day, mostly in order."""
    random, starts = Random(1), [Period(day, day, UTC) for day in DAYS[1:-1]]
    edges = [edge for period in starts for edge in (period.start, period.end)]
    commands = execute(database, "SELECT meta ->> 'command_id' FROM events GROUP BY 1 ORDER BY min(position)")
    with psycopg.connect(database) as connection:
        connection.execute("SET session_replication_role = replica")
        for number, (command,) in enumerate(commands):
            is_jump = random.random() < (0.3 if " " in command else 1)  # only generated command IDs have spaces
            at = random.choice(edges) if is_jump else edges[number * len(edges) // len(commands)]
            connection.execute("UPDATE events SET recorded_at = %s WHERE meta ->> 'command_id' = %s", [at, command])


def stock_by_full_scan(log, period):
    totals = defaultdict(Counter)
    for recorded in log:
        event, is_earlier = recorded.event, recorded.recorded_at < period.start
        if recorded.recorded_at > period.end:
            continue
        for kind, change in stock.movements(event).items():
            totals[recorded.stream]["closing"] += change
            totals[recorded.stream]["opening" if is_earlier else kind] += (
                -change if kind == "shipped" and not is_earlier else change
            )
        if isinstance(event, stock.StockTransferred):
            destination = stock_stream(event.destination, warehouse_and_sku(recorded.stream)[1])
            totals[destination]["in_transit"] += event.quantity
        elif isinstance(event, stock.StockReceived):
            totals[recorded.stream]["in_transit"] -= event.transferred
    return [StockMovementRow(*warehouse_and_sku(stream), **totals[stream]) for stream in sorted(totals)]


def save_snapshots(store, log):
    ledgers = defaultdict(stock.Ledger)
    for recorded in log:
        ledgers[recorded.stream].apply(recorded.event)
    store.stock.save_snapshots({stream: (ledger.stock(), ledger.version) for stream, ledger in ledgers.items()})


def test_reports_equal_a_full_scan_without_a_projector(runtime, shop, database, monkeypatch):
    monkeypatch.setattr("orderwright.application.back_office.reports.stock.EVENTS_PER_READ", 7)
    for sku in ("cup", "jug", "pot"):
        for command in (
            c.ReceiveStock("north", sku, 9, delivery="po"),
            c.TransferStock("north", sku, 5, destination="south", delivery="t1"),
            *([c.ReceiveStock("south", sku, 3, delivery="t1")] if sku != "pot" else []),
            *([c.CancelIncomingStock("south", sku, delivery="t1", lost=sku == "cup")] if sku != "jug" else []),
            c.ExpectStock("north", f"new-{sku}", 1, delivery="po", date=datetime.now(UTC).date()),
        ):
            shop.handler.execute(command, actor="staff")
    scatter_times(database)
    store = runtime.queries.event_log
    log = store.read_all(after=0, category="stock", limit=10_000)
    for snapshot_events in (0, len(log) - 8):
        save_snapshots(store, log[:snapshot_events])
        for period in PERIODS:
            assert list(REPORTS["stock"].rows(store, period)) == stock_by_full_scan(log, period)
    for name in ("payments", "shipments"):
        everything = list(REPORTS[name].rows(store, Period(DAYS[0], DAYS[-1], UTC)))
        assert everything != sorted(everything, key=lambda row: row.date)
        for day in DAYS:
            assert list(REPORTS[name].rows(store, Period(day, day, UTC))) == [r for r in everything if r.date == day]


def test_the_stock_report_ignores_a_transfer_that_commits_while_it_runs(shop, monkeypatch):
    shop.receive("cup", 9)
    earlier, open_feed = (
        Period(date(2000, 1, 1), datetime.now(UTC).date() + timedelta(days=1), UTC),
        shop.store.open_feed,
    )

    def transfer_and_open_feed():
        shop.handler.execute(c.TransferStock("north", "cup", 5, destination="south", delivery="t1"), actor="staff")
        return open_feed()

    monkeypatch.setattr(shop.store, "open_feed", transfer_and_open_feed)
    assert list(REPORTS["stock"].rows(shop.store, earlier)) == [StockMovementRow("north", "cup", received=9, closing=9)]


def test_date_filters_equal_a_full_scan(runtime, database):
    catch_up(database)
    execute(
        database,
        "UPDATE order_summary_v1 SET placed_at = %s + placed_position * 7 %% 13 * interval '12 h'",
        PERIODS[0].start,
    )
    find = runtime.queries.orders.find
    edges = [None, PERIODS[0].start + timedelta(hours=36), PERIODS[0].start + timedelta(days=4)]
    prefix = next(find(OrderFilter())).summary.order_id[0]
    for others, first, end in product([{}, {"stage": "closed"}, {"sku": "mug"}, {"prefix": prefix}], edges, edges):
        everything = [order.summary for order in find(OrderFilter(**others), limit=1000)]
        before = everything[1].placed_position
        found = find(OrderFilter(**others, placed_from=first, placed_before=end), limit=1000, before=before)
        assert [order.summary for order in found] == [
            row for row in everything[2:] if (not first or first <= row.placed_at) and (not end or row.placed_at < end)
        ]


def test_a_period_reads_no_older_rows(runtime, database, monkeypatch):
    catch_up(database)
    execute(database, "UPDATE order_summary_v1 SET placed_at = now()")
    today, store = datetime.now(UTC).date(), runtime.queries.event_log
    period = Period(today - timedelta(days=1), today + timedelta(days=1), UTC)
    dates = {"placed_from": period.start, "placed_before": period.end}
    [(prefix, stage)] = execute(database, "SELECT left(order_id, 1), stage FROM order_summary_v1 LIMIT 1")
    for statement in OLDER_ROWS:
        execute(database, statement)
    store.stock.save_snapshots({"stock-old+cup": (stock.Stock(), 19_990)})
    queries = {name: report.rows(store, period) for name, report in REPORTS.items()}
    queries["events"] = read_pages(store.open_feed(), EventFilter(since=period.start))
    queries["audit"] = runtime.queries.audit_log.export(period.start, period.end)
    for others in ({}, {"stage": stage}, {"sku": "mug"}, {"prefix": prefix}):
        queries[f"orders {others}"] = runtime.queries.orders.find(OrderFilter(**dates, **others), limit=1000)
    queries["search"] = map(runtime.queries.orders.search, ["2001", "1Z 999 AA1 01"])
    queries["day"] = (runtime.queries.shop_day() for _ in range(1))
    rows_read, run = Counter(), psycopg.Connection.execute

    def count(node):
        rows = (node["Actual Rows"] + node.get("Rows Removed by Filter", 0)) * node["Actual Loops"]
        return max([rows, *map(count, node.get("Plans", ()))])

    def explain_and_run(connection, query, arguments=None, **options):
        text = query if isinstance(query, bytes | str) else query.as_bytes()
        if arguments and isinstance(text, bytes):
            [([plan],)] = run(connection, b"EXPLAIN (ANALYZE, FORMAT JSON) " + text, arguments)
            rows_read[name] += count(plan["Plan"])
        return run(connection, query, arguments, **options)

    monkeypatch.setattr(psycopg.Connection, "execute", explain_and_run)
    for name, rows in queries.items():
        list(rows)
        assert name in rows_read
        assert rows_read[name] < 10_000, rows_read
