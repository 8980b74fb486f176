"""The migration that drops the `order_timeline` table, because timelines come directly from the events."""

import psycopg

from orderwright.infrastructure.postgres.projections import verify
from tests.kit.event_histories import generate_history, store_events
from tests.kit.paths import ROOT
from tests.kit.postgres.projections import NAMES, catch_up, execute

MIGRATION = next((ROOT / "migrations").glob("*_timelines_from_events.sql"))
FORMER_TABLE = """
CREATE TABLE order_timeline_v1 (
    order_id text, position bigint, at timestamptz, stream text, version integer, type text, summary text);
INSERT INTO checkpoints (name, position, partitions)
    VALUES ('order_timeline', NULL, 2), ('order_timeline/0', 7, 2), ('order_timeline/1', 7, 2)"""


def test_migration_drops_the_timeline_table_and_its_checkpoints(database: str) -> None:
    execute(database, FORMER_TABLE)
    store_events(database, generate_history(83, 60).appended)
    catch_up(database)
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute(MIGRATION.read_bytes())
    assert execute(database, "SELECT to_regclass('order_timeline_v1')") == [(None,)]
    assert {name for (name,) in execute(database, "SELECT name FROM checkpoints")} == set(NAMES)
    assert verify(database) == []
