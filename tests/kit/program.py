"""Run the Orderwright CLI as a process. A traceback in its output fails the test.

Processes come from a fork server to avoid interpreter startup time. A new interpreter is used when a call needs
long standard input, a different command, or variables that are read at startup.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.kit.fork_server import MAX_STDIN_BYTES, Child, ForkServer, fork_server
from tests.kit.orders import BERLIN, order_document
from tests.kit.paths import ROOT
from tests.kit.waiting import await_that

SOURCE = str(ROOT / "src")
COMMAND = [sys.executable, "-m", "orderwright"]
TIMEOUT_S = 60.0
STARTUP_VARIABLES = ("PYTHON", "LC_", "LANG", "TERMINAL_WIDTH", "FORCE_COLOR", "PY_COLORS")
"""Prefixes of environment variables that a forked process would read too late."""


@dataclass(frozen=True, slots=True)
class ProcessResult:
    """The exit code and output of a finished command."""

    code: int
    out: str
    err: str

    def json(self) -> Any:
        return json.loads(self.out)


class Program:
    """A CLI runner with a fixed working directory and environment."""

    def __init__(self, folder: Path, environment: Mapping[str, str], *, command: Sequence[str] = COMMAND) -> None:
        self.folder = folder
        self._command = command
        self.environment = {**os.environ, "PYTHONPATH": SOURCE, **environment}
        if "DATABASE_URL" in environment and not {"ORDERWRIGHT_DATA_DIR", "ORDERWRIGHT_CONFIG"} & environment.keys():
            self.environment = erasure_log_in(folder) | self.environment
        self._started = 0

    def call(self, *arguments: str | bytes | Path, stdin: bytes = b"", **environment: str) -> ProcessResult:
        """Run a command and wait for it to exit."""
        process_env = {**self.environment, **environment}
        has_plain_input = len(stdin) <= MAX_STDIN_BYTES and not any(isinstance(item, bytes) for item in arguments)
        if has_plain_input and self._can_fork(process_env):
            return assert_no_traceback(self._call_forked([str(item) for item in arguments], process_env, stdin))
        completed = subprocess.run(
            [*self._command, *arguments],
            cwd=self.folder,
            env=process_env,
            input=stdin,
            capture_output=True,
            timeout=TIMEOUT_S,
            check=False,
        )
        return assert_no_traceback(
            ProcessResult(completed.returncode, completed.stdout.decode(), completed.stderr.decode())
        )

    @contextmanager
    def running(self, *arguments: str, **environment: str) -> Iterator["BackgroundProcess"]:
        """Run a command in the background, and kill it if it outlives the block."""
        self._started += 1
        log = self.folder / f"{arguments[0]}-{self._started}.log"
        process = self._start(arguments, {**self.environment, **environment}, log)
        try:
            yield BackgroundProcess(process, log)
        finally:
            if process.poll() is None:
                process.kill()
            process.wait(TIMEOUT_S)

    def _start(
        self, arguments: Sequence[str], environment: Mapping[str, str], log: Path
    ) -> "subprocess.Popen[bytes] | Child":
        log.write_bytes(b"")
        process_env = {**environment, "PYTHONFAULTHANDLER": "1"}
        if self._can_fork(environment):
            return self._fork_server().start(arguments, environment=process_env, folder=self.folder, log=log)
        with log.open("ab") as file:
            return subprocess.Popen(
                [*self._command, *arguments],
                cwd=self.folder,
                env=process_env,
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
                start_new_session=True,
            )

    def _can_fork(self, environment: Mapping[str, str]) -> bool:
        default_env = {**os.environ, "PYTHONPATH": SOURCE}
        changed = {name for name, _ in environment.items() ^ default_env.items()}
        return self._command is COMMAND and not any(name.startswith(STARTUP_VARIABLES) for name in changed)

    def _fork_server(self) -> ForkServer:
        return fork_server()

    def _call_forked(self, arguments: Sequence[str], environment: Mapping[str, str], stdin: bytes) -> ProcessResult:
        with tempfile.TemporaryDirectory() as directory:
            out, err = Path(directory, "out"), Path(directory, "err")
            child = self._fork_server().start(
                arguments, environment=environment, folder=self.folder, log=out, errors=err, stdin=stdin
            )
            try:
                code = child.wait(TIMEOUT_S)
            finally:
                child.kill()
            return ProcessResult(code, out.read_bytes().decode(), err.read_bytes().decode())


@dataclass(frozen=True, slots=True)
class BackgroundProcess:
    """A background command and its log file."""

    process: "subprocess.Popen[bytes] | Child"
    log: Path

    def has_output(self, text: str) -> bool:
        return text in self.log.read_text(encoding="utf-8", errors="replace")

    def await_output(self, text: str) -> None:
        await_that(lambda: self.has_output(text) or self.process.poll() is not None, within_s=TIMEOUT_S)
        assert self.has_output(text), self.log.read_text(encoding="utf-8", errors="replace")

    def stop(self, number: signal.Signals = signal.SIGTERM) -> ProcessResult:
        """Send a signal and wait for the exit. On timeout, fail with the process's stack dump."""
        self.process.send_signal(number)
        try:
            code = self.process.wait(TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self.process.send_signal(signal.SIGABRT)
            self.process.wait(TIMEOUT_S)
            raise AssertionError(f"did not exit: {self.log.read_text(encoding='utf-8', errors='replace')}") from None
        return assert_no_traceback(ProcessResult(code, "", self.log.read_text(encoding="utf-8", errors="replace")))


def erasure_log_in(folder: Path) -> dict[str, str]:
    """Create the folder's default erasure log, and return the variable that names it by an absolute path."""
    path = folder / ".orderwright" / "forgotten.jsonl"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch()
    return {"ORDERWRIGHT_ERASURE_LOG_FILE": str(path)}


def assert_no_traceback(result: ProcessResult) -> ProcessResult:
    assert "Traceback" not in result.err, result.err
    return result


def order_line(number: int, **changes: object) -> bytes:
    """Return a valid order as JSON, without a trailing newline."""
    tea = {"sku": "TEA", "quantity": 1, "amount": 500}
    order = order_document(f"A-{number}", tea, shipping=0, customer_id="C-1", ship_to=BERLIN, token="tok_1")
    return json.dumps({**order, **changes}).encode()


def order_file(path: Path, count: int) -> Path:
    path.write_bytes(b"".join(order_line(number) + b"\n" for number in range(count)))
    return path
