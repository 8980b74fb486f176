"""Whoever looks after the disk learns where the server's data is."""

import secrets
from pathlib import Path

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from orderwright.infrastructure.postgres.data_directory import server_folder


def test_an_owner_is_told_the_folder_and_everybody_else_looks_where_packages_put_it(database: str) -> None:
    name = f"ow_{secrets.token_hex(4)}"
    with psycopg.connect(database, autocommit=True) as connection:
        [(folder,)] = connection.execute("SHOW data_directory").fetchall()
        connection.execute(sql.SQL("CREATE ROLE {} LOGIN PASSWORD {}").format(sql.Identifier(name), sql.Literal(name)))
        try:
            assert server_folder(database) == Path(folder)
            assert server_folder(make_conninfo(database, user=name, password=name)) == Path("/var/lib/postgresql")
        finally:
            connection.execute(sql.SQL("DROP ROLE {}").format(sql.Identifier(name)))
