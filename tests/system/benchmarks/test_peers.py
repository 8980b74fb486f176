"""Test that the benchmark workflow for Celery, DBOS and Temporal does the same work as Orderwright."""

import psycopg
import pytest

from benchmarks import flow
from benchmarks.peers.job import SCHEMA, STEPS, Job, make_order

EVENT_TYPES_BY_STREAM = """
    SELECT stream, array_agg(type ORDER BY version) FROM events
    WHERE position >= (SELECT position FROM events WHERE type = 'OrderPlaced') GROUP BY stream"""


@pytest.mark.process
@pytest.mark.night
def test_the_peer_job_writes_the_same_event_types_as_orderwright_even_if_repeated(empty_database: str) -> None:
    with flow.fresh_database() as dsn, psycopg.connect(dsn, autocommit=True) as connection:
        with flow.Runtime(flow.load({"database_url": dsn}, environment={})[0]) as runtime:
            flow._stock_up(runtime.storage.store())
        flow.process_orders(dsn, flow.Case(name="", orders=1))
        expected = dict(connection.execute(EVENT_TYPES_BY_STREAM).fetchall())

    with psycopg.connect(empty_database, autocommit=True) as connection:
        connection.execute(SCHEMA)
        job, order = Job(latency_ms=0), make_order(0)
        for step in (Job.place, *STEPS, *STEPS):
            connection.execute(*step(job, order))
        assert dict(connection.execute(EVENT_TYPES_BY_STREAM).fetchall()) == expected
    assert sum(map(len, expected.values())) == 17
