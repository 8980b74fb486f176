"""Every command can be found, explains itself, and is quick about it."""

import subprocess
import sys
from collections.abc import Iterator
from importlib.metadata import version
from typing import Any

import pytest
import typer.main
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app

GROUPS = {
    "orders": {"list", "show", "timeline", "cancel", "hold", "release", "change", "collect", "parcel"},
    "parcels": {"list", "shipped", "short"},
    "payments": {"refund", "withdraw", "refund-failed"},
    "customers": {"erase", "export", "encrypt", "master-key", "rewrap"},
    "stock": {"receive", "adjust", "show"},
    "migrate": {"up", "status", "check", "wait", "sql", "grants"},
    "jobs": {"list", "rebuild", "audit"},
    "health": {"live", "ready"},
    "leases": {"list"},
    "settings": {"get", "set", "unset", "rollback", "restore", "history", "diff", "watch"},
    "broker": {"check", "definitions", "setup"},
    "projections": {"status", "partition"},
    "breakers": {"list", "history", "open", "close", "auto"},
    "users": {"add", "list", "remove", "password", "role"},
    "config": {"show"},
    "schemas": {"export"},
    "services": {"check", "openapi"},
    "dlq": {"list", "groups", "show", "export", "retry", "discard", "restore", "edit", "resolve"},
}
SINGLE = {
    "reconcile",
    *("demo", "dev", "submit", "replay", "doctor"),
    *("worker", "relay", "projector", "intake", "dlq-consumer", "alerts", "web", "simulator"),
}
SLOW_TO_IMPORT = ("kombu", "psycopg", "pydantic", "structlog", "orderwright.entrypoints.bootstrap", "urllib3")


def paths(command: Any, before: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    """Every command's place in the tree."""
    yield before
    for name, child in getattr(command, "commands", {}).items():
        yield from paths(child, (*before, name))


COMMAND = typer.main.get_command(app)
EVERY = sorted(paths(COMMAND))


def test_the_tree_of_commands_is_what_the_manual_promises() -> None:
    assert set(EVERY) == {
        (),
        *((name,) for name in SINGLE | GROUPS.keys()),
        *((group, name) for group, names in GROUPS.items() for name in names),
    }


def test_the_program_says_which_release_it_is() -> None:
    told = subprocess.run(
        [sys.executable, "-m", "orderwright", "--version"], capture_output=True, text=True, check=True
    )
    assert told.stdout == f"orderwright {version('orderwright')}\n"


def test_a_probe_explains_itself_although_it_is_answered_before_all_other_commands() -> None:
    asked = [sys.executable, "-m", "orderwright", "health", "ready", "--help"]
    assert "Usage: orderwright health ready" in subprocess.run(asked, capture_output=True, text=True, check=True).stdout


@pytest.mark.parametrize("path", EVERY, ids=" ".join)
def test_every_command_explains_itself_and_lists_what_it_holds(
    path: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("typer.testing._get_command", lambda _: COMMAND)  # building it takes most of the time
    result = CliRunner().invoke(app, [*path, "--help"], env={"COLUMNS": "200", "TERM": "dumb"})
    assert result.exit_code == 0
    assert result.exception is None
    assert "Usage:" in result.output
    for child in EVERY:
        if child[:-1] == path and child:
            assert child[-1] in result.output


def test_help_imports_nothing_that_is_slow() -> None:
    code = (
        "import sys; sys.argv = ['orderwright', '--help']\n"
        "from orderwright.entrypoints.cli import main\n"
        "try: main()\n"
        f"finally: print([name for name in {SLOW_TO_IMPORT!r} if name in sys.modules], file=sys.stderr)"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=60, check=True)
    assert done.stderr.strip() == "[]"


def test_an_unknown_command_is_a_usage_error() -> None:
    assert CliRunner().invoke(app, ["ordres"]).exit_code == 2


def test_completion_can_be_installed() -> None:
    assert "--install-completion" in CliRunner().invoke(app, ["--help"]).output
