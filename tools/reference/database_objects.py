"""Generate `migrations/objects.jsonl`, the list of objects that `migrate check` expects in a database."""

import json
from pathlib import Path
from tempfile import TemporaryDirectory

import psycopg

from orderwright.infrastructure.postgres.schema_check import OBJECTS_FILE, read_objects
from tests.kit.servers.postgres import postgres_server_in

PATH = Path(__file__).parents[2] / "migrations" / OBJECTS_FILE


def render(dsn: str) -> str:
    """Return one line for each object in a newly migrated database."""
    with psycopg.connect(dsn) as connection:
        objects = read_objects(connection)
    return "".join(json.dumps([item.kind, item.table, item.name, item.definition]) + "\n" for item in objects)


def write() -> None:
    """Migrate a temporary database and list its objects."""
    with (
        TemporaryDirectory(prefix="reference-") as directory,
        postgres_server_in(Path(directory)) as server,
        server.migrated_database() as dsn,
    ):
        PATH.write_text(render(dsn), encoding="utf-8")
