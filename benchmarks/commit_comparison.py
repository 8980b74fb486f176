"""Compare the cost of one operation in the working tree with its cost in another commit.

Each side fills its own template database. In each round, both sides run the operation in a new process on a new copy of
their template, and they take turns to go first. CPU time includes PostgreSQL's backends. One further run counts the
statements and the Python calls of the main thread, including those of libraries. The machine's load affects neither.
"""

import inspect
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from statistics import median
from types import FrameType

import psycopg
from psycopg.conninfo import make_conninfo

from benchmarks.growth import Query, cpu_time
from benchmarks.resource_usage import postmaster_of
from benchmarks.result_tables import median_and_range, ratios
from orderwright.infrastructure.embedded import EmbeddedPostgres

ROOT = Path(__file__).parents[1]
STATEMENT_METHODS = (psycopg.Cursor.execute, psycopg.Cursor.executemany, psycopg.ServerCursor.execute)


def compare(
    commit: str, *, prepare: Callable[..., None], run: Callable[..., None], arguments: Sequence[object], rounds: int
) -> None:
    """Print the medians of both sides, and their ratio within each round.

    `prepare` fills an empty database, and `run` calls `measure`. Both get a DSN and the `arguments`, and `run` also gets
    `count_calls`. Their file must import only names that both sides have.
    """
    figures: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    with (
        copy_of(commit) as baseline,
        tempfile.TemporaryDirectory(prefix="ow-bench-") as folder,
        EmbeddedPostgres(Path(folder)) as server,
        psycopg.connect(server.dsn, autocommit=True) as admin,
    ):
        checkouts = {"current": ROOT, "baseline": baseline}
        for side, checkout in checkouts.items():
            admin.execute(f"CREATE DATABASE {side}_template".encode())
            template = make_conninfo(server.dsn, dbname=f"{side}_template")
            _call(checkout, prepare, template, *arguments)
            # The copies must not wait for `orderwright resume`. A commit of 0.11.0 or earlier lacks the column.
            with psycopg.connect(template, autocommit=True) as connection, suppress(psycopg.errors.UndefinedColumn):
                connection.execute("UPDATE installation SET database_id = NULL")
        dsn = make_conninfo(server.dsn, dbname="measured")
        for number in range(rounds + 1):
            for side in sorted(checkouts, reverse=bool(number % 2)):
                admin.execute(f"CREATE DATABASE measured TEMPLATE {side}_template".encode())
                output = _call(checkouts[side], run, dsn, *arguments, count_calls=number == 0)
                admin.execute("DROP DATABASE measured WITH (FORCE)")
                for name, value in json.loads(output).items():
                    figures[name][side].append(value)
    print(f"{'':16}{'current':>12}{commit:>12}  current / {commit}")
    for name, sides in figures.items():
        medians = "".join(f"{median(sides[side]):>12,.0f}" for side in checkouts)
        print(f"{name:16}{medians}  {median_and_range(ratios(sides['current'], sides['baseline']))}", flush=True)


def measure(operation: Query, *, dsn: str, count_calls: bool) -> None:
    """Run the operation once, and print either its counts or its times as JSON. Counting would distort the times."""
    print(json.dumps(count_work(operation) if count_calls else _times(operation, postmaster_of(dsn))))


def _times(operation: Query, postmaster: int) -> dict[str, float]:
    started = time.monotonic()
    cpu_s = cpu_time(operation, postmaster)
    return {"CPU ms": cpu_s * 1000, "elapsed ms": (time.monotonic() - started) * 1000}


def count_work(operation: Query) -> dict[str, float]:
    calls = Counter[str]()

    def record(frame: FrameType, _event: str, _argument: object) -> None:
        calls[frame.f_code.co_qualname] += 1

    sys.settrace(record)
    list(operation())
    sys.settrace(None)
    statements = sum(calls[method.__qualname__] for method in STATEMENT_METHODS)
    return {"Python calls": calls.total(), "statements": statements}


@contextmanager
def copy_of(commit: str) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as copy:
        archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
        subprocess.run(["tar", "--extract", "--directory", copy], input=archive, check=True)
        for module in (__file__, inspect.getfile(ratios)):  # the commit may predate them
            shutil.copy(module, Path(copy, "benchmarks"))
        yield Path(copy)


def _call(checkout: Path, function: Callable[..., None], *arguments: object, **options: object) -> str:
    """Call a function in a new process that imports the checkout's code, and return what it prints."""
    environment = os.environ | {"PYTHONPATH": str(checkout / "src"), "PYTHONDONTWRITEBYTECODE": ""}
    namespace = f"runpy.run_path({inspect.getfile(function)!r})"
    program = f"import runpy; {namespace}[{function.__name__!r}](*{arguments!r}, **{options!r})"
    return subprocess.check_output([sys.executable, "-c", program], env=environment, cwd=checkout, text=True)
