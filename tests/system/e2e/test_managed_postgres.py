"""Installation on a local PostgreSQL server that imitates Aurora, Neon or Supabase."""

import select
import socket
import socketserver
import threading
from contextlib import suppress
from uuid import uuid4

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.migration_files import read_migrations
from tests.kit.program import Program, order_file

pytestmark = pytest.mark.process

HIDE_WAL_POSITION = """
    ALTER FUNCTION pg_catalog.pg_current_wal_lsn RENAME TO original_wal_lsn;
    CREATE FUNCTION pg_catalog.pg_current_wal_lsn() RETURNS pg_lsn LANGUAGE plpgsql
    AS $$ BEGIN RAISE 'wal_level must be set to logical' USING ERRCODE = '55000'; END $$"""


def execute(dsn, statement):
    with psycopg.connect(dsn, autocommit=True) as connection:
        cursor = connection.execute(statement)
        return cursor.fetchone() if cursor.description is not None else None


def problems(program):
    return {item["check"]: item for item in program.call("doctor", "--json").json() if item["state"] != "ok"}


def install_and_submit(program):
    order_file(program.folder / "o.jsonl", 1)
    for command in (("migrate", "up"), ("submit", "o.jsonl")):
        result = program.call(*command)
        assert result.code == 0, result.err


def test_installation_without_a_readable_wal_position(empty_database, tmp_path):
    execute(empty_database, HIDE_WAL_POSITION)
    install_and_submit(program := Program(tmp_path, {"DATABASE_URL": empty_database}))
    assert execute(empty_database, "SELECT notice_history()") == (False,)
    assert problems(program)["restore detection"]["state"] == "warn"


def test_database_with_the_released_migration_0010_gets_the_corrected_function(empty_database, tmp_path):
    for migration in read_migrations()[:10]:
        released = migration.sql.replace(" OR object_not_in_prerequisite_state", "")
        (tmp_path / f"{migration.name}.sql").write_text(released, encoding="utf-8")
    migrate.up(empty_database, folder=tmp_path)
    migrate.up(empty_database)
    execute(empty_database, HIDE_WAL_POSITION)
    assert execute(empty_database, "SELECT * FROM this_history()") == (0, 0)


@pytest.fixture
def proxied(empty_database):
    """Return a DSN for a one-to-one proxy that replaces the PID in the BackendKeyData message, as Neon's does."""
    with psycopg.connect(empty_database) as connection:
        host, port = connection.info.host, connection.info.port
        family, address = (socket.AF_UNIX, f"{host}/.s.PGSQL.{port}") if "/" in host else (socket.AF_INET, (host, port))

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.socket(family) as backend, suppress(OSError):
                backend.connect(address)
                replaced = b""
                while data := (source := select.select([backend, self.request], [], [])[0][0]).recv(65_536):
                    if source is backend and not replaced:
                        before, replaced, after = data.partition(b"K\0\0\0\x0c")
                        data = before + replaced + b"\x7f\0\0\0" + after[4:] if replaced else data
                    (self.request if source is backend else backend).sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.01,), daemon=True).start()
        yield make_conninfo(empty_database, host="127.0.0.1", port=proxy.server_address[1], sslmode="disable")
        proxy.shutdown()


def test_installation_behind_a_session_proxy_without_fsync(proxied, tmp_path):
    assert "dedicated_session" in Program(tmp_path, {"DATABASE_URL": proxied}).call("migrate", "up").err
    options = "-corderwright.dedicated_session=on -csynchronous_commit="
    environment = {"ORDERWRIGHT_ACCEPT_DATA_LOSS": "false", "ORDERWRIGHT_DURABLE_STORAGE": "true"}
    program = Program(tmp_path, {**environment, "DATABASE_URL": make_conninfo(proxied, options=f"{options}on")})
    install_and_submit(program)
    assert not {"connection pooler", "fsync", "full_page_writes"} & problems(program).keys()
    unsafe = program.call("submit", "o.jsonl", DATABASE_URL=make_conninfo(proxied, options=f"{options}off"))
    assert "(synchronous_commit = off)" in unsafe.err


def test_other_roles_with_access_are_reported_and_can_be_revoked(empty_database, tmp_path):
    role = f"api_{uuid4().hex}"
    execute(empty_database, f"CREATE ROLE {role}; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO {role}")
    try:
        migrate.up(empty_database)
        execute(empty_database, f"CREATE TABLE products (); GRANT SELECT ON web_users TO PUBLIC, {role}")
        program = Program(tmp_path, {"DATABASE_URL": empty_database})
        assert problems(program)["table access"]["fix"].endswith(f"orderwright migrate revoke {role} public")
        assert "there is no role" in program.call("migrate", "revoke", "mistyped").err
        assert program.call("migrate", "revoke", role, "public").code == 0
        assert "table access" not in problems(program)
        for table, readable in (("web_users", False), ("products", True)):
            assert execute(empty_database, f"SELECT has_table_privilege('{role}', '{table}', 'SELECT')") == (readable,)
    finally:
        execute(empty_database, f"DROP OWNED BY {role}; DROP ROLE {role}")
