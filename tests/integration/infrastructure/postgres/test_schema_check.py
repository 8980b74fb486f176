"""Tests that missing and invalid database objects are found, and that the suggested statements repair them."""

import psycopg

from orderwright.infrastructure.postgres import schema_check
from tools.reference import database_objects

DAMAGE = """
    DROP INDEX events_by_shop_order_number, dead_letters_run;
    UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'step_runs_wake'::regclass;
    ALTER TABLE events DROP CONSTRAINT events_stream_version;
    DROP TRIGGER tell_of_settings ON settings_changes;
    DROP SCHEMA orderwright_previous"""


def test_the_list_of_expected_objects_is_current(module_database: str) -> None:
    committed = database_objects.PATH.read_text(encoding="utf-8")
    assert committed.splitlines() == database_objects.render(module_database).splitlines(), "run `make reference`"


def test_defects_are_found_and_their_statements_repair_them(database: str) -> None:
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute(DAMAGE)
        found = schema_check.defects(database)
        assert [defect.description for defect in found] == [
            "missing schema orderwright_previous",
            "missing constraint events_stream_version on events",
            "missing index dead_letters_run on dead_letters",
            "missing index events_by_shop_order_number on events",
            "invalid index step_runs_wake on step_runs",
            "missing trigger tell_of_settings on settings_changes",
        ]
        for defect in found:
            connection.execute(defect.repair.encode())
        assert database_objects.render(database) == database_objects.PATH.read_text(encoding="utf-8")
        connection.execute("ALTER INDEX step_runs_wake RENAME TO another_name; CREATE TABLE invoices (id int UNIQUE)")
    assert schema_check.defects(database) == []
