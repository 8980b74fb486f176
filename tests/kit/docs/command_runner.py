"""Run documented CLI commands and check that they restore the state they change.

Commands run in-process to avoid startup time. Only commands that end in `&` get a subprocess.
"""

import json
import os
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg
import pytest
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app
from tests.kit.docs.page import Page
from tests.kit.waiting import await_that

PROGRAM = Path(sys.executable).with_name("orderwright")
TIMEOUT_S = 60.0


class CommandRunner:
    """A minimal shell with its own working directory and database."""

    def __init__(self, directory: Path, database: str, patch: pytest.MonkeyPatch) -> None:
        self._directory = directory
        self._database = database
        self._patch = patch
        self._roles: list[subprocess.Popen[bytes]] = []
        patch.chdir(directory)
        patch.setenv("DATABASE_URL", database)
        # Otherwise, logging would keep a stream that CliRunner closes after each command.
        patch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)

    def run_pages(self, *pages: Page) -> str:
        """Run all shell blocks of the pages and return their output."""
        output = ""
        for page in pages:
            page.write_files(self._directory)
            output += self.run("".join(page.blocks("sh")))
        return output

    def run(self, block: str) -> str:
        """Run each line and assert that it succeeds, unless it ends in `|| true`."""
        return "".join(self._run_line(shlex.split(line, comments=True)) for line in block.splitlines())

    def _run_line(self, words: list[str]) -> str:
        match words:
            case ["orderwright", *arguments, "&"]:
                self._start(arguments)
            case ["orderwright", *arguments, "||", "true"]:
                return self.call(*arguments)[1]
            case ["orderwright", *arguments, ">", file]:
                (self._directory / file).write_text(self._run_line(["orderwright", *arguments]), encoding="utf-8")
            case ["orderwright", *arguments]:
                code, out, err = self.call(*arguments)
                assert code == 0, f"{shlex.join(words)}: exit code {code}\n{out}{err}"
                return out
            case ["export", setting]:
                self._patch.setenv(*setting.split("=", 1))
            case ["kill", "$(jobs", "-p)"]:
                self.stop()
            case _:
                assert not words, f"unsupported command: {shlex.join(words)}"
        return ""

    def _start(self, arguments: list[str]) -> None:
        """Start a role and wait for its heartbeat. The simulator has no heartbeat."""
        runtime_dir = self._directory / f"role-{len(self._roles)}"
        runtime_dir.mkdir()
        environment = {**os.environ, "ORDERWRIGHT_RUNTIME_DIR": str(runtime_dir)}
        self._roles.append(subprocess.Popen([PROGRAM, *arguments], env=environment, stderr=subprocess.DEVNULL))
        await_that(lambda: arguments[0] == "simulator" or any(runtime_dir.iterdir()), within_s=TIMEOUT_S)

    def call(self, *arguments: str) -> tuple[int, str, str]:
        """Run one command and return its exit code, stdout and stderr."""
        result = CliRunner().invoke(app, arguments)
        if result.exception is not None and not isinstance(result.exception, SystemExit):
            raise result.exception
        return result.exit_code, result.stdout, result.stderr

    def json(self, *arguments: str) -> Any:
        return json.loads(self.run(shlex.join(["orderwright", *arguments, "--json"])))

    def stop(self) -> None:
        """Stop the background processes and assert that they exit cleanly."""
        for role in self._roles:
            role.terminate()
        codes = [role.wait(TIMEOUT_S) for role in self._roles]
        self._roles.clear()
        assert not any(codes), codes

    def kill(self) -> None:
        """Kill any remaining background processes."""
        for role in self._roles:
            role.kill()
            role.wait(TIMEOUT_S)

    @contextmanager
    def assert_state_restored(self) -> Iterator[None]:
        """Assert that the block leaves settings, breakers, holds, partitions and running roles unchanged."""
        before, roles = self._state(), len(self._roles)
        yield
        deadline = time.monotonic() + TIMEOUT_S
        while (after := self._state()) != before and time.monotonic() < deadline:
            pass  # a breaker closes when the next orders are served
        changed = {name: (before[name], after[name]) for name in before if before[name] != after[name]}
        assert not changed, changed
        assert len(self._roles) == roles, "background processes were left running"

    def _state(self) -> dict[str, Any]:
        with psycopg.connect(self._database) as connection:
            partitions = connection.execute("SELECT role, partitions FROM role_partitions ORDER BY role").fetchall()
        return {
            "settings": {row["setting"]: (row["value"], row["origin"]) for row in self.json("settings", "get")},
            "breakers": {row["dependency"]: (row["state"], row["forced"]) for row in self.json("breakers", "list")},
            "read models": {row["name"]: row["partitions"] for row in self.json("projections", "status")},
            "relays": partitions,
            "held": [row["order_id"] for row in self.json("orders", "list") if row["holds"]],
        }


@contextmanager
def command_runner(directory: Path, database: str) -> Iterator[CommandRunner]:
    """Yield a command runner and kill its background processes on exit."""
    with pytest.MonkeyPatch.context() as patch:
        runner = CommandRunner(directory, database, patch)
        try:
            yield runner
        finally:
            runner.kill()
