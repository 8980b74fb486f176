"""Tests for locating and downloading PostgreSQL binaries, using a local conda channel."""

import asyncio
import hashlib
import io
import json
import os
import shutil
import subprocess
import tarfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.embedded import binaries, conda_forge
from orderwright.infrastructure.embedded.binaries import find_binaries
from orderwright.infrastructure.embedded.os_account import NOBODY, Account
from tests.kit.logs import capture_logs
from tests.kit.servers.scripted_server import Peer, ScriptedServer

pytest.importorskip("rattler", reason="the extra `embedded` is for Linux with glibc and macOS")


def fake_binary(version: str) -> bytes:
    return f"#!/bin/sh\necho 'postgres (PostgreSQL) {version}'\n".encode()


def install_fake_binaries(directory: Path, version: str) -> Path:
    directory.mkdir(parents=True)
    for name in ("postgres", "initdb"):
        (directory / name).write_bytes(fake_binary(version))
        (directory / name).chmod(0o755)
    return directory


def make_channel(root: Path, version: str) -> str:
    """Create a channel with one package that contains fake `postgres` and `initdb` binaries."""
    from rattler.index import index_fs

    script = fake_binary(version)
    index = {
        "name": "postgresql",
        "version": version,
        "build": "ours",
        "build_number": 0,
        "depends": [],
        "subdir": "noarch",
    }
    metadata = {"path_type": "hardlink", "sha256": hashlib.sha256(script).hexdigest(), "size_in_bytes": len(script)}
    paths = {"paths_version": 1, "paths": [{"_path": f"bin/{name}", **metadata} for name in ("initdb", "postgres")]}
    files = {
        "info/index.json": json.dumps({**index, "noarch": "generic"}).encode(),
        "info/paths.json": json.dumps(paths).encode(),
        "bin/initdb": script,
        "bin/postgres": script,
    }
    (root / "noarch").mkdir(parents=True)
    with tarfile.open(root / "noarch" / f"postgresql-{version}-ours.tar.bz2", "w:bz2") as package:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            package.addfile(entry, io.BytesIO(content))
    asyncio.run(index_fs(root))
    return root.as_uri()


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """Simulate a machine without PostgreSQL and return its system installation directory."""
    monkeypatch.setattr(binaries, "choose_account", Account)
    monkeypatch.setattr(binaries, "WHEELS", ())
    monkeypatch.setattr(binaries, "SYSTEM_DIRECTORIES", (str(tmp_path / "machine"),))
    monkeypatch.setattr(shutil, "which", lambda _: None)
    monkeypatch.setattr(conda_forge, "install_directories", lambda: iter([tmp_path / "environment" / "postgresql-18"]))
    monkeypatch.setattr(conda_forge, "CHANNEL", (tmp_path / "nothing").as_uri())
    monkeypatch.setenv("RATTLER_CACHE_DIR", str(tmp_path / "cache"))
    return tmp_path / "machine"


@pytest.fixture
def channel(machine: Path, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Path]:
    monkeypatch.setattr(conda_forge, "CHANNEL", make_channel(tmp_path / "channel", "18.7"))
    return tmp_path / "channel"


def test_concurrent_callers_download_only_once(channel: Path) -> None:
    with capture_logs() as logs, ThreadPoolExecutor(4) as pool:
        found = {*pool.map(lambda _: find_binaries(), range(4))}
    assert [entry["event"] for entry in logs] == ["fetching PostgreSQL from conda-forge"]
    shutil.rmtree(channel)
    assert {find_binaries()} == found


def test_interrupted_download_is_repeated(channel: Path) -> None:
    directory = find_binaries().directory
    (directory / "initdb").unlink()
    (directory.parent / conda_forge.COMPLETE_MARKER).unlink()
    assert (find_binaries().directory / "initdb").exists()


def test_existing_data_uses_matching_binaries_without_a_download(machine: Path) -> None:
    install_fake_binaries(machine / "15" / "bin", "15.14")
    install_fake_binaries(machine / "18" / "bin", "18.1")
    with capture_logs() as logs:
        assert [find_binaries(major).major for major in (15, 18)] == [15, 18]
    assert logs == []


def test_the_wheel_of_an_earlier_release_still_opens_its_data(
    machine: Path, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    wheel = tmp_path / "packages" / "former_wheel"
    programs = install_fake_binaries(wheel / "pginstall" / "bin", "18.6")
    (wheel / "__init__.py").touch()
    monkeypatch.syspath_prepend(wheel.parent)
    monkeypatch.setattr(binaries, "WHEELS", ("former_wheel",))
    assert find_binaries(18).directory == programs


def test_new_data_prefers_conda_forge_to_system_binaries(channel: Path, machine: Path) -> None:
    install_fake_binaries(machine / "15" / "bin", "15.14")
    assert find_binaries().major == 18


def test_unreachable_channel_is_logged_and_system_binaries_are_used(machine: Path) -> None:
    install_fake_binaries(machine / "15" / "bin", "15.14")
    with capture_logs() as logs:
        assert find_binaries().major == 15
    assert logs[-1]["event"] == "PostgreSQL could not be fetched from conda-forge"
    assert logs[-1]["reason"]


def test_a_silent_channel_delays_only_the_first_new_database(machine: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    install_fake_binaries(machine / "15" / "bin", "15.14")
    monkeypatch.setattr(conda_forge, "_ANSWER_TIMEOUT_S", 0.2)
    with closing(ScriptedServer(Peer.freeze)) as server, capture_logs() as logs:
        monkeypatch.setattr(conda_forge, "CHANNEL", f"{server.url}/conda-forge")
        assert [find_binaries().major for _ in range(2)] == [15, 15]
    _, first, second = logs
    assert "did not answer" in first["reason"]
    assert "an earlier attempt timed out" in second["reason"]


def test_a_download_may_take_longer_than_the_wait_for_an_answer(machine, channel, monkeypatch) -> None:
    import rattler

    install_fake_binaries(machine / "15" / "bin", "15.14")
    install = rattler.install

    async def install_an_hour_later(*arguments, **options):
        loop = asyncio.get_running_loop()
        now = loop.time
        monkeypatch.setattr(loop, "time", lambda: now() + 3600)
        await install(*arguments, **options)

    monkeypatch.setattr(conda_forge, "DOWNLOAD_TIMEOUT_S", 7200)
    monkeypatch.setattr(rattler, "install", install_an_hour_later)
    assert find_binaries().major == 18


@pytest.mark.parametrize("reason", ["no other server", "existing data", "the marker was deleted"])
def test_a_download_that_timed_out_is_tried_again(
    machine: Path, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, reason: str
) -> None:
    install_fake_binaries(machine / "15" / "bin", "15.14")
    with closing(ScriptedServer(Peer.freeze)) as server, monkeypatch.context() as patch:
        patch.setattr(conda_forge, "_ANSWER_TIMEOUT_S", 0.2)
        patch.setattr(conda_forge, "CHANNEL", f"{server.url}/conda-forge")
        find_binaries()
    monkeypatch.setattr(conda_forge, "CHANNEL", make_channel(tmp_path / "channel", "18.7"))
    with capture_logs() as logs:
        assert find_binaries().major == 15
    if reason == "no other server":
        shutil.rmtree(machine)
    if reason == "the marker was deleted":
        Path(logs[-1]["reason"].partition("delete ")[2].removesuffix(" to try again")).unlink()
    assert find_binaries(18 if reason == "existing data" else None).major == 18
    assert find_binaries().major == 18


def test_a_download_that_failed_at_once_is_tried_for_the_next_database(machine, monkeypatch, tmp_path) -> None:
    install_fake_binaries(machine / "15" / "bin", "15.14")
    assert find_binaries().major == 15
    monkeypatch.setattr(conda_forge, "CHANNEL", make_channel(tmp_path / "channel", "18.7"))
    assert find_binaries().major == 18


def test_one_message_names_the_failed_download_and_the_install_command(machine: Path) -> None:
    with capture_logs() as logs, pytest.raises(Misconfigured, match="from conda-forge .*apt install postgresql"):
        find_binaries()
    assert [entry["event"] for entry in logs] == ["fetching PostgreSQL from conda-forge"]
    install_fake_binaries(machine / "15" / "bin", "15.14")
    assert find_binaries().major == 15


def test_downloaded_binaries_that_cannot_run_are_rejected(
    machine: Path, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(conda_forge, "CHANNEL", make_channel(tmp_path / "channel", "18.7"))
    monkeypatch.setattr(binaries, "inspect", lambda _: None)
    with pytest.raises(Misconfigured, match="do not run on this machine"):
        find_binaries()


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can switch users")
def test_an_account_that_cannot_enter_the_environment_gets_its_own_download(
    channel: Path, monkeypatch: pytest.MonkeyPatch, public_directory: Path
) -> None:
    monkeypatch.setattr(conda_forge, "SYSTEM_CACHE", public_directory / "cache")
    nobody = Account(owner=(NOBODY, NOBODY))
    umask = os.umask(0o077)
    try:
        private = find_binaries()
        public = find_binaries(account=nobody)
    finally:
        os.umask(umask)
    subprocess.run([public.postgres], check=True, **nobody.process_options())
    shutil.rmtree(channel)
    assert (find_binaries(), find_binaries(18, account=nobody)) == (private, public)


def test_read_only_environment_falls_back_to_the_user_directory(
    channel: Path, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    (tmp_path / "closed").touch()  # even root cannot create a directory below a file
    monkeypatch.setattr(
        conda_forge, "install_directories", lambda: iter([tmp_path / "closed" / "a" / "b", tmp_path / "home" / "b"])
    )
    assert find_binaries().directory == tmp_path / "home" / "b" / "bin"
