"""Pytest fixtures that run the simulator (fake external services) as a subprocess.

def test_something(simulator):  # a new process at simulator.url, with an empty ledger
    simulator.behave(faults={"drop_after": 0.3})
    ...
    assert simulator.summary()["captured"] == {"EUR": 4200}
    assert simulator.rows("SELECT key, amount FROM captures") == [...]
"""

import json
import os
import signal
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

import pytest

from tests.kit.fork_server import SIMULATOR, fork_server
from tests.kit.paths import ROOT
from tests.kit.waiting import await_that

START_TIMEOUT_S = 30.0
STOP_TIMEOUT_S = 20.0


class Simulator:
    """A simulator process. `restart` keeps its ledger and port."""

    def __init__(self, folder: Path, *, seed: int = 0, port: int = 0, **behavior: Any) -> None:
        self.folder = folder.absolute()
        self.ledger = self.folder / "ledger.db"
        self.seed = seed
        self.behavior = behavior
        self._start(port)

    @property
    def pid(self) -> int:
        return self.process.pid

    def behave(self, **changes: Any) -> dict[str, Any]:
        """Update the given behavior settings and leave the others unchanged."""
        response: dict[str, Any] = self._request("PUT", "/control", changes)
        return response

    def reset(self) -> None:
        """Restore the initial behavior."""
        self.behave(**self._defaults)

    def summary(self) -> dict[str, dict[str, int]]:
        response: dict[str, dict[str, int]] = self._request("GET", "/ledger/summary")
        return response

    def rates(self) -> list[dict[str, Any]]:
        """Return call counts per second and operation: `second`, `operation`, `calls`, `spoiled`."""
        response: dict[str, list[dict[str, Any]]] = self._request("GET", "/ledger/rates")
        return response["rates"]

    def rows(self, query: str, *parameters: object) -> list[tuple[Any, ...]]:
        """Query the SQLite ledger directly, independently of the running process."""
        with closing(sqlite3.connect(f"file:{self.ledger}?mode=ro", uri=True)) as connection:
            return connection.execute(query, parameters).fetchall()

    def kill(self) -> None:
        """Send SIGKILL and wait for the process to exit."""
        self.process.kill()
        self.process.wait(STOP_TIMEOUT_S)

    def terminate(self) -> None:
        self.process.send_signal(signal.SIGTERM)

    def stop(self) -> int:
        if self.process.poll() is None:
            self.terminate()
        return self.process.wait(STOP_TIMEOUT_S)

    def restart(self) -> None:
        self._start(self.port)

    def _start(self, port: int) -> None:
        port_file = self.folder / "port"
        port_file.unlink(missing_ok=True)
        self.process = fork_server().start(
            [SIMULATOR, *self._arguments(port, port_file)],
            environment=os.environ,
            folder=ROOT,
            log=self.folder / "simulator.log",
        )
        self.port = self._await_port(port_file)
        self.url = f"http://127.0.0.1:{self.port}"
        self._defaults = self._request("GET", "/control")

    def _arguments(self, port: int, port_file: Path) -> list[str]:
        options = {"ledger": self.ledger, "port": port, "port-file": port_file, "seed": self.seed}
        arguments = [f"--{name}={value}" for name, value in options.items()]
        return [*arguments, f"--config={json.dumps(self.behavior)}"]

    def _await_port(self, port_file: Path) -> int:
        await_that(lambda: port_file.exists() or self.process.poll() is not None, within_s=START_TIMEOUT_S)
        if not port_file.exists():
            log = (self.folder / "simulator.log").read_text(encoding="utf-8")
            raise RuntimeError(f"the simulator did not start: {log[-2000:]}")
        return int(port_file.read_text(encoding="ascii"))

    def _request(self, method: str, path: str, body: Any = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        request = Request(self.url + path, data=data, method=method, headers={"content-type": "application/json"})
        with urlopen(request, timeout=10) as response:
            return json.load(response)


@pytest.fixture
def simulator(tmp_path: Path) -> Iterator[Simulator]:
    """Start a simulator with an empty ledger for one test."""
    (folder := tmp_path / "simulator").mkdir()
    process = Simulator(folder)
    try:
        yield process
    finally:
        process.kill()


@pytest.fixture(scope="module")
def _module_simulator(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Simulator]:
    process = Simulator(tmp_path_factory.mktemp("simulator"))
    try:
        yield process
    finally:
        process.kill()


@pytest.fixture
def shared_simulator(_module_simulator: Simulator) -> Iterator[Simulator]:
    """Share one simulator per module. Its behavior is reset for each test, but its ledger is not."""
    _module_simulator.reset()
    yield _module_simulator
    _module_simulator.reset()
