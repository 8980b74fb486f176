"""Tests for the embedded PostgreSQL server's startup errors and access control."""

import os
import shutil
import signal
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest

from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.embedded import (
    EmbeddedPostgres,
    binaries,
    conda_forge,
    find_binaries,
    os_account,
    pid_lookup,
)
from orderwright.infrastructure.postgres.alerts import find_data_directory
from tests.kit.servers.embedded_tcp import tcp_dsn, tcp_settings

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can switch users")
NOBODY = 65534


@pytest.fixture
def server(tmp_path: Path) -> Iterator[EmbeddedPostgres]:
    embedded = EmbeddedPostgres(tmp_path / "server", settings=tcp_settings())
    yield embedded
    embedded.stop()


def test_missing_postgres_error_lists_installation_options(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(binaries, "candidates", lambda _: iter(()))
    monkeypatch.setattr(conda_forge, "is_available", lambda: False)
    with pytest.raises(Misconfigured, match=r"DATABASE_URL.*apt install postgresql.*orderwright\[embedded\]"):
        EmbeddedPostgres(tmp_path / "server").start()


def test_broken_postgres_binary_is_skipped(tmp_path: Path) -> None:
    for name in ("postgres", "initdb"):
        (tmp_path / name).write_text("#!/bin/sh\nexit 1\n")
        (tmp_path / name).chmod(0o755)
    assert binaries.inspect(tmp_path) is None


def test_busy_port_is_reported(tmp_path: Path) -> None:
    with socket.socket() as other:
        other.bind(("127.0.0.1", 0))
        other.listen()
        port = other.getsockname()[1]
        with pytest.raises(Misconfigured, match="did not start: could not create any TCP/IP sockets"):
            EmbeddedPostgres(tmp_path / "server", settings=tcp_settings(port)).start()


def test_data_of_another_major_version_is_rejected(server: EmbeddedPostgres, tmp_path: Path) -> None:
    server.start()
    server.stop()
    (tmp_path / "server" / "data" / "PG_VERSION").write_text("13\n")
    with pytest.raises(Misconfigured, match=f"belongs to PostgreSQL 13, but .* has PostgreSQL {find_binaries().major}"):
        server.start()


def test_data_directory_with_unrelated_files_is_rejected(server: EmbeddedPostgres, tmp_path: Path) -> None:
    (tmp_path / "server" / "data").mkdir(parents=True)
    (tmp_path / "server" / "data" / "notes.txt").write_text("unrelated")
    with pytest.raises(Misconfigured, match="is not a PostgreSQL data directory"):
        server.start()


def test_unknown_postgres_setting_is_reported(tmp_path: Path) -> None:
    with pytest.raises(Misconfigured, match=r"did not start: .*nonsense.*postgres\.log"):
        EmbeddedPostgres(tmp_path / "server", settings={"nonsense": "1"}).start()


def test_server_starts_in_a_directory_with_a_comma(public_directory: Path) -> None:
    with EmbeddedPostgres(public_directory / "Tea, Inc") as address, psycopg.connect(address.dsn) as connection:
        assert connection.execute("SELECT 1").fetchone() == (1,)


@pytest.mark.skipif(shutil.which("ps") is None, reason="needs ps")
def test_server_is_found_in_a_path_with_a_space_without_proc(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(pid_lookup, "PROC", tmp_path / "missing")
    server = EmbeddedPostgres(tmp_path / "My Projects", durable=False)
    with server:
        assert server.status().running
    assert not (tmp_path / "My Projects/data/postmaster.pid").exists()


def test_socket_path_fits_the_macos_limit(public_directory: Path) -> None:
    name = "x" * (104 - len(f"{public_directory}//run/.s.PGSQL.5432"))
    with EmbeddedPostgres(public_directory / name) as address:
        assert len(f"{address.socket_directory}/.s.PGSQL.5432") <= 103


def test_long_path_uses_a_short_private_socket_directory(tmp_path: Path) -> None:
    server = EmbeddedPostgres(tmp_path / ("deep" * 30) / "server")
    with server as address:
        assert len(str(address.socket_directory)) < 80
        assert address.socket_directory.stat().st_mode & 0o777 == 0o700
        with psycopg.connect(address.dsn) as connection:
            assert connection.execute("SELECT 1").fetchone() == (1,)
    assert not address.socket_directory.exists()


def test_a_failed_start_leaves_no_temporary_socket_directory(
    monkeypatch: pytest.MonkeyPatch, public_directory: Path, tmp_path: Path
) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(public_directory))
    with pytest.raises(Misconfigured, match="did not start"):
        EmbeddedPostgres(tmp_path / "Tea, Inc", durable=False, settings={"nonsense": "1"}).start()
    assert list(public_directory.iterdir()) == []


def test_server_files_are_accessible_only_to_their_owner(server: EmbeddedPostgres, tmp_path: Path) -> None:
    address = server.start()
    directory = tmp_path / "server"
    assert {
        path.name: path.stat().st_mode & 0o777
        for path in (directory / "data", address.socket_directory, directory / "password")
    } == {
        "data": 0o700,
        address.socket_directory.name: 0o700,
        "password": 0o600,
    }
    assert address.password not in repr(address)


def test_wrong_password_is_rejected_on_the_socket_and_over_tcp(server: EmbeddedPostgres) -> None:
    address = server.start()
    for dsn in (address.dsn, tcp_dsn(address)):
        with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
            psycopg.connect(dsn, password="guess")


@needs_root
def test_another_account_cannot_reach_the_socket(public_directory: Path) -> None:
    with EmbeddedPostgres(public_directory) as address:
        result = subprocess.run(
            ["ls", str(address.socket_directory)],
            user=NOBODY - 1,  # the server itself can run as `nobody`
            group=NOBODY,
            extra_groups=[],
            capture_output=True,
            text=True,
            check=False,
        )
        assert "Permission denied" in result.stderr


@needs_root
def test_root_without_user_namespaces_runs_it_as_nobody(
    monkeypatch: pytest.MonkeyPatch, public_directory: Path
) -> None:
    monkeypatch.setattr(os_account, "user_namespaces_work", lambda: False)
    server = EmbeddedPostgres(public_directory)
    for _ in ("first start", "second start"):
        with server as address, psycopg.connect(address.dsn) as connection:
            assert connection.execute("SELECT 1").fetchone() == (1,)
            assert (public_directory / "data").stat().st_uid == NOBODY
            assert public_directory.stat().st_uid == 0


@needs_root
def test_an_unprivileged_server_keeps_its_data_below_a_private_directory(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(os_account, "user_namespaces_work", lambda: False)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    directory = tmp_path / "My Projects"
    directory.mkdir(mode=0o700)
    server = EmbeddedPostgres(directory)
    with server as address:
        with psycopg.connect(address.dsn) as connection:
            connection.execute("CREATE TABLE kept AS SELECT now() AT TIME ZONE 'Europe/Berlin'")
        assert EmbeddedPostgres(directory).start() == address
        assert find_data_directory(address.dsn) is None
        pid = server.status().pid
        assert pid is not None
        status = Path(f"/proc/{pid}/status").read_text().splitlines()
        assert {"Uid:" + f"\t{NOBODY}" * 4, "CapPrm:\t" + "0" * 16} <= set(status)
        os.kill(pid, signal.SIGKILL)
        with psycopg.connect(server.start().dsn) as connection:
            assert connection.execute("SELECT count(*) FROM kept").fetchone() == (1,)
    assert [path.stat().st_mode & 0o777 for path in (tmp_path, directory)] == [0o700, 0o700]
    assert not address.socket_directory.exists()


@needs_root
def test_data_that_belongs_to_root_opens_without_user_namespaces(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    with EmbeddedPostgres(tmp_path / "original", durable=False) as address, psycopg.connect(address.dsn) as connection:
        connection.execute("CREATE TABLE kept AS SELECT 1")
    copy = shutil.copytree(tmp_path / "original", tmp_path / "copy")
    (copy / "data/link").symlink_to(copy / "password")
    monkeypatch.setattr(os_account, "user_namespaces_work", lambda: False)
    with EmbeddedPostgres(copy) as address, psycopg.connect(address.dsn) as connection:
        assert connection.execute("TABLE kept").fetchall() == [(1,)]
    assert (copy / "password").stat().st_uid == 0


@needs_root
def test_a_private_directory_is_reported_on_a_system_without_proc(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(os_account, "user_namespaces_work", lambda: False)
    monkeypatch.setattr(os_account, "DESCRIPTORS", tmp_path / "missing")
    with pytest.raises(Misconfigured, match=r"`nobody` cannot access .* Run Orderwright as an ordinary user"):
        EmbeddedPostgres(tmp_path / "server").start()


def test_a_link_in_place_of_the_socket_directory_is_rejected(public_directory: Path, tmp_path: Path) -> None:
    (public_directory / "run").symlink_to(tmp_path)
    with pytest.raises(Misconfigured, match=r"socket directory .* cannot be used"):
        EmbeddedPostgres(public_directory).start()
