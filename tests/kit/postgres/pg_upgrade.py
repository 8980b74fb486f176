"""Start a PostgreSQL server on a given data directory, and upgrade it with `pg_upgrade`."""

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.embedded.binaries import Binaries, find_binaries
from orderwright.infrastructure.embedded.os_account import choose_account
from tests.kit.docs.page import Page
from tests.kit.postgres.backups import as_server_account, contents, execute, run_script
from tests.kit.servers.embedded_tcp import tcp_settings
from tests.kit.waiting import await_that

SCHEMAS = ("public", "orderwright")
ROLES = ("ow_owner", "ow_writer", "ow_projector", "ow_broker")
PASSWORD = "for-tests"


@dataclass(frozen=True)
class Server:
    directory: Path
    dsn: str

    def url(self, schema: str, role: str = "ow_owner") -> str:
        """Return the URL of the installation in this schema, whose database is named after it."""
        options = f"-csearch_path={schema}"
        return make_conninfo(self.dsn, dbname=f"in_{schema}", user=role, password=PASSWORD, options=options)

    def broker_url(self, schema: str) -> str:
        return f"pgmq://ow_broker:{PASSWORD}@127.0.0.1:{conninfo_to_dict(self.dsn)['port']}/in_{schema}"

    def create_roles_and_databases(self) -> None:
        for role in ROLES:
            execute(self.dsn, f"CREATE ROLE {role} LOGIN PASSWORD '{PASSWORD}'")
        execute(self.dsn, "GRANT ow_broker TO ow_owner")
        for schema in SCHEMAS:
            execute(self.dsn, f"CREATE DATABASE in_{schema} OWNER ow_owner")

    def contents_of(self, schema: str) -> dict[str, list[Any]]:
        return contents(make_conninfo(self.dsn, dbname=f"in_{schema}"))

    def contents(self) -> list[dict[str, list[Any]]]:
        return [self.contents_of(schema) for schema in SCHEMAS]


@contextmanager
def running(directory: Path, binaries: Binaries | None = None, **settings: str) -> Iterator[Server]:
    """Start a server, and wait for the end of any recovery. All servers have the same superuser password."""
    if choose_account(directory / "data").owner is not None:
        pytest.skip("needs user namespaces, or an ordinary user")
    directory.mkdir(exist_ok=True)
    (directory / "password").write_text(PASSWORD)
    settings["full_page_writes"] = "on"  # for base backups
    with EmbeddedPostgres(directory, durable=False, settings=tcp_settings() | settings, binaries=binaries) as address:
        await_that(lambda: execute(address.dsn, "SELECT pg_is_in_recovery()") == [(False,)], within_s=60)
        yield Server(directory, address.dsn)


def pg_upgrade(old: Path, old_binaries: Binaries, new: Path) -> None:
    """Upgrade a stopped server to the embedded version."""
    binaries = find_binaries()
    with running(new, binaries) as server:
        execute(make_conninfo(server.dsn, dbname="postgres"), "DROP DATABASE orderwright")
    script = Page("docs/operations/postgres-upgrade.md").shell_blocks_under("Major version upgrade")[0].strip()
    if old_binaries.major < 18 <= binaries.major:
        script = f'pg_checksums --disable --no-sync "$NEW_DATA"\n{script}'
    with tempfile.TemporaryDirectory() as sockets:
        run_script(
            as_server_account(f"{script} --no-sync", new / "data"),
            new,
            OLD_BIN=str(old_binaries.directory),
            NEW_BIN=str(binaries.directory),
            OLD_DATA=str(old / "data"),
            NEW_DATA=str(new / "data"),
            PGUSER="postgres",
            PGPASSWORD=PASSWORD,
            PGSOCKETDIR=sockets,
        )
