"""Tests for the heartbeat file and the liveness and readiness probes."""

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from orderwright.application.support.diagnostics.heartbeat_probes import RUNTIME_DIR_VARIABLE, Heartbeat, main
from tests.kit.paths import ROOT
from tests.kit.waiting import await_that


class Clock:
    """A manually advanced clock."""

    def __init__(self, now: float = 1000.0) -> None:
        self.now = now

    def __call__(self) -> float:
        return self.now


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    monkeypatch.setattr(time, "monotonic", clock)
    return clock


@pytest.fixture
def heartbeat(clock: Clock, tmp_path: Path) -> Heartbeat:
    return Heartbeat(tmp_path, "worker", live_s=60.0)


def run_probe(probe: str, directory: Path) -> int:
    return main([probe], {RUNTIME_DIR_VARIABLE: str(directory)})


def probe_exit_codes(directory: Path) -> tuple[int, int]:
    return run_probe("live", directory), run_probe("ready", directory)


def test_probes_fail_before_the_first_heartbeat(heartbeat: Heartbeat, tmp_path: Path) -> None:
    assert probe_exit_codes(tmp_path) == (1, 1)


def test_running_loop_with_a_database_is_live_and_ready(heartbeat: Heartbeat, tmp_path: Path) -> None:
    heartbeat.beat(reached=True)
    assert probe_exit_codes(tmp_path) == (0, 0)


def test_hung_loop_fails_both_probes(
    heartbeat: Heartbeat, clock: Clock, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    heartbeat.beat(reached=True)
    clock.now += 61.0
    assert probe_exit_codes(tmp_path) == (1, 1)
    assert "has sent no heartbeat for 61 s (limit 60 s)" in capsys.readouterr().err


def test_database_outage_fails_readiness_but_not_liveness(heartbeat: Heartbeat, clock: Clock, tmp_path: Path) -> None:
    heartbeat.beat(reached=True)
    for _ in range(40):
        clock.now += 1.0
        heartbeat.beat(reached=False)
    assert probe_exit_codes(tmp_path) == (0, 1)
    heartbeat.beat(reached=True)
    assert probe_exit_codes(tmp_path) == (0, 0)


def test_a_short_outage_does_not_end_readiness(heartbeat: Heartbeat, clock: Clock, tmp_path: Path) -> None:
    heartbeat.beat(reached=True)
    clock.now += 10.0
    heartbeat.beat(reached=False)
    assert probe_exit_codes(tmp_path) == (0, 0)


def test_draining_role_is_live_but_not_ready(heartbeat: Heartbeat, tmp_path: Path) -> None:
    heartbeat.beat(reached=True)
    heartbeat.drain()
    heartbeat.beat(reached=True)
    assert probe_exit_codes(tmp_path) == (0, 1)


def test_one_hung_thread_fails_both_probes(heartbeat: Heartbeat, clock: Clock, tmp_path: Path) -> None:
    hangs_since = clock.now
    clock.now += 61.0
    heartbeat.beat(reached=True, at=hangs_since)
    assert probe_exit_codes(tmp_path) == (1, 1)


def test_close_removes_the_heartbeat_file(heartbeat: Heartbeat, tmp_path: Path) -> None:
    heartbeat.beat(reached=True)
    heartbeat.close()
    assert probe_exit_codes(tmp_path) == (1, 1)
    assert not list(tmp_path.iterdir())


def test_new_process_discards_the_previous_heartbeat(heartbeat: Heartbeat, tmp_path: Path) -> None:
    heartbeat.beat(reached=True)
    Heartbeat(tmp_path, "worker", live_s=60.0)
    assert probe_exit_codes(tmp_path) == (1, 1)


def test_a_heartbeat_from_before_a_restart_of_the_machine_is_stale(
    heartbeat: Heartbeat, clock: Clock, tmp_path: Path
) -> None:
    heartbeat.beat(reached=True)
    clock.now = 5.0
    assert probe_exit_codes(tmp_path) == (1, 1)


def test_a_full_disk_does_not_stop_the_loop(
    heartbeat: Heartbeat, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: object, **__: object) -> int:
        raise OSError("no space left on device")

    monkeypatch.setattr(Path, "write_text", full)
    heartbeat.beat(reached=True)
    assert probe_exit_codes(tmp_path) == (1, 1)


def test_corrupt_heartbeat_fails_probes_without_a_traceback(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "worker.heartbeat").write_bytes(b"\xff\x00 nonsense")
    assert probe_exit_codes(tmp_path) == (1, 1)
    assert "cannot be read" in capsys.readouterr().err


@pytest.mark.parametrize("args", [[], ["well"], ["live", "now"], ["live", "--runtime-dir"], ["live"]], ids=" ".join)
def test_invalid_arguments_exit_with_code_2(args: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    assert main(args, {}) == 2
    assert RUNTIME_DIR_VARIABLE in capsys.readouterr().err


def test_the_probe_imports_nothing_but_the_standard_library(tmp_path: Path) -> None:
    Heartbeat(tmp_path, "relay", live_s=60.0).beat(reached=True)
    code = (
        "import sys; sys.argv = ['orderwright', 'health', 'ready', '--runtime-dir', sys.argv[1]]\n"
        "from orderwright.entrypoints.cli import main\n"
        "try: main()\n"
        "except SystemExit as end: assert end.code == 0, end.code\n"
        "loaded = {name.partition('.')[0] for name in sys.modules} - set(sys.stdlib_module_names)\n"
        "assert not {'typer', 'rich', 'pydantic', 'psycopg', 'kombu', 'domain', 'infrastructure'} & loaded, loaded"
    )
    result = subprocess.run(
        [sys.executable, "-c", code, str(tmp_path)], cwd=ROOT, capture_output=True, text=True, timeout=30, check=False
    )
    assert (result.returncode, result.stderr) == (0, "")
    assert "relay" in result.stdout


def test_paused_process_fails_probes_and_clean_exit_removes_the_heartbeat(tmp_path: Path) -> None:
    runtime = tmp_path / "run"
    process = subprocess.Popen(
        [sys.executable, "-m", "orderwright", "simulator", "--data-dir", str(tmp_path)],
        cwd=ROOT,
        env={**os.environ, RUNTIME_DIR_VARIABLE: str(runtime), "ORDERWRIGHT_STUCK_S": "2"},
        stderr=subprocess.DEVNULL,
    )
    try:
        await_that(lambda: probe_exit_codes(runtime) == (0, 0))
        process.send_signal(signal.SIGSTOP)
        await_that(lambda: probe_exit_codes(runtime) == (1, 1))
        process.send_signal(signal.SIGCONT)
        await_that(lambda: probe_exit_codes(runtime) == (0, 0))
        process.terminate()
        assert process.wait(30) == 0
        assert not list(runtime.iterdir())
    finally:
        process.kill()
        process.wait(30)
