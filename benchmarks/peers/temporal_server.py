"""Run Temporal's development server on 127.0.0.1, with a temporary SQLite file and without the web UI.

SQLite writes ahead to a log, which is faster than its default journal, and flushes every commit, as PostgreSQL does.
The development server has one history shard. A production cluster has many and stores in a database server.
PyPI, npm, Debian and conda-forge offer no server that stores in PostgreSQL, so Temporal runs only on request.
"""

import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager

from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that

PROGRAM = "temporal"
NOT_INSTALLED = (
    f"`{PROGRAM}` is not on PATH. Install the Temporal CLI from "
    "https://docs.temporal.io/cli, or the conda-forge package temporalio-cli."
)
OPTIONS = (
    "server start-dev --ip 127.0.0.1 --headless --log-level error --disable-config-file --disable-config-env "
    "--sqlite-pragma journal_mode=WAL --sqlite-pragma synchronous=FULL "
    "--dynamic-config-value matching.numTaskqueueReadPartitions=1 "  # more partitions help only across hosts
    "--dynamic-config-value matching.numTaskqueueWritePartitions=1 "
    "--dynamic-config-value frontend.enableServerVersionCheck=false"  # the check is a request to temporal.io
)
TIMEOUT_S = 60.0


def describe_server() -> str:
    version = subprocess.run([PROGRAM, "--version"], capture_output=True, text=True, check=True).stdout.strip()
    return f"{version}: the development server, which stores in a SQLite file"


@contextmanager
def temporal_server() -> Iterator[tuple[str, int]]:
    """Start an empty server, and yield its address and process ID."""
    port = reserve_port()
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as directory, tempfile.TemporaryFile("w+") as log:
        command = [PROGRAM, *OPTIONS.split(), "--port", str(port), "--db-filename", f"{directory}/temporal.db"]
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=log)
        try:
            await_that(lambda: _listens(port), "Temporal's server listens", within_s=TIMEOUT_S)
            yield f"127.0.0.1:{port}", process.pid
        finally:
            process.kill()  # the data is not needed, and a graceful stop takes seconds
            process.wait(TIMEOUT_S)
            log.seek(0)
            if errors := log.readlines():
                print(f"Temporal logged {len(errors)} errors; timeouts lower its rate. The first: {errors[0].strip()}")


def _listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
