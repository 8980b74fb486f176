"""A reader who types every command of a page, in order, and whose installation must be afterwards as it was before.

Commands run in this process, since one of its own takes each a second. Only what ends in `&` gets one.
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
from tests.docs.page import Page
from tests.waiting import await_that

PROGRAM = Path(sys.executable).with_name("orderwright")
WAY_S = 60.0


class Reader:
    """In a folder of their own, with a database."""

    def __init__(self, folder: Path, database: str, patch: pytest.MonkeyPatch) -> None:
        self._folder = folder
        self._database = database
        self._patch = patch
        self._roles: list[subprocess.Popen[bytes]] = []
        patch.chdir(folder)
        patch.setenv("DATABASE_URL", database)
        # logs would go on to a stream that ends with its call
        patch.setattr("orderwright.application.support.logs.configure", lambda **_: None)

    def read(self, *pages: Page) -> str:
        """Do what they say; returns what was printed."""
        said = ""
        for page in pages:
            page.write_files(self._folder)
            said += self.type("".join(page.blocks("sh")))
        return said

    def type(self, block: str) -> str:
        """Each line has to succeed, unless it says `|| true`."""
        return "".join(self._type(shlex.split(line, comments=True)) for line in block.splitlines())

    def _type(self, words: list[str]) -> str:
        match words:
            case ["orderwright", *arguments, "&"]:
                self._start(arguments)
            case ["orderwright", *arguments, "||", "true"]:
                return self.call(*arguments)[1]
            case ["orderwright", *arguments]:
                code, out, err = self.call(*arguments)
                assert code == 0, f"{shlex.join(words)}: exit code {code}\n{out}{err}"
                return out
            case ["export", setting]:
                self._patch.setenv(*setting.split("=", 1))
            case ["kill", "$(jobs", "-p)"]:
                self.end()
            case _:
                assert not words, f"the reader cannot type {shlex.join(words)}"
        return ""

    def _start(self, arguments: list[str]) -> None:
        """People wait until it runs, which its heartbeat shows; only the simulator has none."""
        beats = self._folder / f"role-{len(self._roles)}"
        beats.mkdir()
        environment = {**os.environ, "ORDERWRIGHT_RUNTIME_DIR": str(beats)}
        self._roles.append(subprocess.Popen([PROGRAM, *arguments], env=environment, stderr=subprocess.DEVNULL))
        await_that(lambda: arguments[0] == "simulator" or any(beats.iterdir()), within_s=WAY_S)

    def call(self, *arguments: str) -> tuple[int, str, str]:
        """Exit code, output and messages."""
        done = CliRunner().invoke(app, arguments)
        if done.exception is not None and not isinstance(done.exception, SystemExit):
            raise done.exception
        return done.exit_code, done.stdout, done.stderr

    def json(self, *arguments: str) -> Any:
        return json.loads(self.type(shlex.join(["orderwright", *arguments, "--json"])))

    def end(self) -> None:
        """All that was started ends well when it is asked to."""
        for role in self._roles:
            role.terminate()
        codes = [role.wait(WAY_S) for role in self._roles]
        self._roles.clear()
        assert not any(codes), codes

    def leave(self) -> None:
        """Whatever still runs is of no use to anybody."""
        for role in self._roles:
            role.kill()
            role.wait(WAY_S)

    @contextmanager
    def leaves_all_as_it_was(self) -> Iterator[None]:
        """Settings, pauses, breakers, holds, partitions and running roles."""
        before, roles = self._state(), len(self._roles)
        yield
        until = time.monotonic() + WAY_S
        while (after := self._state()) != before and time.monotonic() < until:
            pass  # a breaker closes when the next orders are served
        changed = {name: (before[name], after[name]) for name in before if before[name] != after[name]}
        assert not changed, changed
        assert len(self._roles) == roles, "not all that was started was stopped"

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
def reader(folder: Path, database: str) -> Iterator[Reader]:
    """One who leaves no process behind."""
    with pytest.MonkeyPatch.context() as patch:
        someone = Reader(folder, database, patch)
        try:
            yield someone
        finally:
            someone.leave()
