"""Tests that a shared embedded server stops when the last process using it exits or is killed."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psycopg

from orderwright.infrastructure.embedded.pid_lookup import find_process
from orderwright.infrastructure.embedded.server import EmbeddedPostgres
from orderwright.infrastructure.embedded.shared_server import embedded_server
from tests.kit.waiting import await_that

CLIENT_SCRIPT = """
import pathlib, sys
from orderwright.infrastructure.embedded.shared_server import embedded_server
with embedded_server(pathlib.Path(sys.argv[1])):
    print("in", flush=True)
    sys.stdin.read()
"""


@contextmanager
def client_process(directory: Path) -> Iterator["subprocess.Popen[str]"]:
    command = [sys.executable, "-c", CLIENT_SCRIPT, str(directory)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "in\n"
        try:
            yield process
        finally:
            process.kill()


def server_pid(directory: Path) -> int:
    pid = EmbeddedPostgres(directory / "postgres").status().pid
    assert pid is not None
    return pid


def test_server_stops_after_its_last_client_is_killed(tmp_path: Path) -> None:
    with client_process(tmp_path):
        pid = server_pid(tmp_path)
    await_that(lambda: find_process(pid) is None)
    with embedded_server(tmp_path) as server:
        assert server.owns, "the data directory should be reusable"


def test_server_keeps_running_when_one_of_several_clients_is_killed(tmp_path: Path) -> None:
    with client_process(tmp_path) as first, embedded_server(tmp_path) as server:
        pid = server_pid(tmp_path)
        first.kill()
        first.wait()
        with psycopg.connect(server.start().dsn) as connection:
            assert connection.execute("SELECT 1").fetchone() == (1,)
        assert server_pid(tmp_path) == pid
    assert find_process(pid) is None, "the last client should stop the server before exiting"


def test_server_can_be_started_and_stopped_repeatedly(tmp_path: Path) -> None:
    for _ in range(5):
        with embedded_server(tmp_path) as server, psycopg.connect(server.start().dsn) as connection:
            assert connection.execute("SELECT 1").fetchone() == (1,)
        assert not EmbeddedPostgres(tmp_path / "postgres").status().running
