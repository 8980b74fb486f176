"""`orderwright submit` with unusual files and streams."""

import json
import os
import re
import signal
import subprocess
from pathlib import Path

import pytest

from tests.kit.program import COMMAND, ProcessResult, Program, assert_no_traceback, order_file, order_line
from tests.kit.waiting import await_that


def test_a_file_that_does_not_exist_is_a_usage_error(program: Program) -> None:
    result = program.call("submit", "nowhere.jsonl")
    assert (result.code, result.out) == (2, "")
    assert "nowhere.jsonl cannot be read" in result.err


def test_characters_that_the_locale_lacks_are_escaped(program: Program, tmp_path: Path) -> None:
    (tmp_path / "o.jsonl").write_text(json.dumps(json.loads(order_line(1)) | {"order_id": "Zo\u00eb"}))
    ascii_locale = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    run = subprocess.run(
        [*COMMAND, "submit", tmp_path / "o.jsonl", "--dry-run"],
        env={**program.environment, **ascii_locale},
        capture_output=True,
        timeout=60,
        check=True,
    )
    assert run.stdout.startswith(b"Zo\\u00eb")


def test_directory_is_a_usage_error(program: Program, tmp_path: Path) -> None:
    assert program.call("submit", tmp_path).code == 2


@pytest.mark.skipif(os.geteuid() == 0, reason="root may read everything")
def test_a_file_without_permission_is_a_usage_error(program: Program, tmp_path: Path) -> None:
    order_file(tmp_path / "o.jsonl", 1).chmod(0)
    result = program.call("submit", "o.jsonl")
    assert result.code == 2
    assert "Permission denied" in result.err


def test_endless_input_is_rejected(program: Program) -> None:
    result = program.call("submit", "/dev/zero")
    assert result.code == 1
    assert "nothing was submitted: line 1 " in result.err


def test_a_fifo_is_read_to_its_end(program: Program, tmp_path: Path) -> None:
    fifo = tmp_path / "fifo"
    os.mkfifo(fifo)
    with subprocess.Popen(["sh", "-c", 'printf "%s\\n" "$0" > "$1"', order_line(1), fifo]):
        result = program.call("submit", fifo, "--json")
    assert result.json()["accepted"] == 1


def test_windows_line_ends_and_a_last_line_without_end_are_read(program: Program, tmp_path: Path) -> None:
    (tmp_path / "o.jsonl").write_bytes(order_line(1) + b"\r\n\r\n" + order_line(2))
    result = program.call("submit", "o.jsonl", "--json")
    assert (result.code, result.json()["accepted"]) == (0, 2)


def test_invalid_line_is_reported_and_the_rest_is_accepted(program: Program, tmp_path: Path) -> None:
    lines = [order_line(number) for number in range(2_000)]
    lines[1_234] = order_line(1_234, total=1)
    (tmp_path / "o.jsonl").write_bytes(b"\n".join(lines))
    result = program.call("submit", "o.jsonl", "--rejects", "bad.jsonl", "--json")
    assert result.code == 4
    assert result.json() == {
        "read": 2_000,
        "accepted": 1_999,
        "already_known": 0,
        "differing": 0,
        "refused": 1,
        "unknown": 0,
    }
    assert "line 1235 (A-1234): total" in result.err
    assert json.loads((tmp_path / "bad.jsonl").read_text())["line"] == 1_235


def test_the_rejects_may_not_overwrite_the_orders(program: Program, tmp_path: Path) -> None:
    path = order_file(tmp_path / "o.jsonl", 1)
    assert program.call("submit", "o.jsonl", "--rejects", "./o.jsonl").code == 2
    assert path.stat().st_size > 0


def test_resubmission_is_idempotent(program: Program, tmp_path: Path) -> None:
    order_file(tmp_path / "o.jsonl", 3)
    program.call("submit", "o.jsonl")
    result = program.call("submit", "o.jsonl", "--json")
    assert (result.code, result.json()["already_known"]) == (0, 3)


def test_the_standard_input_is_read(program: Program) -> None:
    result = program.call("submit", "-", "--output", "jsonl", stdin=order_line(1) + b"\n")
    assert result.json()["accepted"] == 1


def test_closed_standard_input_is_reported(program: Program) -> None:
    shell = subprocess.run(
        ["sh", "-c", 'exec "$@" 0<&-', "sh", *COMMAND, "submit", "-"],
        cwd=program.folder,
        env=program.environment,
        capture_output=True,
        timeout=60,
        check=False,
    )
    result = assert_no_traceback(ProcessResult(shell.returncode, shell.stdout.decode(), shell.stderr.decode()))
    assert result.code != 0
    assert "standard input" in result.err


def test_broken_output_pipe_is_not_an_error(program: Program, tmp_path: Path) -> None:
    order_file(tmp_path / "o.jsonl", 200)
    program.call("submit", "o.jsonl")
    shell = subprocess.run(
        ["bash", "-c", 'set -o pipefail; "$@" | head -1', "bash", *COMMAND, "jobs", "list", "--output", "jsonl"],
        cwd=program.folder,
        env=program.environment,
        capture_output=True,
        timeout=60,
        check=False,
    )
    assert (shell.returncode, shell.stderr) == (0, b"")
    assert json.loads(shell.stdout)["step"] == "risk"


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupted_submission_says_how_many_were_accepted(
    program: Program, tmp_path: Path, number: signal.Signals
) -> None:
    order_file(tmp_path / "o.jsonl", 5_000)
    with program.running("submit", "o.jsonl", "--rate", "20", "--json") as submit:
        await_that(lambda: bool(program.call("jobs", "list", "--json").json()))
        result = submit.stop(number)
    assert result.code == 130
    report = json.loads(result.err.strip().splitlines()[-1])
    assert 0 < report["accepted"] < 5_000
    assert f"interrupted: {report['accepted']} orders were accepted" in result.err


def test_unavailable_database_exits_with_5(standalone: Program, tmp_path: Path) -> None:
    order_file(tmp_path / "o.jsonl", 1)
    result = standalone.call("submit", "o.jsonl", DATABASE_URL="host=127.0.0.1 port=9 dbname=x connect_timeout=2")
    assert result.code == 5
    assert "doctor" in result.err


def test_control_characters_in_a_file_name_are_not_printed(program: Program) -> None:
    result = program.call("submit", b"\xff\x1b[31m.jsonl")
    assert result.code == 2
    assert "\x1b" not in result.err


@pytest.mark.parametrize(
    ("script", "cause"),
    [("yes x | tr -d '\\n' | \"$@\"", "does not end"), ("ulimit -f 100; yes '{}' | \"$@\"", "TMPDIR")],
    ids=["endless-line", "no-room"],
)
def test_a_pipe_that_cannot_be_copied_is_refused(program, script, cause):
    command = ["bash", "-c", script, "-", *COMMAND, "submit", "-"]
    result = subprocess.run(command, env=program.environment, capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == 1
    assert re.search(f"nothing was submitted: .*{cause}", result.stderr)
