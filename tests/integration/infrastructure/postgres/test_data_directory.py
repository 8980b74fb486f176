"""Tests for locating the PostgreSQL data directory."""

import secrets
from pathlib import Path

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from orderwright.infrastructure.postgres.data_directory import find_data_directory


def test_unprivileged_role_falls_back_to_the_debian_directory(database: str) -> None:
    name = f"ow_{secrets.token_hex(4)}"
    with psycopg.connect(database, autocommit=True) as connection:
        [(directory,)] = connection.execute("SHOW data_directory").fetchall()
        connection.execute(sql.SQL("CREATE ROLE {} LOGIN PASSWORD {}").format(sql.Identifier(name), sql.Literal(name)))
        try:
            assert find_data_directory(database) == Path(directory)
            assert find_data_directory(make_conninfo(database, user=name, password=name)) == Path("/var/lib/postgresql")
        finally:
            connection.execute(sql.SQL("DROP ROLE {}").format(sql.Identifier(name)))
