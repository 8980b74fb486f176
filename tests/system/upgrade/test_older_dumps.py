"""Restore dumps of the stored formats 1 to 7, which need the correction in "Older dumps" of the release steps."""

from pathlib import Path

import pytest
from psycopg.conninfo import make_conninfo

from orderwright.infrastructure.postgres import migrate
from tests.kit.docs.page import Page
from tests.kit.postgres.backups import contents, count_events, execute, run, run_script
from tests.kit.program import Program, order_line
from tests.kit.servers.postgres import PostgresServer
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that
from tests.system.upgrade.releases import PREVIOUS_RELEASE, STORED_FORMATS, checkout_release

pytestmark = pytest.mark.process

GUIDE = Page("docs/operations/backup.md")
RUNBOOK = Page("docs/operations/runbook.md")
FORMATS_WITH_CORRECTION = range(1, 8)
CONVERT, RESTORE = GUIDE.shell_blocks_under("Older dumps")
DEAD_LETTERS = "SELECT id, order_id, step, state, reason, cause_hash FROM dead_letters"


def in_schema(dsn: str, schema: str) -> str:
    return make_conninfo(dsn, options=f"-csearch_path={schema}")


def fill(old: Program, dsn: str, simulator: Simulator) -> None:
    """Leave A-0 delivered, A-1 backordered, and A-2 with a dead letter."""
    run(old, "migrate up")
    run(old, "stock receive MAIN TEA 10 --delivery D-1")
    backordered = order_line(1, lines=[{"sku": "CUP", "quantity": 1, "amount": 500}])
    assert old.call("submit", "-", stdin=order_line(0) + b"\n" + backordered).code == 0
    with old.running("worker") as worker:
        await_that(lambda: count_events(dsn, "OrderClosed") and count_events(dsn, "StockBackordered"), within_s=60)
        simulator.behave(faults_of={"capture": {"other_amount": 1.0}})
        assert old.call("submit", "-", stdin=order_line(2)).code == 0
        await_that(lambda: execute(dsn, DEAD_LETTERS), within_s=60)
        assert worker.stop().code == 0
    simulator.reset()


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize(
    ("stored_format", "dump_format", "schema"),
    [
        (number, "plain" if number % 2 else "custom", "public" if number % 4 < 2 else "shop")
        for number in FORMATS_WITH_CORRECTION
    ],
)
def test_a_dump_of_each_older_format_is_restored_whole(
    postgres_server: PostgresServer,
    simulator: Simulator,
    tmp_path: Path,
    stored_format: int,
    dump_format: str,
    schema: str,
) -> None:
    with postgres_server.empty_database() as first, postgres_server.empty_database() as second:
        source, target = in_schema(first, schema), in_schema(second, schema)
        execute(source, f"CREATE SCHEMA IF NOT EXISTS {schema}")
        gateway = {"ORDERWRIGHT_GATEWAY_URL": simulator.url}
        old = checkout_release(STORED_FORMATS[stored_format], tmp_path / "old", {"DATABASE_URL": source, **gateway})
        fill(old, source, simulator)
        dump = 'pg_dump "$SOURCE" >orderwright.sql\n'
        if dump_format == "custom":
            dump = f'pg_dump -Fc "$SOURCE" >orderwright.dump\n{CONVERT}'
        run_script(dump + RESTORE, tmp_path, SOURCE=source, DATABASE_URL=target, SCHEMA=schema)
        assert contents(target) == contents(source)

        new = Program(tmp_path, {"DATABASE_URL": target, **gateway})
        run(new, "migrate up")
        assert execute(target, DEAD_LETTERS) == execute(source, DEAD_LETTERS)
        assert [letter["order_id"] for letter in run(new, "dlq list --json").json()] == ["A-2"]
        assert run(new, "orders show A-0 --json").json()["outcome"] == "delivered"
        run(new, "resume --nothing-lost")
        run(new, "stock receive MAIN CUP 1 --delivery D-2")
        with new.running("worker"), new.running("relay"):
            await_that(lambda: count_events(target, "OrderClosed") == 2, within_s=60)
        run(new, "replay")
        assert len(run(new, "orders list --json").json()) == 3
        assert len(simulator.rows("SELECT key FROM captures")) == 3


@pytest.mark.night
def test_a_table_that_an_uncorrected_restore_lost_is_reported_and_can_be_copied_back(
    postgres_server: PostgresServer, empty_database: str, tmp_path: Path
) -> None:
    old = checkout_release(STORED_FORMATS[7], tmp_path / "old", {})
    with postgres_server.empty_database() as spare:
        migrate.up(spare, folder=old.source / "migrations")
        execute(spare, "INSERT INTO dead_letters (kind, reason) VALUES ('message', 'Poison: order A-1 is invalid')")
        urls = {"SPARE_URL": spare, "DATABASE_URL": empty_database}
        run_script('pg_dump "$SPARE_URL" | psql --quiet "$DATABASE_URL"', tmp_path, **urls)
        program = Program(tmp_path, {"DATABASE_URL": empty_database})
        result = program.call("migrate", "up")
        assert result.code == 3
        assert "dead_letters" in result.err
        assert "restore the backup again" in result.err

        migrate.up(spare)
        run_script(RUNBOOK.shell_blocks_under("Repair an incomplete schema")[0], tmp_path, **urls)
        assert len(run(program, "dlq list --json").json()) == 1


def test_a_dump_of_the_previous_release_waits_although_doctor_ran_before_the_migration(
    postgres_server: PostgresServer, empty_database: str, simulator: Simulator, tmp_path: Path
) -> None:
    old = checkout_release(PREVIOUS_RELEASE, tmp_path / "old", {})
    with postgres_server.empty_database() as source:
        migrate.up(source, folder=old.source / "migrations")
        run_script(
            'pg_dump "$SOURCE" | psql --quiet "$DATABASE_URL"', tmp_path, SOURCE=source, DATABASE_URL=empty_database
        )
    new = Program(tmp_path, {"DATABASE_URL": empty_database, "ORDERWRIGHT_GATEWAY_URL": simulator.url})
    states = {finding["check"]: finding["state"] for finding in new.call("doctor", "--json").json()}
    assert (states["startup"], states["migrations"]) == ("ok", "fail")
    run(new, "migrate up")
    assert execute(empty_database, "SELECT awaited_confirmation() IS NOT NULL") == [(True,)]
