"""Build a database with a large event history by copying completed orders. One SKU gets a tenth of all events."""

from collections.abc import Iterator
from contextlib import contextmanager

import psycopg

from benchmarks.flow import Case, _stock_up, fresh_database, process_orders
from orderwright.application.settings.startup_settings import load
from orderwright.entrypoints.bootstrap import Runtime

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


@contextmanager
def preloaded_database(events: int) -> Iterator[str]:
    """Yield the DSN of a database with about this many events, available stock and current stock snapshots."""
    with fresh_database() as dsn:
        with Runtime(load({"database_url": dsn}, environment={})[0]) as runtime:
            _stock_up(runtime.storage.store())
        process_orders(dsn, Case(name="", orders=TEMPLATE_ORDERS))
        with psycopg.connect(dsn, autocommit=True) as connection:
            _copy_history(connection, events)
        process_orders(dsn, Case(name="", orders=TEMPLATE_ORDERS), first=TEMPLATE_ORDERS)
        yield dsn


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
