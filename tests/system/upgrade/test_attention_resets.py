"""A migration resets the needs-attention items that it outdates, also with partitions."""

import psycopg
import pytest

from tests.kit.paths import ROOT

MIGRATIONS = ROOT / "migrations"
ITEM = """
INSERT INTO attention_items_v1 (order_id, key, kind, tag, problem, action, command, since, placed_position)
VALUES ('o1', 'item-1', %s, %s, '', '', '', now(), 1)"""


@pytest.mark.parametrize("partitions", [1, 2])
@pytest.mark.parametrize(
    ("migration", "item", "position"),
    [
        ("0057_label_services", ("hold", "hold INCORRECT_ADDRESS"), 0),
        ("0057_label_services", ("hold", "hold OTHER"), 7),
        ("0072_attention_texts", ("stock_check", "check the stock"), 0),
        ("0072_attention_texts", ("return", "return 12 requested"), 0),
        ("0072_attention_texts", ("return", "return 12 not settled"), 7),
        ("0080_packer_questions", ("parcel_check", "check parcel 1"), 0),
        ("0080_packer_questions", ("dispute", "disputed"), 0),
    ],
)
def test_only_an_outdated_item_resets_the_checkpoints(database, partitions, migration, item, position):
    with psycopg.connect(database) as connection:
        connection.execute("SELECT want_partitions('attention', %s)", [partitions])
        connection.execute("UPDATE checkpoints SET position = 7 WHERE model = 'attention' AND position IS NOT NULL")
        connection.execute(ITEM, item)

        connection.execute((MIGRATIONS / f"{migration}.sql").read_bytes())

        rows = connection.execute("SELECT position FROM checkpoints WHERE model = 'attention' AND position IS NOT NULL")
        assert rows.fetchall() == [(position,)] * partitions


@pytest.mark.parametrize("partitions", [1, 2])
def test_the_advice_to_cancel_a_portal_label_reaches_stored_items(database, partitions):
    of_list = "WHERE model = 'attention' AND position IS NOT NULL"
    with psycopg.connect(database) as connection:
        connection.execute("SELECT want_partitions('attention', %s)", [partitions])
        connection.execute(f"UPDATE checkpoints SET position = 7 {of_list}")

        connection.execute((MIGRATIONS / "0113_unpacking_advice.sql").read_bytes())

        assert connection.execute(f"SELECT position FROM checkpoints {of_list}").fetchall() == [(0,)] * partitions


@pytest.mark.parametrize("partitions", [1, 2])
def test_a_stopped_list_starts_again_from_the_first_event(database, partitions):
    of_list = "WHERE model = 'attention' AND position IS NOT NULL"
    with psycopg.connect(database) as connection:
        connection.execute("SELECT want_partitions('attention', %s)", [partitions])
        connection.execute(f"UPDATE checkpoints SET position = 7, state = 'stopped', stopped_at = 8 {of_list}")

        connection.execute((MIGRATIONS / "0104_attention_rules.sql").read_bytes())

        rows = connection.execute(f"SELECT position, state, stopped_at FROM checkpoints {of_list}")
        assert rows.fetchall() == [(0, "running", None)] * partitions
