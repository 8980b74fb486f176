"""Threads that die or cannot be had: the process says so and ends, and does not go on as half of itself."""

import subprocess
import sys
import threading

import pytest
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app

PROGRAM = """
import threading
from orderwright.entrypoints.cli.thread_errors import exit_on_thread_error

def die():
    raise {error}("in a thread")

def run():
    threading.Thread(target=die).start()
    threading.Event().wait({patience})
"""
DURING = PROGRAM + "\nwith exit_on_thread_error():\n    run()\n"
AFTER = PROGRAM + "\nwith exit_on_thread_error():\n    pass\nrun()\n"


def end_of(program: str, error: str, patience: float) -> "subprocess.CompletedProcess[str]":
    command = [sys.executable, "-c", program.format(error=error, patience=patience)]
    return subprocess.run(command, check=False, capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize("error", ["KeyError", "SystemExit"])
def test_a_thread_that_dies_takes_its_process_with_it(error: str) -> None:
    died = end_of(DURING, error, patience=50)
    assert died.returncode == 1
    assert "in a thread" in died.stdout + died.stderr


def test_a_thread_that_dies_when_the_role_is_over_changes_nothing() -> None:
    assert end_of(AFTER, "KeyError", patience=0.1).returncode == 0


def test_a_system_that_gives_no_thread_is_told_in_one_sentence(database: str) -> None:
    before = threading.stack_size(1 << 47)  # more than there are addresses
    try:
        called = CliRunner().invoke(app, ["orders", "list"], env={"DATABASE_URL": database})
    finally:
        threading.stack_size(before)
    assert called.exit_code == 1
    assert called.stderr.startswith("orderwright: the system gives this process no more threads")
    assert called.stderr.count("\n") == 1
