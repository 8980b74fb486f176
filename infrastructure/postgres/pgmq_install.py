"""Installs PGMQ, a message queue that runs inside PostgreSQL.

The installation runs a plain SQL script, so it needs neither a PostgreSQL extension nor superuser privileges. The
script comes from the `pgmq` Python package. The kombu messaging library determines which version of that package is
required.

The script cannot upgrade PGMQ. If the database already has PGMQ, Orderwright skips the script and records the installed
version.
"""

from typing import Any

import psycopg


def bundled_version() -> str:
    """Return the PGMQ version installed in new databases."""
    from pgmq.install import get_embedded_sql_version

    return get_embedded_sql_version()


def is_installed(connection: psycopg.Connection[Any]) -> bool:
    return connection.execute("SELECT to_regnamespace('pgmq') IS NOT NULL").fetchone() == (True,)


def extension_version(connection: psycopg.Connection[Any]) -> str | None:
    """Return the extension's version, or None if PGMQ is missing or installed as plain SQL."""
    row = connection.execute("SELECT extversion FROM pg_extension WHERE extname = 'pgmq'").fetchone()
    return None if row is None else str(row[0])


def install(connection: psycopg.Connection[Any]) -> str:
    """Install PGMQ in the caller's transaction if it is missing. Return a description for the migrations table."""
    if not is_installed(connection):
        from pgmq import get_embedded_install_sql

        connection.execute(get_embedded_install_sql().encode())
        return f"pgmq {bundled_version()}"
    version = extension_version(connection)
    return f"pgmq {version} (extension)" if version else "pgmq (found)"
