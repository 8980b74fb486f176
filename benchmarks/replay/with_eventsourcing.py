"""Build the table of `PerOrder` with the `eventsourcing` library. This module runs in the peers' environment.

`copy_log` copies every event into the library's own store, with the same payload and in the same order. `runner` uses
the library's `ProjectionRunner`, which commits each event together with its position. `bulk_loop` reads and decodes
pages with the library, keeps all rows in memory and writes them with one `COPY`, so it cannot resume.
"""

from datetime import datetime
from typing import Any

import psycopg
from eventsourcing.application import Application
from eventsourcing.persistence import Tracking
from eventsourcing.postgres import PostgresTrackingRecorder
from eventsourcing.projection import Projection, ProjectionRunner
from eventsourcing.utils import get_topic
from psycopg.conninfo import conninfo_to_dict

from benchmarks.replay.case_runner import run_case

PAGE_SIZE = 2_000
TIMEOUT_S = 3_600
COLUMNS = """order_id text, country text, total bigint, captured bigint, parcels integer, status text,
    placed_at timestamptz, closed_at timestamptz"""
COPY_LOG = """
INSERT INTO shop_events (originator_id, originator_version, topic, state)
SELECT stream, version, %s || type, convert_to((data || jsonb_build_object(
    'timestamp', jsonb_build_object('_type_', 'datetime_iso', '_data_', recorded_at)))::text, 'UTF8')
FROM events ORDER BY position"""
LAST_HANDLED = "SELECT max(notification_id) FROM shop_events WHERE topic = ANY(%s)"


class Shop(Application[str]):
    pass


class Event:
    """The library's mapper sets an attribute for each field of the payload."""

    originator_id: str
    timestamp: datetime


class OrderPlaced(Event):
    country: str
    total: dict[str, Any]


class HandedOver(Event):
    pass


class Captured(Event):
    amount: dict[str, Any]


class OrderClosed(Event):
    outcome: str


TOPICS = tuple(map(get_topic, (OrderPlaced, HandedOver, Captured, OrderClosed)))


class OrderView(PostgresTrackingRecorder):
    def write(self, statement: str, values: list[object], tracking: Tracking) -> None:
        with self.datastore.transaction(commit=True) as cursor:
            self._insert_tracking(cursor, tracking)
            cursor.execute(statement, values, prepare=True)


class OrderProjection(Projection[OrderView]):
    name = "runner"
    topics = TOPICS

    def process_event(self, event: Event, tracking: Tracking) -> None:
        order_id = _order_id(event)
        match event:
            case OrderPlaced():
                statement = "INSERT INTO runner VALUES (%s, %s, %s, 0, 0, 'open', %s)"
                values = [order_id, event.country, event.total["amount"], event.timestamp]
            case HandedOver():
                statement = "UPDATE runner SET parcels = parcels + 1 WHERE order_id = %s"
                values = [order_id]
            case Captured():
                statement = "UPDATE runner SET captured = captured + %s WHERE order_id = %s"
                values = [event.amount["amount"], order_id]
            case OrderClosed():
                statement = "UPDATE runner SET status = %s, closed_at = %s WHERE order_id = %s"
                values = [event.outcome, event.timestamp, order_id]
        self.view.write(statement, values, tracking)


def copy_log(dsn: str) -> None:
    Shop(_environment(dsn)).close()  # creates the library's table
    with psycopg.connect(dsn, autocommit=True) as connection:
        connection.execute(COPY_LOG, [f"{__name__}:"])
        connection.execute("VACUUM ANALYZE shop_events")
        connection.execute("CHECKPOINT")


def runner(dsn: str) -> None:
    with psycopg.connect(dsn) as connection:
        connection.execute("DROP TABLE IF EXISTS runner, runner_tracking")
        connection.execute(f"CREATE TABLE runner ({COLUMNS}, PRIMARY KEY (order_id))")
        ((last,),) = connection.execute(LAST_HANDLED, [list(TOPICS)])
    with ProjectionRunner(
        application_class=Shop, projection_class=OrderProjection, view_class=OrderView, env=_environment(dsn)
    ) as running:
        running.wait(last, timeout=TIMEOUT_S)
    running.view.datastore.close()


def bulk_loop(dsn: str) -> None:
    shop = Shop(_environment(dsn))
    rows: dict[str, dict[str, Any]] = {}
    start = 1
    while page := shop.recorder.select_notifications(start, PAGE_SIZE, topics=TOPICS):
        for notification in page:
            _apply(shop.mapper.to_domain_event(notification), rows)
        start = page[-1].id + 1
    shop.close()
    with psycopg.connect(dsn) as connection:
        connection.execute("DROP TABLE IF EXISTS bulk_loop")
        connection.execute(f"CREATE TABLE bulk_loop ({COLUMNS})")
        with connection.cursor().copy("COPY bulk_loop FROM STDIN") as copy:
            for order_id, row in rows.items():
                copy.write_row((order_id, *row.values()))
        connection.execute("ALTER TABLE bulk_loop ADD PRIMARY KEY (order_id)")


def _apply(event: Event, rows: dict[str, dict[str, Any]]) -> None:
    order_id = _order_id(event)
    match event:
        case OrderPlaced():
            rows[order_id] = {
                "country": event.country,
                "total": event.total["amount"],
                "captured": 0,
                "parcels": 0,
                "status": "open",
                "placed_at": event.timestamp,
                "closed_at": None,
            }
        case HandedOver():
            rows[order_id]["parcels"] += 1
        case Captured():
            rows[order_id]["captured"] += event.amount["amount"]
        case OrderClosed():
            rows[order_id].update(status=event.outcome, closed_at=event.timestamp)


def _order_id(event: Event) -> str:
    """Return the order ID in a stream name such as `fulfillment-R7+1`."""
    return event.originator_id.partition("-")[2].partition("+")[0]


def _environment(dsn: str) -> dict[str, str]:
    connection = {"password": "", **conninfo_to_dict(dsn)}
    return {
        "PERSISTENCE_MODULE": "eventsourcing.postgres",
        "ORIGINATOR_ID_TYPE": "text",
        "POSTGRES_POOL_SIZE": "1",
        **{f"POSTGRES_{name.upper()}": str(value) for name, value in connection.items()},
    }


if __name__ == "__main__":
    run_case({"copy_log": copy_log, "runner": runner, "bulk_loop": bulk_loop})
