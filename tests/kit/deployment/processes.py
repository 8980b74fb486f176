"""Start, stop and supervise Orderwright CLI processes.

Processes come from a fork server, which avoids interpreter startup time. `Supervisor` restarts crashed processes like
an init system, so that a test can kill them many times in quick succession.
"""

import os
import signal
import subprocess
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from time import monotonic
from uuid import uuid4

from tests.kit.fork_server import Child, fork_server
from tests.kit.paths import ROOT
from tests.kit.program import ProcessResult

STOP_TIMEOUT_S = 40.0
POLL_INTERVAL_S = 0.02


class Role:
    """A restartable long-running process, such as a worker, with one log file."""

    def __init__(self, name: str, arguments: list[str], environment: Mapping[str, str], directory: Path) -> None:
        self.name = name
        self.log = directory / f"{name}.log"
        self.arguments = arguments
        self.extra_env: dict[str, str] = {}
        self.should_run = False
        self.lock = threading.RLock()
        self._environment = environment
        self._directory = directory
        self._process: Child | None = None

    @property
    def pid(self) -> int:
        assert self._process is not None, f"{self.name} was never started"
        return self._process.pid

    @property
    def code(self) -> int | None:
        """The exit code, or None if the process has not exited."""
        return None if self._process is None else self._process.poll()

    def start(self) -> None:
        with self.lock:
            self.should_run = True
            environment = {**self._environment, **self.extra_env}
            self._process = fork_server().start(
                self.arguments, environment=environment, folder=self._directory, log=self.log
            )

    def restart(self, **extra_env: str) -> None:
        """Kill and restart the process with its original environment plus `extra_env`."""
        with self.lock:
            self.kill()
            self.extra_env = extra_env
            self.start()

    def ensure(self) -> bool:
        """Start the process unless it is running, and return whether it was started. Thread-safe."""
        with self.lock:
            if self.is_running():
                return False
            self.start()
            return True

    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def kill(self) -> None:
        """Send SIGKILL and wait for the process to exit."""
        self._terminate(signal.SIGKILL)

    def stop(self) -> int:
        """Shut down gracefully and return the exit code."""
        return self._terminate(signal.SIGTERM)

    def send_signal(self, number: signal.Signals) -> None:
        """Send a signal without waiting, and disable automatic restarts."""
        with self.lock:
            self.should_run = False
            if self._process is not None:
                self._process.send_signal(number)

    def wait(self, timeout_s: float) -> int:
        """Return the exit code, or raise `TimeoutExpired`."""
        assert self._process is not None
        return self._process.wait(timeout_s)

    def _terminate(self, number: signal.Signals) -> int:
        with self.lock:
            process, self.should_run = self._process, False
        if process is None:
            return 0
        process.send_signal(number)
        try:
            return process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait(STOP_TIMEOUT_S)
            raise


class Supervisor:
    """Restart roles that exit without having been stopped through `Role`."""

    def __init__(self, roles: Callable[[], Sequence[Role]]) -> None:
        self._roles = roles
        self._stop = threading.Event()
        self.restarts = 0
        self.codes: list[tuple[str, int]] = []
        self._thread = threading.Thread(target=self._watch, name="supervisor", daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._stop.set()
        self._thread.join(STOP_TIMEOUT_S)

    def _watch(self) -> None:
        while not self._stop.wait(POLL_INTERVAL_S):
            for role in list(self._roles()):
                with role.lock:
                    if role.should_run and not role.is_running() and not self._stop.is_set():
                        self.restarts += 1
                        self.codes.append((role.name, role.code or 0))
                        role.start()


class CommandLine:
    """Runner for short-lived CLI commands."""

    def __init__(self, environment: Mapping[str, str], directory: Path) -> None:
        self._environment = environment
        self._directory = directory

    def start(self, *arguments: str, log: str = "commands.log", **extra_env: str) -> Child:
        """Start a command. The caller must wait for it."""
        environment = {**self._environment, **extra_env}
        return fork_server().start(
            arguments, environment=environment, folder=self._directory, log=self._directory / log
        )

    def run(self, *arguments: str, within_s: float = 60.0, log: str = "commands.log") -> int:
        """Run a command and return its exit code."""
        process = self.start(*arguments, log=log)
        try:
            return process.wait(within_s)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait(STOP_TIMEOUT_S)
            raise

    def call(self, *arguments: str, within_s: float = 120.0, **extra_env: str) -> ProcessResult:
        """Run a command and return its exit code, stdout and stderr."""
        name = f"command-{uuid4().hex}"
        out, err = self._directory / f"{name}.out", self._directory / f"{name}.log"
        environment = {**self._environment, **extra_env}
        process = fork_server().start(arguments, environment=environment, folder=self._directory, log=out, errors=err)
        try:
            return ProcessResult(process.wait(within_s), out.read_text("utf-8"), err.read_text("utf-8"))
        finally:
            process.kill()

    def read(self, *arguments: str, within_s: float = 60.0) -> str:
        """Run a command and return its combined stdout and stderr."""
        name = f"command-{monotonic()}.log"
        self.run(*arguments, within_s=within_s, log=name)
        return (self._directory / name).read_text(encoding="utf-8")


def environment_of(directory: Path, settings: Mapping[str, str]) -> dict[str, str]:
    """Build a process environment with `settings` and no inherited Orderwright or PostgreSQL configuration."""
    (directory / "orderwright.toml").touch()
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("PG", "ORDERWRIGHT_"))}
    environment.pop("DATABASE_URL", None)
    environment["ORDERWRIGHT_CONFIG"] = str(directory / "orderwright.toml")
    environment["ORDERWRIGHT_DATA_DIR"] = str(directory / "data")
    (directory / "data").mkdir(exist_ok=True)
    (directory / "data" / "forgotten.jsonl").touch()  # `recover` needs the erasure log
    return {**environment, "PYTHONPATH": str(ROOT), **settings}
