"""A store with a past: real orders, written many times over under other names, and one article that a tenth of all events are about."""

from collections.abc import Iterator
from contextlib import contextmanager

import psycopg

from benchmarks.flow import Case, _stock_up, carry, fresh_database
from orderwright.application.settings.model import load
from orderwright.entrypoints.bootstrap import Runtime

SEEDS = 200  # orders that were really carried, and are then copied
FREE = 2 * SEEDS  # the next number of an order
ARTICLE = "stock-MAIN+SKU0"
COPY_ORDERS = """
    INSERT INTO events (stream, version, type, schema, data, meta)
    SELECT regexp_replace(e.stream, '-', '-' || c || '.'), e.version, e.type, e.schema, e.data, e.meta
    FROM generate_series(1, %(copies)s) AS c CROSS JOIN events e
    WHERE e.position <= %(last)s AND e.stream NOT LIKE 'stock-%%'
    ORDER BY c, e.position"""
COPY_COMMANDS = "INSERT INTO commands (id) SELECT c || '.' || id FROM generate_series(1, %(copies)s) AS c, commands"
COPY_ARTICLE = """
    INSERT INTO events (stream, version, type, schema, data, meta)
    SELECT e.stream, top.version + 2 * n + (e.type = 'StockShipped')::integer - 1, e.type, e.schema,
        e.data || jsonb_build_object('fulfillment_id', 'old-' || n || '+1'), e.meta
    FROM generate_series(1, %(pairs)s) AS n,
        (SELECT DISTINCT ON (type) * FROM events WHERE stream = %(article)s AND type IN ('StockAllocated', 'StockShipped')
         ORDER BY type, position) AS e,
        (SELECT max(version) AS version FROM events WHERE stream = %(article)s) AS top
    ORDER BY n, e.type"""


@contextmanager
def old_store(events: int) -> Iterator[str]:
    """About so many events; the goods are there, and of each stock the snapshot that the workers would have left."""
    with fresh_database() as dsn:
        with Runtime(load({"database_url": dsn}, environment={})[0]) as runtime:
            _stock_up(runtime.storage.store())
        carry(dsn, Case(name="", orders=SEEDS))
        with psycopg.connect(dsn, autocommit=True) as connection:
            _age(connection, events)
        carry(dsn, Case(name="", orders=SEEDS), first=SEEDS)
        yield dsn


def _age(connection: psycopg.Connection[tuple[object, ...]], events: int) -> None:
    an_order = connection.execute("SELECT count(*) FROM events WHERE stream NOT LIKE 'stock-%'").fetchone()
    last = connection.execute("SELECT max(position) FROM events").fetchone()
    assert an_order is not None
    assert last is not None
    copies = max(0, events * 9 // 10 // int(str(an_order[0])))
    connection.execute(COPY_COMMANDS, {"copies": copies})
    connection.execute(COPY_ORDERS, {"copies": copies, "last": last[0]})
    connection.execute(COPY_ARTICLE, {"pairs": events // 20, "article": ARTICLE})
    connection.execute("VACUUM ANALYZE events, commands")
    connection.execute("CHECKPOINT")
