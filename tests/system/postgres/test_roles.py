"""Least privilege: each database role can do its own work and nothing else."""

import secrets
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import timedelta
from pathlib import Path

import psycopg
import pytest
from psycopg import errors as pg
from psycopg import sql
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from examples.daily_revenue import DailyRevenue
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.postgres import grants, migrate
from orderwright.infrastructure.postgres.database import connect
from orderwright.infrastructure.postgres.health_queries import HealthQueries
from orderwright.infrastructure.postgres.projections import PostgresRebuild, verify
from orderwright.infrastructure.postgres.projections.rebuild import rollback
from orderwright.infrastructure.postgres.projections.versions import install
from orderwright.infrastructure.postgres.store import PostgresStore
from orderwright.workers.projector.replay import replay
from tests.kit.event_histories import generate_history, store_events
from tests.kit.postgres.projections import catch_up, execute, row_versions
from tests.kit.postgres.stores import make_key_store
from tests.kit.program import Program, order_file
from tests.kit.servers.ports import reserve_port
from tests.kit.servers.prometheus import scrape
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that

Logins = dict[str, str]


@pytest.fixture
def logins(database: str) -> Iterator[Logins]:
    """A DSN for each role of the product, and for the owner."""
    with _roles_of(database) as logins:
        yield logins


@pytest.fixture(scope="module")
def shared_logins(module_database: str) -> Iterator[Logins]:
    """Module-scoped logins for tests that change nothing."""
    with _roles_of(module_database) as logins:
        yield logins


@contextmanager
def _roles_of(database: str) -> Iterator[Logins]:
    names = {kind: f"ow_{kind}_{secrets.token_hex(4)}" for kind in grants.ROLES}
    with psycopg.connect(database, autocommit=True) as connection:
        for name in names.values():
            statement = sql.SQL("CREATE ROLE {} LOGIN PASSWORD {}")
            connection.execute(statement.format(sql.Identifier(name), sql.Literal(name)))
    grants.grant(database, names)
    yield {kind: make_conninfo(database, user=name, password=name) for kind, name in names.items()} | {
        "owner": database
    }
    with psycopg.connect(database, autocommit=True) as connection:
        for name in names.values():
            connection.execute(sql.SQL("DROP OWNED BY {0} CASCADE").format(sql.Identifier(name)))
            connection.execute(sql.SQL("DROP ROLE {0}").format(sql.Identifier(name)))


EVENT = "INSERT INTO events (stream, version, type, schema, data, meta) VALUES ('s', 1, 'X', 1, '{}', '{}')"
STATEMENTS: dict[str, set[str]] = {
    EVENT: {"writer"},
    "UPDATE events SET type = 'Y'": set(),
    "DELETE FROM events": set(),
    "TRUNCATE events": set(),
    "ALTER TABLE events DISABLE TRIGGER ALL": set(),
    "DROP TABLE events CASCADE": set(),
    "SELECT count(*) FROM events": {"writer", "projector", "reader"},
    "SELECT pg_catalog.setval('event_positions', 1)": set(),
    "SELECT pg_catalog.setval('epochs', 1)": set(),
    "UPDATE step_runs SET due_at = due_at": {"writer"},
    "SELECT count(*) FROM step_runs": {"writer", "reader"},
    "SELECT body FROM dead_letters": {"writer", "reader"},
    "DELETE FROM dead_letters": set(),
    "INSERT INTO commands (id) VALUES ('c') ON CONFLICT DO NOTHING": {"writer"},
    "SELECT id FROM commands": {"writer", "reader"},
    "SELECT wrapped FROM person_keys": {"keys"},
    "UPDATE person_keys SET wrapped = wrapped": {"keys"},
    "DELETE FROM person_keys": set(),
    "INSERT INTO sealings (first_position, last_position, events) VALUES (1, 1, 1)": set(),
    "UPDATE breaker_transitions SET why = ''": set(),
    "UPDATE settings_changes SET why = ''": set(),
    "INSERT INTO settings_changes (version, request, document, who, why) VALUES (1, 'r', '{}', 'w', 'y')": {"writer"},
    "UPDATE order_summary_v1 SET country = country": {"projector"},
    "SELECT count(*) FROM order_summary_v1": {"writer", "projector", "reader"},
    "UPDATE checkpoints SET position = position": {"projector"},
    "UPDATE leases SET epoch = epoch": {"writer", "projector"},
    "SELECT raise_fence('thing', 1)": {"writer", "projector"},
    "SELECT nextval('epochs')": {"writer", "projector"},
    "SELECT epoch FROM fences FOR SHARE": {"writer", "projector"},
    "SELECT orderwright_backlog()": {"writer", "reader"},
    "SELECT advance_counters()": {"writer"},
    "SELECT awaited_confirmation()": set(grants.ROLES),
    "SELECT notice_history()": {"writer", "projector"},
    "SELECT is_erased('c-1')": {"projector"},
    "UPDATE installation SET webhook_sequence_offset = 0": set(),
    "DELETE FROM orderwright_migrations": set(),
    "CREATE TABLE mine ()": set(),
    "CREATE SCHEMA mine": set(),
    "CREATE ROLE mine": set(),
    "SELECT pgmq.create('ow_mine')": {"broker"},
    "SELECT count(*) FROM pgmq.meta": {"broker"},
    "COPY (SELECT 1) TO PROGRAM 'true'": set(),
}


@pytest.mark.parametrize("statement", STATEMENTS)
def test_statement_is_allowed_only_for_the_listed_roles(statement: str, shared_logins: Logins) -> None:
    assert {kind for kind in grants.ROLES if _allowed(shared_logins[kind], statement)} == STATEMENTS[statement]


def _allowed(dsn: str, statement: str) -> bool:
    with psycopg.connect(dsn) as connection:
        try:
            connection.execute(statement.encode())
        except pg.InsufficientPrivilege:
            return False
        finally:
            connection.rollback()
    return True


def test_owner_cannot_update_events(shared_logins: Logins) -> None:
    with (
        psycopg.connect(shared_logins["owner"]) as connection,
        pytest.raises(pg.InsufficientPrivilege, match="append-only"),
    ):
        connection.execute("UPDATE events SET type = 'Y'")


def test_unlisted_privileges_are_revoked(logins: Logins, database: str) -> None:
    writer = str(conninfo_to_dict(logins["writer"])["user"])
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute(sql.SQL("GRANT ALL ON events TO {}").format(sql.Identifier(writer)))
    assert _allowed(logins["writer"], "ALTER TABLE events ENABLE TRIGGER ALL") is False
    grants.grant(database, {"writer": writer})
    with psycopg.connect(logins["writer"]) as connection:
        privileges = "SELECT has_table_privilege('events', 'INSERT'), has_table_privilege('events', 'DELETE')"
        assert connection.execute(privileges).fetchone() == (True, False)


def test_writer_can_read_encryption_keys_if_there_is_no_keys_role(logins: Logins, database: str) -> None:
    select = "SELECT wrapped FROM person_keys"
    writer = str(conninfo_to_dict(logins["writer"])["user"])
    assert not _allowed(logins["writer"], select)
    message = "run `orderwright migrate grants` as the owner of the tables, or set ORDERWRIGHT_KEYS_URL"
    with _key_store(logins["writer"]) as key_store, pytest.raises(Misconfigured, match=message):
        key_store.check()
    grants.grant(database, {"writer": writer})
    assert _allowed(logins["writer"], select)
    with _key_store(logins["writer"]) as key_store:
        key_store.check()


@contextmanager
def _key_store(dsn: str) -> Iterator[EnvelopeKeyStore]:
    store = PostgresStore(dsn)
    yield make_key_store(store)
    store.close()


def test_rebuilt_read_model_keeps_its_privileges(logins: Logins, database: str) -> None:
    statements = ("UPDATE order_summary_v1 SET country = country", "SELECT count(*) FROM order_summary_v1")
    before = [_allowed(logins[kind], statement) for kind in grants.ROLES for statement in statements]
    replay(PostgresRebuild(database, ["order_summary"]))
    assert [_allowed(logins[kind], statement) for kind in grants.ROLES for statement in statements] == before
    assert {*before} == {True, False}


def test_a_custom_projection_works_with_least_privilege(logins: Logins, database: str) -> None:
    def access() -> list[set[str]]:
        statements = ("DELETE FROM daily_revenue", "TABLE daily_revenue")
        return [{kind for kind in grants.ROLES if _allowed(logins[kind], statement)} for statement in statements]

    model, expected = DailyRevenue(), [{"projector"}, {"writer", "projector", "reader"}]
    roles = {kind: str(conninfo_to_dict(logins[kind])["user"]) for kind in grants.ROLES}
    store_events(database, generate_history(35, 200).appended)
    with pytest.raises(Misconfigured, match="role that runs `migrate up`"):
        install(logins["projector"], model)
    catch_up(logins["projector"], models=[model])  # stops, because there are no tables
    install(database, model)
    catch_up(logins["projector"], models=[model])
    assert execute(logins["reader"], "TABLE daily_revenue")
    assert verify(logins["reader"], [model]) == []
    grants.grant(database, roles)
    replay(PostgresRebuild(database, [model]))
    assert access() == expected
    grants.revoke(database, [roles["reader"]])
    rollback(database, model)
    assert access() == [{"projector"}, {"writer", "projector"}]


def test_every_table_and_sequence_has_declared_privileges(database: str) -> None:
    with psycopg.connect(database) as connection:
        rows = connection.execute(
            "SELECT c.relname, c.relkind::text FROM pg_class c"
            " WHERE c.relnamespace = current_schema()::regnamespace AND c.relkind IN ('r', 'p', 'S', 'v', 'm')"
        ).fetchall()
    assert {name for name, kind in rows if kind != "S"} == set(grants.TABLES)
    assert {name for name, kind in rows if kind == "S"} == set(grants.SEQUENCES)


def test_security_definer_functions_set_their_search_path(database: str) -> None:
    with psycopg.connect(database) as connection:
        unsafe = connection.execute(
            "SELECT p.proname FROM pg_proc p WHERE p.prosecdef AND p.pronamespace = current_schema()::regnamespace"
            " AND NOT coalesce(p.proconfig::text LIKE '%search_path=%pg_temp%', false)"
        ).fetchall()
    assert unsafe == []


def test_public_cannot_execute_a_security_definer_function(database: str) -> None:
    query = """SELECT proname FROM pg_proc WHERE prosecdef AND pronamespace = current_schema()::regnamespace
        AND has_function_privilege('public', oid, 'EXECUTE')"""
    with psycopg.connect(database) as connection:
        assert connection.execute(query).fetchall() == []


def test_the_reader_can_read_the_latest_restore(shared_logins: Logins) -> None:
    with closing(PostgresStore(shared_logins["reader"])) as store:
        assert store.latest_restore() is None


def test_a_login_that_appends_events_cannot_skip_the_check_for_a_restore(logins: Logins, database: str) -> None:
    execute(database, f"REVOKE ALL ON FUNCTION awaited_confirmation FROM {conninfo_to_dict(logins['writer'])['user']}")
    with pytest.raises(pg.InsufficientPrivilege):
        connect(logins["writer"], application="test")


def test_doctor_reports_logins_that_can_modify_events(database: str, logins: Logins) -> None:
    reader, owner = HealthQueries(logins["reader"]), str(conninfo_to_dict(database)["user"])
    assert reader.overprivileged_roles() == []
    with psycopg.connect(database, application_name="orderwright"):
        assert reader.overprivileged_roles() == [owner]
    with psycopg.connect(database, autocommit=True) as connection:
        writer = str(conninfo_to_dict(logins["writer"])["user"])
        connection.execute(sql.SQL("GRANT TRUNCATE ON events TO {}").format(sql.Identifier(writer)))
    assert HealthQueries(logins["writer"]).overprivileged_roles() == [writer]


def test_the_search_path_of_every_role_is_fixed(shared_logins: Logins) -> None:
    for kind in grants.ROLES:
        with psycopg.connect(shared_logins[kind]) as connection:
            assert connection.execute("SHOW search_path").fetchone() == ("public, pg_temp",)


def test_grant_rejects_superusers_and_unknown_roles(database: str) -> None:
    superuser = str(conninfo_to_dict(database)["user"])
    with pytest.raises(Misconfigured, match="superuser"):
        grants.grant(database, {"writer": superuser})
    with pytest.raises(Misconfigured, match="there is no role"):
        grants.grant(database, {"writer": "nobody_of_that_name"})


def test_orders_complete_with_a_separate_login_per_process(
    tmp_path: Path, logins: Logins, simulator: Simulator
) -> None:
    broker = conninfo_to_dict(logins["broker"])
    queues = f"pgmq://{broker['user']}:{broker['password']}@127.0.0.1:{broker['port']}/{broker['dbname']}"
    shared = {"ORDERWRIGHT_LEASE_S": "2"}
    projector = Program(tmp_path, {"DATABASE_URL": logins["projector"], **shared})  # uses no broker
    writer, reader = (
        Program(tmp_path, {"DATABASE_URL": logins[kind], "ORDERWRIGHT_BROKER_URL": queues, **shared, **keys})
        for kind, keys in (("writer", {"ORDERWRIGHT_KEYS_URL": logins["keys"]}), ("reader", {}))
    )
    gateway = ("--gateway-url", simulator.url)
    assert writer.call("stock", "receive", "MAIN", "TEA", "10", "--delivery", "D-1").code == 0
    order_file(tmp_path / "o.jsonl", 3)
    with (
        writer.running("worker", *gateway) as worker,
        writer.running("relay") as relay,
        projector.running("projector") as projecting,
        writer.running("intake") as intake,
        writer.running("keeper") as dlq_consumer,
    ):
        assert writer.call("submit", "o.jsonl").code == 0
        await_that(lambda: _closed(reader) == 3, within_s=60)
        results = [role.stop() for role in (worker, relay, projecting, intake, dlq_consumer)]
    assert [result.code for result in results] == [0] * 5
    assert not [
        result.err for result in results if "permission denied" in result.err or "InsufficientPrivilege" in result.err
    ]
    assert reader.call("orders", "show", "A-1").code == 0
    assert "permission denied" not in reader.call("doctor").err
    for program in (writer, reader):
        assert "rows differ" not in program.call("doctor", "--verify-all").out, (
            "verification must not write to the read model tables"
        )


@pytest.mark.parametrize("kind", ["projector", "writer", "reader"])
def test_verification_is_read_only_and_works_with_every_login(kind: str, logins: Logins, database: str) -> None:
    store_events(database, generate_history(35, 60).appended)
    catch_up(logins["projector"])
    versions = row_versions(database)
    assert verify(logins[kind]) == []
    assert row_versions(database) == versions
    execute(database, "UPDATE pipeline_counts_v1 SET orders = orders + 1 WHERE stage = 'closed'")
    execute(database, "DELETE FROM stock_levels_v1 WHERE sku = 'mug'")
    versions = row_versions(database)
    assert {result.table for result in verify(logins[kind])} == {"pipeline_counts_v1", "stock_levels_v1"}
    assert row_versions(database) == versions, "verification must not write, even with the projector's privileges"


@pytest.mark.parametrize(("kind", "jobs"), [("projector", None), ("writer", 0), ("reader", 0)])
def test_every_login_can_list_the_workers(kind: str, jobs: int | None, shared_logins: Logins, tmp_path: Path) -> None:
    with closing(PostgresStore(shared_logins["writer"])) as store:
        store.register(f"seen-by-{kind}", timedelta(minutes=5))
        rows = Program(tmp_path, {"DATABASE_URL": shared_logins[kind]}).call("leases", "list", "--json").json()
    assert {row["holder"]: row["jobs"] for row in rows}[f"seen-by-{kind}"] == jobs


def _closed(reader: Program) -> int:
    rows = reader.call("orders", "list", "--json").json()
    return sum(row["outcome"] is not None for row in rows)


def test_grants_sql_option_prints_the_statements(tmp_path: Path, database: str) -> None:
    program = Program(tmp_path, {"DATABASE_URL": database})
    result = program.call("migrate", "grants", "--writer", "somebody", "--sql")
    assert result.code == 0
    assert 'GRANT SELECT, INSERT ON TABLE "public"."events" TO "somebody";' in result.out
    assert program.call("migrate", "grants").code == 2


def test_an_owner_that_is_no_superuser_repeats_the_grants_after_the_broker_created_queues(empty_database, tmp_path):
    names = [f"ow_{kind}_{secrets.token_hex(4)}" for kind in ("owner", "writer", "broker", "member")]
    owner, writer, broker, member = names
    with psycopg.connect(empty_database, autocommit=True) as connection:
        for name in names:
            connection.execute(f"CREATE ROLE {name} LOGIN PASSWORD '{name}'")
        connection.execute(f'ALTER DATABASE "{connection.info.dbname}" OWNER TO {owner}')
        connection.execute(f"ALTER SCHEMA public OWNER TO {owner}")
        connection.execute(f"GRANT {broker} TO {member}")
    dsns = {name: make_conninfo(empty_database, user=name, password=name) for name in names}
    script = grants.script(dsns[owner], {"writer": writer, "broker": broker})
    migrate.up(dsns[owner])
    execute(dsns[owner], script.partition("ALTER ROLE")[0])
    execute(dsns[broker], "SELECT pgmq.create('ow_risk')")
    execute(dsns[member], "SELECT pgmq.create('ow_label')")
    execute(dsns[owner], f"REVOKE ALL ON bundles FROM {writer}")  # like a table that a migration added
    program = Program(tmp_path, {"DATABASE_URL": dsns[writer]})
    assert "denied for table bundles; run `orderwright migrate grants`" in program.call("bundles", "list").err
    grants.grant(dsns[owner], {"writer": writer, "broker": broker})
    assert program.call("bundles", "list").code == 0

    assert "q_ow_label" in grants.script(dsns[owner], {"broker": broker})
    grants.grant(empty_database, {"broker": broker})  # only an administrator can share the member's queue
    assert execute(dsns[broker], "SELECT 1 FROM pgmq.q_ow_label") == []


def test_login_without_privileges_waits_for_grants(logins: Logins, database: str) -> None:
    writer = str(conninfo_to_dict(logins["writer"])["user"])
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute(sql.SQL("REVOKE ALL ON ALL TABLES IN SCHEMA public FROM {}").format(sql.Identifier(writer)))
    with pytest.raises(Misconfigured, match="has no privileges yet: run `orderwright migrate grants`"):
        migrate.wait(logins["writer"], timeout_s=0)
    grants.grant(database, {"writer": writer})
    migrate.wait(logins["writer"], timeout_s=0)


def test_reader_can_serve_the_pipeline_metrics(shared_logins: Logins, tmp_path: Path) -> None:
    port = reserve_port()
    program = Program(tmp_path, {"DATABASE_URL": shared_logins["reader"]})
    with program.running("web", "--serve=metrics", f"--port={port}") as web:
        web.await_output("listening")
        assert "orderwright_database_up 1" in scrape(port), web.log.read_text()
        assert "warning" not in web.stop().err
