"""The migration to 0.13.0 leaves no stored row with a name that the code has dropped."""

import json
import shutil

from orderwright.infrastructure.postgres import migrate
from tests.kit.paths import ROOT
from tests.kit.postgres.backups import execute


def test_stored_alerts_follow_their_renamed_checks(empty_database, tmp_path):
    for path in (ROOT / "migrations").glob("*.sql"):
        if path.name < "0133":
            shutil.copy(path, tmp_path)
    migrate.up(empty_database, folder=tmp_path)
    notes = {"known": {"sent, not paid": 1, "hints": 2, "breaker mail": 3}, "day": "2027-01-01T07:00:00Z"}
    execute(empty_database, f"INSERT INTO watch_notes (notes) VALUES ('{json.dumps(notes)}')")

    migrate.up(empty_database)

    renamed = {"shipped, not paid": 1, "incoming webhooks": 2, "breaker mail": 3}
    assert execute(empty_database, "SELECT notes FROM watch_notes") == [(notes | {"known": renamed},)]
