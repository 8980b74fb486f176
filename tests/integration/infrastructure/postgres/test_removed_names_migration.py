"""The migration to 0.13.0 leaves no stored row with a name that the code has dropped."""

import json
import shutil

from orderwright.infrastructure.postgres import migrate
from tests.kit.paths import ROOT
from tests.kit.postgres.backups import execute

ADD_ITEM = """
INSERT INTO attention_items_v1 (order_id, key, kind, tag, problem, action, command, since, placed_position, actions)
VALUES ('o1', '{}', 'undelivered', '', '', '', '', now(), 1, '{}')"""
ACTIONS = {
    "current": {"name": "refund_parcel", "when": "parcel_is_lost"},
    "old action": {"name": "refund_units"},
    "old condition": {"name": "close_parcel", "when": "not_captured_and_goods_back"},
}


def test_alerts_follow_their_checks_and_items_lose_only_unknown_actions(empty_database, tmp_path):
    for path in (ROOT / "migrations").glob("*.sql"):
        if path.name < "0133":
            shutil.copy(path, tmp_path)
    migrate.up(empty_database, folder=tmp_path)
    notes = {"known": {"sent, not paid": 1, "hints": 2, "breaker mail": 3}, "day": "2027-01-01T07:00:00Z"}
    execute(empty_database, f"INSERT INTO watch_notes (notes) VALUES ('{json.dumps(notes)}')")
    for key, action in ACTIONS.items():
        execute(empty_database, ADD_ITEM.format(key, json.dumps([action])))

    migrate.up(empty_database)

    renamed = {"shipped, not paid": 1, "incoming webhooks": 2, "breaker mail": 3}
    assert execute(empty_database, "SELECT notes FROM watch_notes") == [(notes | {"known": renamed},)]
    assert execute(empty_database, "SELECT key FROM attention_items_v1 WHERE actions <> '[]'") == [("current",)]
