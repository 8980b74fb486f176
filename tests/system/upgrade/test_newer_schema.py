"""Apply an invented migration of a later release, which either keeps this release working or ends it."""

import json
import secrets
import shutil
from contextlib import ExitStack

import pytest
from psycopg.conninfo import make_conninfo

import orderwright
from orderwright.domain.errors import CommandRefused, Misconfigured
from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.migration_files import newest_migration
from orderwright.infrastructure.postgres.projections import PostgresRebuild
from orderwright.infrastructure.postgres.schema_check import expected_tables
from tests.kit.docs.page import Page
from tests.kit.paths import ROOT
from tests.kit.postgres.backups import execute
from tests.kit.program import Program, order_line
from tests.system.upgrade.releases import await_event

pytestmark = pytest.mark.process

LATER = f"{newest_migration() + 1:04}_later"
ADD_INDEX = "CREATE INDEX later_index ON order_summary_v1 (currency, total);"
ADD_COLUMNS = "".join(f"ALTER TABLE {table} ADD COLUMN later_column text;" for table in expected_tables())
ADD_TABLE = "CREATE TABLE later_table (id serial PRIMARY KEY); INSERT INTO later_table DEFAULT VALUES;"
END = "SELECT end_older_processes();"
[END_BEFORE] = [block for block in Page(".github/extending.md").blocks("sql") if "of_this_release" in block]
PRIVILEGES = """SELECT grantee::regrole::text, relname, privilege_type FROM pg_class, aclexplode(relacl)
    WHERE grantee NOT IN (0, relowner) AND relnamespace = 'public'::regnamespace"""


@pytest.fixture
def program(database, simulator, tmp_path):
    settings = {"ORDERWRIGHT_GATEWAY_URL": simulator.url, "ORDERWRIGHT_LEASE_S": "6"}
    return Program(tmp_path, {"DATABASE_URL": database, **settings})


@pytest.fixture
def apply_later(database, tmp_path):
    def apply(*scripts):
        folder = shutil.copytree(ROOT / "migrations", tmp_path / "migrations")
        for number, script in enumerate(scripts, newest_migration() + 1):
            (folder / f"{number:04}_later.sql").write_text(script)
        assert len(migrate.up(database, folder=folder)) == len(scripts)

    return apply


@pytest.fixture
def processes(program):
    with ExitStack() as stack:
        roles = [stack.enter_context(program.running(role)) for role in ("worker", "relay", "projector")]
        for role, log_message in zip(roles, ("registered", "lease taken", "lease taken"), strict=True):
            role.await_output(log_message)
        yield roles


@pytest.fixture
def roles(database):
    names = [f"ow_{secrets.token_hex(4)}" for _ in range(2)]
    for name in names:
        execute(database, f"CREATE ROLE {name}")
    yield names
    for name in names:
        execute(database, f"DROP OWNED BY {name}; DROP ROLE {name}")


def run(program, command, code=0):
    result = program.call(*command.split())
    assert result.code == code, result
    return result


def submit(dsn, number):
    with orderwright.Client.connect(dsn) as client:
        client.submit(json.loads(order_line(number)))


def finding(program, check):
    return next(item for item in program.call("doctor", "--json").json() if item["check"] == check)


def test_running_and_new_processes_work_after_a_compatible_migration(program, processes, apply_later, database):
    def ship(number):
        submit(database, number)
        await_event(program, "OrderClosed", f"order-A-{number}")

    run(program, "stock receive MAIN TEA 3 --delivery D-1")
    ship(1)
    apply_later(ADD_INDEX + ADD_COLUMNS + ADD_TABLE, END_BEFORE.replace("NNNN", str(newest_migration())))
    ship(2)
    assert [role.stop().code for role in processes] == [0, 0, 0]

    for command in ("migrate up", "migrate check", "migrate wait", "replay --changed"):
        run(program, command)
    with program.running("worker"):
        ship(3)
    for command in ("replay", "replay --verify", "attention list"):
        run(program, command)
    assert execute(database, "SELECT count(*), max(later_column) FROM order_summary_v1") == [(3, None)]
    assert execute(database, "SELECT id FROM later_table") == [(1,)]
    assert execute(database, "SELECT 1 FROM pg_indexes WHERE schemaname = 'public' AND indexdef ~ 'currency, total'")
    migrations = finding(program, "migrations")
    assert migrations["state"] == "warn"
    assert LATER in migrations["why"]


@pytest.mark.parametrize("ending", [END, END_BEFORE.replace("NNNN", LATER[:4])], ids=["all", "before-a-migration"])
def test_a_migration_that_ends_this_release_stops_its_processes_and_clients(
    program, processes, apply_later, database, ending
):
    apply_later(ending, ADD_INDEX)
    for command in ("migrate up", "migrate check", "migrate grants --reader=pg_monitor", "replay --changed", "worker"):
        assert "upgrade Orderwright" in run(program, command, code=3).err
    with pytest.raises(Misconfigured, match="upgrade Orderwright"):
        submit(database, 1)
    assert finding(program, "migrations")["state"] == "fail"
    assert [role.process.wait(30) for role in processes] == [3, 3, 3]
    assert all(role.has_output("now belongs to a newer release: upgrade Orderwright") for role in processes)


def test_grants_keep_the_newer_privileges_but_still_move_the_access_to_the_keys(program, apply_later, database, roles):
    writer, keys = roles
    run(program, f"migrate grants --writer={writer}")
    apply_later(f"{ADD_TABLE} GRANT ALL ON later_table, later_table_id_seq, dead_letters TO {writer};")
    submit(make_conninfo(database, options=f"-crole={writer}"), 1)
    before = set(execute(database, PRIVILEGES))
    for command in ("migrate up", "migrate grants --existing", f"migrate grants --writer={writer}"):
        run(program, command)
        assert set(execute(database, PRIVILEGES)) == before

    run(program, f"migrate grants --writer={writer} --keys={keys}")
    assert {row[:2] for row in before - set(execute(database, PRIVILEGES))} == {(writer, "person_keys")}
    assert "with the newer release" in run(program, f"migrate revoke {writer}").err


def test_a_newer_schema_may_lack_a_constraint_but_not_a_unique_key_or_a_trigger(program, apply_later, database):
    apply_later("ALTER TABLE projection_versions DROP CONSTRAINT projection_versions_slot_check;")
    assert "projection_versions_slot_check" in run(program, "migrate up").err
    assert finding(program, "schema")["state"] == "warn"

    execute(database, "ALTER TABLE projection_versions DROP CONSTRAINT projection_versions_pkey")
    execute(database, "DROP FUNCTION events_are_for_ever CASCADE")
    error = run(program, "migrate check", code=3).err
    assert "missing constraint projection_versions_pkey" in error
    assert "missing trigger" in error


def test_tables_from_before_a_later_migration_never_replace_the_live_ones(program, apply_later, database):
    run(program, "stock receive MAIN TEA 3 --delivery D-1")
    for command in ("replay", "replay stock_levels", "replay order_summary --no-switch"):
        run(program, command)
    with PostgresRebuild(database, ["attention"]) as running_replay:
        apply_later(ADD_COLUMNS)
        with pytest.raises(CommandRefused, match="a migration has changed the schema"):
            running_replay.switch()
    run(program, "projections rollback stock_levels", code=3)
    run(program, "projections switch order_summary", code=3)
    run(program, "replay")
    run(program, "projections rollback stock_levels")
    columns = (
        "SELECT count(*) FROM information_schema.columns WHERE table_schema = 'public' AND column_name ~ '^later_'"
    )
    assert execute(database, columns) == [(len(expected_tables()),)]


def test_going_back_rebuilds_the_shops_earlier_projection_with_its_privileges(program, apply_later, database, roles):
    def deploy(projection):
        program.environment["ORDERWRIGHT_PROJECTIONS"] = f"tests.system.upgrade.receipts_projection:{projection}"
        run(program, "migrate up")
        run(program, "replay --changed")
        return execute(database, "SELECT units FROM receipts")

    run(program, "stock receive MAIN TEA 3 --delivery D-1")
    assert deploy("Doubled") == [(6,)]
    apply_later(f"{ADD_TABLE} GRANT SELECT ON later_table, receipts TO {roles[0]};")
    before = set(execute(database, PRIVILEGES))
    assert deploy("Receipts") == [(3,)]
    assert set(execute(database, PRIVILEGES)) == before


def test_a_later_read_model_is_left_to_its_release(program, apply_later, database):
    apply_later("INSERT INTO checkpoints (name) VALUES ('later_model');")
    run(program, "migrate up")
    run(program, "replay --changed")
    assert execute(database, "SELECT position, rebuilds FROM checkpoints WHERE name = 'later_model'") == [(0, 0)]
