"""Set up a checkout of Orderwright with a database of its own, and measure each case in a new process."""

import json
import os
import select
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import psycopg
from psycopg import sql

from benchmarks.peers.environment import ROOT, peer_python
from benchmarks.replay.with_orderwright import CASES, HANDLED_TYPES
from benchmarks.resource_usage import CpuMeter, peak_mb, postmaster_of
from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.kit.faults.signals import children_of
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.waiting import await_that

SESSIONS = "SELECT FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"
ROWS_READ = """
SELECT seq_tup_read + (SELECT sum(idx_tup_read) FROM pg_stat_user_indexes WHERE relid = t.relid)
FROM pg_stat_user_tables AS t WHERE relid = 'events'::regclass"""


class Figures(NamedTuple):
    elapsed_s: float
    cpu_s: float
    postgres_s: float
    peak_mb: float
    statements: float


@dataclass(frozen=True, kw_only=True)
class Installation:
    checkout: Path
    dsn: str

    def measure(self, case: str) -> Figures:
        """Run a case of `with_orderwright` or `with_eventsourcing` once."""
        if case in CASES:
            command = [sys.executable, "-m", "benchmarks.replay.with_orderwright", case]
        else:
            command = [str(peer_python()), "-m", "benchmarks.replay.with_eventsourcing", case]
        meter = CpuMeter({"postgres": [postmaster_of(self.dsn)]})
        with subprocess.Popen(command, cwd=self.checkout, env=self._environment(), stdout=subprocess.PIPE) as process:
            memory_mb = _watch_memory(process.pid)
            output, _ = process.communicate()
        if process.returncode:
            raise SystemExit(f"the case {case} exited with code {process.returncode}")
        postgres_s = meter.used()["postgres"]
        own = json.loads(output)
        return Figures(own["elapsed_s"], own["cpu_s"] + postgres_s, postgres_s, memory_mb, own["statements"])

    def movements_rows_read(self) -> tuple[int, int]:
        """Return the rows that a report of the whole history receives, and the entries that PostgreSQL scans for it."""
        before = self._rows_read()
        period = ["--from=2026-01-01", "--to=2099-12-31"]
        output = self.run_module("benchmarks.replay.rows_returned", "report", "movements", *period, "--output=jsonl")
        *report, returned = output.splitlines()
        assert report, "the movements report is empty"
        return int(returned), self._rows_read() - before

    def count_events(self, *, handled_only: bool = False) -> int:
        """Count all events, or those that the custom projections handle."""
        query = "SELECT count(*) FROM events WHERE type = ANY(%s) OR NOT %s"
        with psycopg.connect(self.dsn) as connection:
            ((count,),) = connection.execute(query, [HANDLED_TYPES, handled_only])
        return int(count)

    def require_identical(self, tables: Sequence[str], *, orders: int) -> None:
        """Exit unless the tables have the same rows, one for each order."""
        query = sql.SQL("SELECT count(*), md5(string_agg(t::text, '' ORDER BY order_id)) FROM {} AS t")
        with psycopg.connect(self.dsn) as connection:
            found = {table: connection.execute(query.format(sql.Identifier(table))).fetchall()[0] for table in tables}
        _, checksum = found[tables[0]]
        if set(found.values()) != {(orders, checksum)}:
            raise SystemExit(f"the tables do not have the same {orders:,} rows; their counts and checksums are {found}")

    def run_module(self, *arguments: str) -> bytes:
        return subprocess.check_output([sys.executable, "-m", *arguments], cwd=self.checkout, env=self._environment())

    def _environment(self) -> dict[str, str]:
        excluded = ("ORDERWRIGHT_", "PG", "POSTGRES_", "PYTHONDONTWRITEBYTECODE")  # both checkouts cache bytecode
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(excluded)}
        return {**inherited, **MASTER_KEY_ENV, "DATABASE_URL": self.dsn, "PYTHONPATH": str(self.checkout / "src")}

    def _rows_read(self) -> int:
        with psycopg.connect(self.dsn, autocommit=True) as connection:
            await_that(lambda: not connection.execute(SESSIONS).rowcount, within_s=20)  # sessions report counts at exit
            ((rows,),) = connection.execute(ROWS_READ)
        return int(rows)


@contextmanager
def installation(orders: int, *, commit: str | None = None, stay_open: bool = False) -> Iterator[Installation]:
    """Yield the working tree, or a copy of the commit, with a history of this many orders."""
    with (
        tempfile.TemporaryDirectory(prefix="ow-bench-") as copy,
        tempfile.TemporaryDirectory(prefix="ow-bench-") as data,
        EmbeddedPostgres(Path(data)) as server,
    ):
        if commit:
            archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
            subprocess.run(["tar", "--extract", "--directory", copy], input=archive, check=True)
            shutil.copytree(Path(__file__).parent, Path(copy, "benchmarks", "replay"), dirs_exist_ok=True)
        with psycopg.connect(server.dsn, autocommit=True) as connection:
            connection.execute("ALTER SYSTEM SET autovacuum = off")  # its CPU time would count toward a later case
            connection.execute("SELECT pg_reload_conf()")
        result = Installation(checkout=Path(copy) if commit else ROOT, dsn=server.dsn)
        result.run_module("benchmarks.replay.history", str(orders), *(["--open"] if stay_open else []))
        yield result


def _watch_memory(pid: int) -> float:
    """Wait until the process exits, and return the sum of its peak memory and that of its children."""
    peaks: dict[int, float] = {}
    exited = os.pidfd_open(pid)
    while not select.select([exited], [], [], 0.05)[0]:
        for member in (pid, *children_of(pid)):
            with suppress(OSError, StopIteration):  # the process has exited
                peaks[member] = peak_mb(member)
    os.close(exited)
    return sum(peaks.values())
