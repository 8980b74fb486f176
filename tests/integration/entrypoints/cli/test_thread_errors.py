"""The process reports an error and exits if a thread crashes or cannot start."""

import subprocess
import sys
import threading

import pytest
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app

PROGRAM = """
import threading
from orderwright.entrypoints.cli.background_processes import exit_on_thread_error

def die():
    raise {error}("in a thread")

def run():
    threading.Thread(target=die).start()
    threading.Event().wait({timeout})
"""
DURING = PROGRAM + "\nwith exit_on_thread_error():\n    run()\n"
AFTER = PROGRAM + "\nwith exit_on_thread_error():\n    pass\nrun()\n"


def run_script(program: str, error: str, timeout: float) -> "subprocess.CompletedProcess[str]":
    command = [sys.executable, "-c", program.format(error=error, timeout=timeout)]
    return subprocess.run(command, check=False, capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize("error", ["KeyError", "SystemExit"])
def test_unhandled_thread_exception_exits_the_process(error: str) -> None:
    result = run_script(DURING, error, timeout=50)
    assert result.returncode == 1
    assert "in a thread" in result.stdout + result.stderr


def test_thread_exception_after_the_block_does_not_exit() -> None:
    assert run_script(AFTER, "KeyError", timeout=0.1).returncode == 0


def test_thread_limit_is_reported_on_one_line(database: str) -> None:
    before = threading.stack_size(1 << 47)  # larger than the address space
    try:
        result = CliRunner().invoke(app, ["orders", "list"], env={"DATABASE_URL": database})
    finally:
        threading.stack_size(before)
    assert result.exit_code == 1
    assert result.stderr.startswith("orderwright: cannot start a thread")
    assert result.stderr.count("\n") == 1
