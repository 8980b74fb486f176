"""The process reports an error and exits if one of its own threads crashes or cannot start."""

import re
import subprocess
import sys
import threading
from pathlib import Path

import pytest
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app

PROGRAM = """
import threading
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.entrypoints.cli.background_processes import exit_on_thread_error

def die():
    raise {error}("the message")

def run():
    thread = {thread}(target=die, name="dying")
    thread.start()
    thread.join()
"""
DURING = PROGRAM + "\nwith exit_on_thread_error():\n    run()\n"
AFTER = PROGRAM + "\nwith exit_on_thread_error():\n    pass\nrun()\n"


def run_script(program: str, error: str, thread: str = "OwnThread") -> "subprocess.CompletedProcess[str]":
    command = [sys.executable, "-c", program.format(error=error, thread=thread)]
    return subprocess.run(command, check=False, capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize("error", ["KeyError", "SystemExit"])
def test_unhandled_thread_exception_exits_the_process(error: str) -> None:
    result = run_script(DURING, error)
    assert result.returncode == 1
    assert "the message" in result.stdout + result.stderr


def test_an_exception_in_a_thread_of_the_shop_is_logged_without_its_message() -> None:
    result = run_script(DURING, "KeyError", thread="threading.Thread")
    assert result.returncode == 0
    assert "in die\nKeyError" in result.stderr
    assert "the message" not in result.stdout + result.stderr


def test_the_source_starts_only_its_own_kind_of_thread() -> None:
    root = Path(__file__).parents[4]
    layers = ("application", "entrypoints", "infrastructure", "workers")
    files = [file for layer in layers for file in (root / layer).rglob("*.py") if "simulator" not in file.parts]
    assert [file for file in files if re.search(r"\bThread\(", file.read_text())] == []


def test_thread_exception_after_the_block_does_not_exit() -> None:
    assert run_script(AFTER, "KeyError").returncode == 0


def test_thread_limit_is_reported_on_one_line(database: str) -> None:
    before = threading.stack_size(1 << 47)  # larger than the address space
    try:
        result = CliRunner().invoke(app, ["orders", "list"], env={"DATABASE_URL": database})
    finally:
        threading.stack_size(before)
    assert result.exit_code == 1
    assert result.stderr.startswith("orderwright: cannot start a thread")
    assert result.stderr.count("\n") == 1
