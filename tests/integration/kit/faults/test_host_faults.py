"""Tests for network, disk and clock fault injection. Skipped without root or the required tools."""

import errno
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from tests.kit.faults import disk, network_namespace, power
from tests.kit.faults.clocks import Clock
from tests.kit.paths import ROOT

pytestmark = pytest.mark.night

CONNECT_SCRIPT = "import socket, sys; socket.create_connection(('127.0.0.1', int(sys.argv[1])), timeout=1).close()"
CLOCK_SCRIPT = """
import sys, threading
from pathlib import Path
from tests.kit.faults.clocks import follow
follow(Path(sys.argv[1]))
threading.Event().wait(60)
"""


@pytest.mark.skipif(bool(network_namespace.skip_reason()), reason=network_namespace.skip_reason())
def test_namespace_reaches_bridged_ports_unless_packets_are_dropped() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, network_namespace.NetworkNamespace() as namespace:
        port = server.getsockname()[1]
        assert not reaches(namespace, port)
        namespace.bridge(port)
        assert reaches(namespace, port)
        namespace.drop_packets()
        assert not reaches(namespace, port)
        namespace.heal()
        assert reaches(namespace, port)


def reaches(namespace: network_namespace.NetworkNamespace, port: int) -> bool:
    command = [*namespace.prefix, sys.executable, "-c", CONNECT_SCRIPT, str(port)]
    return subprocess.run(command, capture_output=True, timeout=20, check=False).returncode == 0


@pytest.mark.skipif(bool(disk.skip_reason()), reason=disk.skip_reason())
def test_filled_disk_has_no_free_space_until_the_block_exits(tmp_path: Path) -> None:
    folder = tmp_path / "disk"
    with disk.small_disk(folder, 2):
        with disk.filled(folder):
            assert disk.free_bytes(folder) == 0
            with pytest.raises(OSError, match="No space") as full:
                (folder / "more").write_bytes(b"x" * 65536)
            assert full.value.errno == errno.ENOSPC
        (folder / "more").write_bytes(b"x" * 65536)
    assert list(folder.iterdir()) == []


@pytest.mark.skipif(bool(disk.skip_reason()), reason=disk.skip_reason())
def test_a_file_with_reserved_space_grows_on_a_full_disk(tmp_path: Path) -> None:
    log = tmp_path / "disk" / "log"
    with disk.small_disk(log.parent, 2):
        log.write_bytes(b"start")
        disk.reserve(log, 1)
        with disk.filled(log.parent), log.open("ab") as file:
            file.write(b"x" * 65536)
        assert log.read_bytes() == b"start" + b"x" * 65536


@pytest.mark.skipif(bool(power.skip_reason()), reason=power.skip_reason())
def test_power_failure_loses_only_unsynced_writes(tmp_path: Path) -> None:
    folder = tmp_path / "disk"
    with power.disk(tmp_path / "image", folder, 16) as mounted:
        (folder / "kept").write_text("kept")
        mounted.synchronize()
        (folder / "lost").write_text("lost")
        mounted.lose_power()
        with pytest.raises(OSError, match=r"Input/output error|Read-only"):
            (folder / "late").write_text("late")
        mounted.restore_power()
        assert (folder / "kept").read_text() == "kept"
        assert not (folder / "lost").exists()


def test_process_applies_and_reports_a_clock_offset(tmp_path: Path) -> None:
    clock = Clock(tmp_path / "clock")
    process = subprocess.Popen([sys.executable, "-c", CLOCK_SCRIPT, str(tmp_path / "clock")], cwd=ROOT)
    try:
        clock.jump(3600.0)
        assert clock.observed_offset_s() == pytest.approx(3600.0, abs=60)
        clock.jump(-3600.0)
        assert clock.observed_offset_s() == pytest.approx(-3600.0, abs=60)
    finally:
        process.kill()
        process.wait(10)
