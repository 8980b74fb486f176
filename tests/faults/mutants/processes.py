"""Start, signal and stop the processes of the copy of Orderwright that a mutation test runs."""

import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Mapping
from itertools import count
from pathlib import Path
from typing import Any

from tests.kit.paths import ROOT
from tests.kit.waiting import comes_true

START_TIMEOUT_S = 60.0
STOP_TIMEOUT_S = 40.0


class Process:
    """A handle for one forked command."""

    def __init__(self, fork_server: "ForkServer", request_id: str) -> None:
        self._fork_server = fork_server
        self._request_id = request_id

    @property
    def pid(self) -> int:
        return self._fork_server.pids[self._request_id]

    @property
    def code(self) -> int | None:
        """The exit code, or None while the process is running."""
        return self._fork_server.codes.get(self._request_id)

    def signal(self, number: signal.Signals) -> None:
        if self.code is None:
            os.kill(self.pid, number)

    def wait(self, within_s: float) -> int | None:
        comes_true(lambda: self.code is not None, within_s=within_s)
        return self.code

    def kill(self) -> None:
        """Send SIGKILL and wait for the process to exit."""
        self.signal(signal.SIGKILL)
        self.wait(STOP_TIMEOUT_S)

    def stop(self) -> None:
        """Request a graceful shutdown, and kill the process if that times out."""
        self.signal(signal.SIGTERM)
        if self.wait(STOP_TIMEOUT_S) is None:
            self.kill()


class ForkServer:
    """Client of the fork server. Closing it kills all processes that it started."""

    def __init__(self, code: Path, directory: Path) -> None:
        self._ids = map(str, count(1))
        self._directory = directory
        self.pids: dict[str, int] = {}
        self.codes: dict[str, int] = {}
        with (directory / "fork_server.txt").open("ab") as errors:
            self._popen = subprocess.Popen(
                [sys.executable, "-P", str(ROOT / "tests/kit/faults/mutants_fork_server.py")],
                cwd=directory,
                env={**_without_settings(os.environ), "PYTHONPATH": str(code / "src")},
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
            )
        self._listener = threading.Thread(target=self._listen, name="fork_server", daemon=True)
        self._listener.start()

    def start(self, args: list[str], *, env: Mapping[str, str], name: str, skew_s: float = 0.0) -> Process:
        request_id = next(self._ids)
        environment = {**_without_settings(os.environ), **env}
        request = {
            "id": request_id,
            "args": args,
            "env": environment,
            "log": str(self._directory / f"{name}.log"),
            "skew_s": skew_s,
        }
        assert self._popen.stdin is not None
        self._popen.stdin.write(json.dumps(request).encode() + b"\n")
        self._popen.stdin.flush()
        if not comes_true(lambda: request_id in self.pids or self._popen.poll() is not None, within_s=START_TIMEOUT_S):
            raise TimeoutError(f"{name} was not started")
        if request_id not in self.pids:
            raise RuntimeError((self._directory / "fork_server.txt").read_text(encoding="utf-8")[-2000:])
        return Process(self, request_id)

    def close(self) -> None:
        assert self._popen.stdin is not None
        self._popen.stdin.close()
        self._popen.wait(STOP_TIMEOUT_S)
        self._listener.join(STOP_TIMEOUT_S)

    def _listen(self) -> None:
        assert self._popen.stdout is not None
        for line in self._popen.stdout:
            reply: dict[str, Any] = json.loads(line)
            target = self.pids if "pid" in reply else self.codes
            target[reply["id"]] = reply["pid" if "pid" in reply else "code"]


def _without_settings(environment: Mapping[str, str]) -> dict[str, str]:
    return {
        name: value
        for name, value in environment.items()
        if not name.startswith(("PG", "ORDERWRIGHT_")) and name != "DATABASE_URL"
    }
