"""Commands report an incomplete schema with instructions. `Program` fails the test on a traceback."""

import shlex
from pathlib import Path

import pytest

from tests.kit.postgres.backups import execute, run, run_script, shop
from tests.kit.program import Program, order_file

pytestmark = pytest.mark.process


@pytest.fixture
def program(tmp_path: Path, database: str) -> Program:
    return Program(tmp_path, {"DATABASE_URL": database})


def findings(program: Program) -> dict[str, dict[str, str]]:
    result = program.call("doctor", "--json")
    assert result.code == 1
    return {finding["check"]: finding for finding in result.json()}


def test_a_missing_table_is_reported_by_every_command_that_needs_it(program: Program, database: str) -> None:
    execute(database, "DROP TABLE dead_letters")
    for command in ("up", "check"):
        result = program.call("migrate", command)
        assert result.code == 3
        assert "incomplete: missing table dead_letters.\n" in result.err
        assert "docs/operations/postgres-backup.md#restore-a-dump" in result.err
        assert "up to date" not in result.err
    *_, last = findings(program).values()
    assert (last["check"], last["state"], last["why"]) == ("schema", "fail", "missing table dead_letters")
    for command in ("dlq list", "dlq groups", "dlq show 1", "migrate grants --reader pg_monitor"):
        result = program.call(*command.split())
        assert (result.code, "run `orderwright migrate check`" in result.err) == (3, True), result


def test_a_missing_function_is_recreated_by_the_printed_statement(program: Program, database: str) -> None:
    execute(database, "DROP FUNCTION append_batch")
    order_file(program.folder / "orders.jsonl", 1)
    assert "run `orderwright migrate check`" in program.call("submit", "orders.jsonl").err
    statement = program.call("migrate", "check").err.splitlines()[-1]
    run_script(f'psql "$DATABASE_URL" --command={shlex.quote(statement)}', program.folder, DATABASE_URL=database)
    run(program, "migrate check")
    run(program, "submit orders.jsonl")


def test_doctor_continues_after_a_missing_index(program: Program, database: str) -> None:
    execute(database, "DROP INDEX step_runs_wake")
    found = findings(program)
    assert "CREATE INDEX CONCURRENTLY step_runs_wake ON step_runs" in found["schema repairs"]["fix"]
    assert found["append-only events"]["state"] == "ok"


def test_a_replay_recreates_the_missing_table_of_a_custom_projection(tmp_path: Path, database: str) -> None:
    program = shop(tmp_path, database)
    run(program, "migrate up")
    execute(database, "DROP TABLE daily_revenue")
    assert program.call("migrate", "check").err.endswith("\norderwright replay daily_revenue\n")
    run(program, "replay daily_revenue")
    run(program, "migrate check")


@pytest.mark.parametrize("sections", ["--section=pre-data", "--section=pre-data --section=data"])
def test_migrate_up_rejects_an_interrupted_restore(
    database: str, empty_database: str, tmp_path: Path, sections: str
) -> None:
    run_script(
        f'pg_dump {sections} "$SOURCE" | psql --quiet "$DATABASE_URL"',
        tmp_path,
        SOURCE=database,
        DATABASE_URL=empty_database,
    )
    result = Program(tmp_path, {"DATABASE_URL": empty_database}).call("migrate", "up")
    assert result.code == 3
    assert "restore the backup again into an empty database" in result.err
