"""Migration 0057 makes the projector recompute the address holds, also in a partitioned read model."""

from pathlib import Path

import psycopg
import pytest

MIGRATION = Path(__file__).parents[2] / "migrations" / "0057_label_services.sql"
ITEM = """
INSERT INTO attention_items_v1 (order_id, key, kind, tag, problem, action, command, since, placed_position)
VALUES ('o1', 'hold-1', 'hold', %s, '', '', '', now(), 1)"""


@pytest.mark.parametrize("partitions", [1, 2])
@pytest.mark.parametrize(("tag", "position"), [("hold INCORRECT_ADDRESS", 0), ("hold OTHER", 7)])
def test_only_an_address_hold_resets_the_checkpoints(database, partitions, tag, position):
    with psycopg.connect(database) as connection:
        connection.execute("SELECT want_partitions('attention', %s)", [partitions])
        connection.execute("UPDATE checkpoints SET position = 7 WHERE model = 'attention' AND position IS NOT NULL")
        connection.execute(ITEM, [tag])

        connection.execute(MIGRATION.read_bytes())

        rows = connection.execute("SELECT position FROM checkpoints WHERE model = 'attention' AND position IS NOT NULL")
        assert rows.fetchall() == [(position,)] * partitions
