"""Test databases: one server per test process, one migrated template, and a copy of it for each test.

`ORDERWRIGHT_TEST_DATABASE_URL` selects an existing server instead. Its user must be allowed to create databases.
"""

import os
import shutil
import tempfile
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.postgres import migrate
from tests.kit.servers.embedded_tcp import tcp_settings

DATABASE_URL_ENV = "ORDERWRIGHT_TEST_DATABASE_URL"
RAM_DISK = "/dev/shm"
MIN_RAM_DISK_BYTES = 4 << 30
ACCEPT_DATA_LOSS_ENV = {"ORDERWRIGHT_ACCEPT_DATA_LOSS": "true"}
"""Test servers are not durable, so Orderwright does not write orders to them without this setting."""


class PostgresServer:
    """A server on which tests create and drop databases."""

    def __init__(self, dsn: str) -> None:
        self.dsn = dsn
        self._template: str | None = None

    def dsn_for(self, database: str) -> str:
        return make_conninfo(self.dsn, dbname=database)

    @contextmanager
    def empty_database(self) -> Iterator[str]:
        """Yield the DSN of a database without any schema."""
        yield from self._database(template="template0")

    @contextmanager
    def migrated_database(self) -> Iterator[str]:
        """Yield the DSN of a fully migrated database."""
        yield from self._database(template=self._migrated_template())

    def drop(self, database: str) -> None:
        self._execute(sql.SQL("DROP DATABASE IF EXISTS {} WITH (FORCE)"), database)

    def drop_template(self) -> None:
        if self._template is not None:
            self.drop(self._template)

    def _database(self, *, template: str) -> Iterator[str]:
        name = self._create(template)
        try:
            yield self.dsn_for(name)
        finally:
            self.drop(name)

    def _migrated_template(self) -> str:
        if self._template is None:
            template = self._create("template0")
            migrate.up(self.dsn_for(template))
            self._execute(sql.SQL("ALTER DATABASE {} ALLOW_CONNECTIONS false"), template)
            self._template = template
        return self._template

    def _create(self, template: str) -> str:
        name = f"test_{uuid.uuid4().hex}"
        self._execute(sql.SQL("CREATE DATABASE {} TEMPLATE {}" + self._copy_strategy), name, template)
        return name

    @cached_property
    def _copy_strategy(self) -> str:
        """FILE_COPY (PostgreSQL 15) is a third faster, but its checkpoints are only cheap without fsync."""
        with psycopg.connect(self.dsn) as connection:
            no_fsync = connection.execute("SHOW fsync").fetchone() == ("off",)
            return " STRATEGY FILE_COPY" if no_fsync and connection.info.server_version >= 150000 else ""

    def _execute(self, statement: sql.SQL, *names: str) -> None:
        with psycopg.connect(self.dsn, autocommit=True) as connection:
            connection.execute(statement.format(*map(sql.Identifier, names)))


@contextmanager
def external_server() -> Iterator[PostgresServer]:
    """Use the server in ORDERWRIGHT_TEST_DATABASE_URL."""
    server = PostgresServer(os.environ[DATABASE_URL_ENV])
    yield server
    server.drop_template()


@contextmanager
def postgres_server_in(folder: Path) -> Iterator[PostgresServer]:
    """Use the server in ORDERWRIGHT_TEST_DATABASE_URL, or else start a non-durable one in the directory."""
    if os.environ.get(DATABASE_URL_ENV):
        with external_server() as server:
            yield server
        return
    with EmbeddedPostgres(folder, durable=False, settings=tcp_settings()) as address:
        use_cheap_password_hash(address.dsn)
        yield PostgresServer(address.dsn)


def use_cheap_password_hash(dsn: str) -> None:
    """Tests open thousands of connections, and each one computes the SCRAM hash."""
    with psycopg.connect(dsn) as connection:
        if connection.info.server_version >= 160000:
            connection.execute("SET scram_iterations = 1")
            connection.execute(sql.SQL("ALTER ROLE CURRENT_USER PASSWORD {}").format(connection.info.password))


@contextmanager
def memory_directory(fallback: Path) -> Iterator[Path]:
    """Yield a RAM disk directory, where databases are copied faster, or `fallback` if the RAM disk is too full."""
    if not os.access(RAM_DISK, os.W_OK) or shutil.disk_usage(RAM_DISK).free < MIN_RAM_DISK_BYTES:
        yield fallback
        return
    with tempfile.TemporaryDirectory(prefix="orderwright-test-", dir=RAM_DISK) as directory:
        yield Path(directory)
