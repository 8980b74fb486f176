"""Run the backup commands of the PostgreSQL guide, and compare a restored database with its original."""

import os
import shlex
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path
from typing import Any

import psycopg
from psycopg import sql

from orderwright.infrastructure.embedded.binaries import find_binaries
from orderwright.infrastructure.embedded.os_account import choose_account
from tests.kit.docs.page import Page
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.paths import ROOT
from tests.kit.program import ProcessResult, Program, erasure_log_in

GUIDE = Page("docs/operations/postgres-backup.md")
_binaries = cache(find_binaries)
TABLES = """
    SELECT schemaname, tablename FROM pg_tables WHERE schemaname NOT IN ('pg_catalog', 'information_schema')"""
PRIVILEGES = """
    SELECT o.name, a.grantee::regrole::text, a.privilege_type
    FROM (SELECT relnamespace, relname, relowner, relacl FROM pg_class
          UNION ALL SELECT pronamespace, proname, proowner, coalesce(proacl, acldefault('f', proowner)) FROM pg_proc
         ) AS o(namespace, name, owner, acl), aclexplode(o.acl) AS a
    WHERE o.namespace::regnamespace::text NOT IN ('pg_catalog', 'information_schema') AND a.grantee <> o.owner"""


def run_script(script: str, directory: Path, **environment: str) -> str:
    """Run a shell script with `orderwright` and the PostgreSQL tools on the PATH.

    The tools have the major version of the server in `DATABASE_URL`, or else that of the embedded server.
    """
    url = environment.get("DATABASE_URL")
    major = int(execute(url, "SHOW server_version_num")[0][0]) // 10_000 if url else None
    shim = directory / "bin" / "orderwright"
    shim.parent.mkdir(exist_ok=True)
    shim.write_text(f'#!/bin/sh\nexec "{sys.executable}" -m orderwright "$@"\n')
    shim.chmod(0o755)
    path = os.pathsep.join([str(shim.parent), str(_binaries(major).directory), os.environ["PATH"]])
    variables = {"PATH": path, "PYTHONPATH": str(ROOT / "src"), "HOME": str(directory), "NO_COLOR": "1"}
    variables |= MASTER_KEY_ENV | erasure_log_in(directory) | environment
    command = ["bash", "-euc", script]
    result = subprocess.run(
        command, cwd=directory, env=variables, capture_output=True, text=True, timeout=120, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def adopt_copy(dsn: str) -> None:
    """Let a database that was copied from a used template run, as if it were the original."""
    execute(dsn, "UPDATE installation SET database_id = NULL")


def as_server_account(script: str, data: Path) -> str:
    """Wrap a script that runs PostgreSQL on a data directory, because PostgreSQL refuses to run as root."""
    return shlex.join(choose_account(data).command("bash", "-euc", script))


def shop(directory: Path, url: str) -> Program:
    """Return a CLI whose settings name a custom projection."""
    shutil.copy(ROOT / "examples/daily_revenue.py", directory)
    (directory / "orderwright.toml").write_text('projections = ["daily_revenue:DailyRevenue"]')
    return Program(directory, {"DATABASE_URL": url})


def run(program: Program, command: str, **environment: str) -> ProcessResult:
    """Run an Orderwright command that must succeed."""
    result = program.call(*command.split(), **environment)
    assert result.code == 0, result
    return result


def execute(dsn: str, statement: str) -> list[tuple[Any, ...]]:
    with psycopg.connect(dsn, autocommit=True) as connection:
        cursor = connection.execute(statement.encode())
        return cursor.fetchall() if cursor.description is not None else []


def count_events(dsn: str, event_type: str) -> int:
    return int(execute(dsn, f"SELECT count(*) FROM events WHERE type = '{event_type}'")[0][0])


def contents(dsn: str) -> dict[str, list[Any]]:
    """Return the rows of every table, and the privileges of all roles but the owner."""
    with psycopg.connect(dsn) as connection:
        select = sql.SQL("SELECT t::text FROM {} AS t")
        rows = {
            ".".join(table): sorted(connection.execute(select.format(sql.Identifier(*table))))
            for table in connection.execute(TABLES).fetchall()
        }
        return {**rows, "privileges": sorted(connection.execute(PRIVILEGES))}
