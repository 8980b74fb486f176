"""Fill the empty database in `DATABASE_URL` with a history, in the formats of the imported Orderwright.

The history repeats two processed orders, with 3,000 SKUs and 1,000 orders a day. Nine in ten are paid by card, and the
tenth by invoice after its delivery. Each order ships after one day and is delivered one to three days later, so the
events of about 3,000 orders interleave. With `--open`, no order ships.
"""

import argparse
import json
import os

import psycopg

from benchmarks.flow import Case, _stock_up, _wait_until_closed, _worker, fresh_database
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.submission.parse import parse_order
from orderwright.commands import Collection, CollectPayment
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.order_intake import intake
from orderwright.infrastructure.postgres import migrate
from tests.kit.keys import MASTER_KEY_ENV

SKUS = 3_000
ORDER = {
    "ship_to": {
        "name": "Customer",
        "street": "Main Street 1",
        "city": "Berlin",
        "country": "DE",
        "postal_code": "10115",
    },
    "lines": [{"sku": "SKU0", "quantity": 2, "amount": 4_990}],
    "currency": "EUR",
    "shipping": 490,
    "total": 5_480,
}
BY_CARD = {"order_id": "BYCARD", "payment": {"token": "tok_ok"}}
BY_INVOICE = {"order_id": "BYINVOICE", "settled": [{"by": "Invoice", "amount": ORDER["total"], "paid_later": True}]}
TEMPLATE = """
SELECT json_agg(t)::text FROM (
    SELECT position, stream, type, schema, data::text, meta::text, order_id,
        count(*) FILTER (WHERE type IN ('HandOverStarted', 'Delivered'))
            OVER (PARTITION BY order_id ORDER BY position) AS phase
    FROM events, substring(stream || data::text FROM 'BYCARD|BYINVOICE') AS order_id
    WHERE type <> 'StockReceived') AS t"""
RECEIVE_STOCK = """
INSERT INTO events (stream, version, type, schema, data, meta, recorded_at)
SELECT 'stock-MAIN+SKU' || n, 1, 'StockReceived', 1,
    '{"quantity": 1000000, "delivery": "bench", "at": "2026-01-01T00:00:00Z"}',
    jsonb_build_object('command_id', 'receive:' || n), '2026-01-01T00:00:00Z'
FROM generate_series(0, %(skus)s - 1) AS n"""
REPEAT_ORDER = """
INSERT INTO events (stream, version, type, schema, data, meta, recorded_at)
SELECT e.stream, row_number() OVER (PARTITION BY e.stream ORDER BY e.at, n, t.position) + (t.stream ^@ 'stock-')::int,
    t.type, t.schema, replace(replace(t.data, t.order_id, o.id), 'SKU0', o.sku)::jsonb,
    replace(t.meta, t.order_id, o.id)::jsonb, e.at
FROM generate_series(1, %(orders)s::int) AS n,
    json_to_recordset(%(template)s::json)
        AS t(position int, stream text, type text, schema int, data text, meta text, order_id text, phase int),
    LATERAL (SELECT 'R' || n AS id, 'SKU' || n %% %(skus)s AS sku) AS o,
    LATERAL (
        SELECT replace(replace(t.stream, t.order_id, o.id), 'SKU0', o.sku) COLLATE "C" AS stream,
            timestamptz '2026-01-01T00:00:00Z'
                + interval '24 hours' * (n / 1000::float + CASE t.phase WHEN 2 THEN 2 + n %% 3 ELSE t.phase END) AS at
    ) AS e
WHERE (t.order_id = 'BYINVOICE') = (n %% 10 = 0) AND (t.phase = 0 OR NOT %(stay_open)s)
ORDER BY e.at, n, t.position"""


def process_templates() -> str:
    """Return the events of both orders as JSON. `phase` is 1 from the shipment on, and 2 from the delivery on."""
    with fresh_database() as dsn, Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]) as runtime:
        _stock_up(runtime.storage.store())
        intake(runtime).accept([parse_order(json.dumps(ORDER | fields).encode()) for fields in (BY_CARD, BY_INVOICE)])
        with _worker(dsn, "", Case(name="", orders=2)):
            _wait_until_closed(dsn, 2)
        payment = CollectPayment(order_id=BY_INVOICE["order_id"], how=Collection.ELSEWHERE, amount=ORDER["total"])
        runtime.handler().execute(payment, actor="bench")
        with psycopg.connect(dsn) as connection:
            ((template,),) = connection.execute(TEMPLATE)
    return str(template)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("orders", type=int)
    parser.add_argument("--open", action="store_true", dest="stay_open")
    arguments = {**vars(parser.parse_args()), "template": process_templates(), "skus": SKUS}
    dsn = os.environ["DATABASE_URL"]
    migrate.up(dsn)
    with psycopg.connect(dsn, autocommit=True) as connection:
        connection.execute("SET work_mem = '512MB'")
        connection.execute(RECEIVE_STOCK, arguments)
        connection.execute(REPEAT_ORDER, arguments)
        connection.execute("VACUUM ANALYZE events")
        connection.execute("CHECKPOINT")


if __name__ == "__main__":
    main()
