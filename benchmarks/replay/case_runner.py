"""Measure one case from inside its process, so that the figures exclude the imports."""

import json
import os
import sys
import time
from collections.abc import Callable, Iterable, Mapping
from typing import Any

import psycopg


def run_case(cases: Mapping[str, Callable[[str], None]]) -> None:
    """Call the case that the command line names with `DATABASE_URL`, and print its figures as JSON."""
    statements = _record_statements()
    began = time.monotonic()
    cpu_before_s = _cpu_seconds()
    cases[sys.argv[1]](os.environ["DATABASE_URL"])
    cpu_s = _cpu_seconds() - cpu_before_s
    print(json.dumps({"elapsed_s": time.monotonic() - began, "cpu_s": cpu_s, "statements": sum(statements)}))


def _cpu_seconds() -> float:
    times = os.times()
    return time.process_time() + times.children_user + times.children_system


def _record_statements() -> list[int]:
    """Return a list to which each call of a psycopg cursor appends its number of statements."""
    counts: list[int] = []
    executemany = psycopg.Cursor.executemany

    def count_one(method: Callable[..., Any]) -> Callable[..., Any]:
        def counted(*arguments: object, **options: object) -> object:
            counts.append(1)
            return method(*arguments, **options)

        return counted

    def count_many(cursor: psycopg.Cursor[Any], query: bytes, params_seq: Iterable[Any], **options: bool) -> None:
        rows = list(params_seq)
        counts.append(len(rows))
        executemany(cursor, query, rows, **options)

    for name in ("execute", "stream", "copy"):
        setattr(psycopg.Cursor, name, count_one(getattr(psycopg.Cursor, name)))
    psycopg.Cursor.executemany = count_many
    return counts
