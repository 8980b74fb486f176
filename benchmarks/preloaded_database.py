"""Build a database with a large event history by copying completed orders. One SKU gets a tenth of all events."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import timedelta

import psycopg

from benchmarks.flow import SKUS, Case, _stock_up, fresh_database, process_orders
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.infrastructure.postgres.projections import PostgresProjector
from tests.kit.keys import MASTER_KEY_ENV

TEMPLATE_ORDERS = 200  # orders that are processed normally and then copied
NEXT_ORDER_NUMBER = 2 * TEMPLATE_ORDERS  # the first unused order number
HOT_STOCK_STREAM = "stock-MAIN+SKU0"
COPY_ORDERS = """
    INSERT INTO events (stream, version, type, schema, data, meta)
    SELECT regexp_replace(e.stream, '-', '-' || c || '.'), e.version, e.type, e.schema, e.data, e.meta
    FROM generate_series(%(first)s::integer, %(copies)s) AS c CROSS JOIN events e
    WHERE e.position <= %(last)s AND e.stream NOT LIKE 'stock-%%'
    ORDER BY c, e.position"""
COPY_COMMANDS = "INSERT INTO commands (id) SELECT c || '.' || id FROM generate_series(1, %(copies)s) AS c, commands"
COPY_STOCK_EVENTS = """
    INSERT INTO events (stream, version, type, schema, data, meta)
    SELECT e.stream, top.version + 2 * n + (e.type = 'StockShipped')::integer - 1, e.type, e.schema,
        e.data || jsonb_build_object('fulfillment_id', 'old-' || n || '+1'), e.meta
    FROM generate_series(1, %(pairs)s) AS n,
        (SELECT DISTINCT ON (type) * FROM events WHERE stream = %(stream)s
             AND type IN ('StockAllocated', 'StockShipped')
         ORDER BY type, position) AS e,
        (SELECT max(version) AS version FROM events WHERE stream = %(stream)s) AS top
    ORDER BY n, e.type"""

# Copy `c` of the first orders is `c` minutes newer than they are. The copies keep the order IDs in the event data.
# `OFFSET c - c` forces a nested loop, which inserts the copies one after another without a sort.
_BACKDATE = (
    "SET session_replication_role = replica",  # disables the trigger that keeps events immutable
    "UPDATE events SET recorded_at = recorded_at - %(age)s",
    "UPDATE order_summary_v1 SET placed_at = placed_at - %(age)s",
    "CREATE TEMPORARY TABLE originals AS SELECT * FROM events WHERE type <> 'StockReceived' ORDER BY position",
    """
    INSERT INTO events (stream, version, type, schema, data, meta, recorded_at)
    SELECT CASE WHEN e.stream LIKE 'stock-%%' THEN e.stream ELSE replace(e.stream, '-B', '-' || 1000000 + c || 'B') END,
        e.version + CASE WHEN e.stream LIKE 'stock-%%' THEN 2 * c ELSE 0 END,
        e.type, e.schema, e.data, e.meta, e.recorded_at + c * interval '1 min'
    FROM generate_series(1, %(copies)s) AS c CROSS JOIN LATERAL (SELECT * FROM originals OFFSET c - c) AS e""",
    """
    INSERT INTO order_summary_v1
    SELECT copy.* FROM generate_series(1, %(copies)s) AS c, order_summary_v1 s,
        jsonb_populate_record(s, jsonb_build_object(
            'order_id', 1000000 + c || s.order_id, 'placed_at', s.placed_at + c * interval '1 min',
            'placed_position', s.placed_position + c * (SELECT count(*) FROM originals))) AS copy""",
    """
    INSERT INTO order_articles_v1
    SELECT a.sku, a.placed_position + c * (SELECT count(*) FROM originals)
    FROM generate_series(1, %(copies)s) AS c, order_articles_v1 a""",
    """
    INSERT INTO decisions_v1 (position, at, who, stream, type)
    SELECT placed_position, placed_at, 'bench', 'order-' || order_id, 'HoldPlaced' FROM order_summary_v1
    WHERE order_id LIKE '%%0'""",
    "INSERT INTO web_openings (at, who, what) SELECT at, who, stream FROM decisions_v1",
    "UPDATE checkpoints SET position = (SELECT max(position) FROM events)",
    "ANALYZE",
)


@contextmanager
def preloaded_database(events: int) -> Iterator[str]:
    """Yield the DSN of a database with about this many events, available stock and current stock snapshots."""
    with fresh_database() as dsn:
        with Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]) as runtime:
            _stock_up(runtime.storage.store())
        process_orders(dsn, Case(name="", orders=TEMPLATE_ORDERS))
        with psycopg.connect(dsn, autocommit=True) as connection:
            _copy_history(connection, events)
        process_orders(dsn, Case(name="", orders=TEMPLATE_ORDERS), first=TEMPLATE_ORDERS)
        yield dsn


def add_past_and_today(dsn: str, *, older: int, today: int) -> None:
    """Fill an empty database with about `older` closed orders of earlier days and `today` new ones, all projected.

    A tenth of the older orders have two entries in the audit log.
    """
    with Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]) as runtime:
        _stock_up(runtime.storage.store())
    _process_and_project(dsn, SKUS, first=0)
    copies = older // SKUS
    with psycopg.connect(dsn, autocommit=True, cursor_factory=psycopg.ClientCursor) as connection:
        for statement in _BACKDATE:
            connection.execute(statement, {"copies": copies, "age": timedelta(days=3, minutes=copies)})
    _process_and_project(dsn, today, first=SKUS)


def _process_and_project(dsn: str, orders: int, first: int) -> None:
    process_orders(dsn, Case(name="", orders=orders), first)
    with closing(PostgresProjector(dsn)) as projector:
        while projector.advance().more:
            pass


def _copy_history(connection: psycopg.Connection[tuple[object, ...]], events: int) -> None:
    order_events = connection.execute("SELECT count(*) FROM events WHERE stream NOT LIKE 'stock-%'").fetchone()
    last = connection.execute("SELECT max(position) FROM events").fetchone()
    assert order_events is not None
    assert last is not None
    copies = max(0, events * 9 // 10 // int(str(order_events[0])))
    connection.execute(COPY_COMMANDS, {"copies": copies})
    connection.execute(COPY_ORDERS, {"first": 1, "copies": copies, "last": last[0]})
    connection.execute(COPY_STOCK_EVENTS, {"pairs": events // 20, "stream": HOT_STOCK_STREAM})
    connection.execute("VACUUM ANALYZE events, commands")
    connection.execute("CHECKPOINT")
