"""Tests for starting, stopping and adopting the embedded PostgreSQL server, including after crashes."""

import json
import os
import signal
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import psycopg
import pytest

from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.integration.infrastructure.embedded.server_process import read_ownership, server_process
from tests.kit.waiting import await_that


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    return tmp_path / "server"


@pytest.fixture
def server(directory: Path) -> Iterator[EmbeddedPostgres]:
    embedded = EmbeddedPostgres(directory)
    yield embedded
    embedded.stop()


@pytest.fixture
def unrelated_process() -> Iterator["subprocess.Popen[bytes]"]:
    with subprocess.Popen(["sleep", "300"]) as process:
        yield process
        process.kill()


def kill(pid: int | None) -> None:
    assert pid is not None
    os.kill(pid, signal.SIGKILL)


def write_row(dsn: str) -> None:
    with psycopg.connect(dsn) as connection:
        connection.execute("CREATE TABLE kept AS SELECT 7 AS x")


def has_row(dsn: str) -> bool:
    with psycopg.connect(dsn) as connection:
        return connection.execute("SELECT x FROM kept").fetchone() == (7,)


def test_rows_survive_a_stop_and_a_start(server: EmbeddedPostgres) -> None:
    write_row(server.start().dsn)
    server.stop()
    assert not server.status().running
    assert has_row(server.start().dsn)


def test_server_defaults_to_durability_utf8_and_password_authentication(server: EmbeddedPostgres) -> None:
    with psycopg.connect(server.start().dsn) as connection:
        for name, value in {
            "fsync": "on",
            "full_page_writes": "on",
            "synchronous_commit": "on",
            "server_encoding": "UTF8",
            "password_encryption": "scram-sha-256",
            "listen_addresses": "",
            "max_locks_per_transaction": "256",
        }.items():
            assert connection.execute("SELECT current_setting(%s)", [name]).fetchone() == (value,)
        methods = connection.execute("SELECT DISTINCT auth_method FROM pg_hba_file_rules").fetchall()
        assert methods == [("scram-sha-256",)]


def test_stop_is_idempotent(server: EmbeddedPostgres) -> None:
    server.stop()
    server.start()
    server.stop()
    server.stop()


def test_starting_twice_uses_the_same_server(server: EmbeddedPostgres) -> None:
    server.start()
    pid = server.status().pid
    server.start()
    assert server.status().pid == pid


def test_a_second_process_attaches_and_leaves_the_server_running(server: EmbeddedPostgres, directory: Path) -> None:
    address = server.start()
    with server_process(directory) as second:
        assert read_ownership(second) == "attached"
        second.communicate("", timeout=30)
    with psycopg.connect(address.dsn) as connection:
        assert connection.execute("SELECT 1").fetchone() == (1,)


def test_a_server_whose_owner_was_killed_is_adopted(server: EmbeddedPostgres, directory: Path) -> None:
    with server_process(directory) as owner:
        assert read_ownership(owner) == "owns"
        orphan = server.status().pid
        owner.kill()
        owner.wait(timeout=30)
    assert server.status().running
    address = server.start()
    assert server.owns
    assert server.status().pid == orphan
    write_row(address.dsn)
    server.stop()
    assert not server.status().running


def test_a_killed_server_starts_again_with_its_rows_while_its_clients_are_connected(server: EmbeddedPostgres) -> None:
    address = server.start()
    write_row(address.dsn)
    with psycopg.connect(address.dsn) as client:
        kill(server.status().pid)
        assert has_row(server.start().dsn)
        with pytest.raises(psycopg.OperationalError):
            client.execute("SELECT 1")


def test_a_zombie_is_not_a_running_server(server: EmbeddedPostgres, directory: Path) -> None:
    """The first owner never reaps its killed child, so the second start must ignore that PID."""
    with server_process(directory) as owner:
        assert read_ownership(owner) == "owns"
        dead = server.status().pid
        kill(dead)
        await_that(lambda: not server.status().running)
        server.start()
        assert server.owns
        assert server.status().pid != dead
        owner.communicate("", timeout=30)
        assert server.status().running, "the first owner stopped a server that is not its own"


def test_concurrent_starts_create_one_server_with_one_owner(directory: Path) -> None:
    with server_process(directory) as first, server_process(directory) as second:
        assert sorted([read_ownership(first), read_ownership(second)]) == ["attached", "owns"]
        assert first.stdin is not None
        assert second.stdin is not None
        first.stdin.close()
        second.stdin.close()
        assert (first.wait(timeout=30), second.wait(timeout=30)) == (0, 0)
    assert not EmbeddedPostgres(directory).status().running


def test_process_that_reuses_the_server_pid_is_not_signalled(
    server: EmbeddedPostgres, directory: Path, unrelated_process: "subprocess.Popen[bytes]"
) -> None:
    write_row(server.start().dsn)
    kill(server.status().pid)
    await_that(lambda: not server.status().running)
    pid_file = directory / "data" / "postmaster.pid"
    lines = pid_file.read_text().splitlines()
    pid_file.write_text("\n".join([str(unrelated_process.pid), *lines[1:]]) + "\n")
    assert has_row(server.start().dsn)
    server.stop()
    assert unrelated_process.poll() is None


def test_process_that_reuses_the_owner_pid_is_not_the_owner(
    server: EmbeddedPostgres, directory: Path, unrelated_process: "subprocess.Popen[bytes]"
) -> None:
    with server_process(directory) as owner:
        assert read_ownership(owner) == "owns"
    (directory / "owner.json").write_text(json.dumps({"pid": unrelated_process.pid, "started": "before"}))
    server.start()
    assert server.owns


def test_partially_initialized_cluster_is_recreated(server: EmbeddedPostgres, directory: Path) -> None:
    (directory / "data.unfinished").mkdir(parents=True)
    (directory / "data.unfinished" / "PG_VERSION").write_text("18\n")
    server.start()
    assert not (directory / "data.unfinished").exists()


def test_make_postgres_fixture_creates_separate_servers(make_postgres: Callable[[], EmbeddedPostgres]) -> None:
    first, second = make_postgres(), make_postgres()
    assert first.start().socket_directory != second.start().socket_directory
