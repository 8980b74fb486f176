"""A fork server that imports Orderwright once and forks a child for each command a test runs.

Interpreter startup and imports dominate the run time of short-lived processes; forking pays that cost once. The server
opens no connections, so each child has its own. When its standard input closes, the server kills its children and
exits.

    child = fork_server().start(["worker"], environment={...}, folder=path, log=path / "worker.log")
    child.kill(); child.wait(5)  # as with subprocess.Popen
"""

import atexit
import faulthandler
import gc
import importlib
import json
import os
import runpy
import selectors
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import tracemalloc
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from queue import Empty, SimpleQueue
from typing import Any

from tests.kit.paths import ROOT

START_TIMEOUT_S = 60.0
MAX_STDIN_BYTES = 4096  # every pipe holds this much without a reader
PEAK_MEMORY_ENV = "TEST_PEAK_MEMORY_FILE"
"""A child writes to this file, when it exits, the most bytes that its Python objects have taken at one time."""
SIMULATOR = "orderwright.infrastructure.simulator"
"""As the first argument, this runs the simulator's own command instead of the CLI."""
PRELOADED = (
    "orderwright.application.back_office.doctor",
    "orderwright.application.pipeline.engine.job_queue_repair",
    "orderwright.application.pipeline.intake.accept",
    "orderwright.application.pipeline.intake.submit_file",
    "orderwright.application.pipeline.settings.loader",
    "orderwright.entrypoints.bootstrap.dependency_container",
    "orderwright.entrypoints.bootstrap.doctor",
    "orderwright.entrypoints.bootstrap.order_intake",
    "orderwright.entrypoints.bootstrap.processes",
    "orderwright.entrypoints.bootstrap.projections",
    "orderwright.entrypoints.cli.registry",
    "orderwright.entrypoints.web.api.app",
    "orderwright.entrypoints.web.dashboard.app",
    "orderwright.entrypoints.web.web_process",
    "orderwright.infrastructure.gateways.adapter_selection",
    "orderwright.infrastructure.messaging.amqp_connection",
    "orderwright.infrastructure.messaging.broker",
    "orderwright.infrastructure.messaging.pgmq_transport",
    "orderwright.infrastructure.postgres.projections.rebuild",
    "orderwright.infrastructure.simulator.server",
    "orderwright.workers.dead_letter_consumer",
    "orderwright.workers.intake.consumer",
    "orderwright.workers.outgoing_webhooks.process",
    "orderwright.workers.relay.relay",
    "rich.progress",
    "tests.kit.checker.observer",
    "tests.kit.faults.clocks",
    "tests.kit.faults.network_namespace",
)
"""The CLI imports these lazily. A child that had to import them would take up to a second longer."""


class Child:
    """A forked process; the part of `subprocess.Popen` that tests use."""

    def __init__(self, pid: int) -> None:
        self.pid = pid
        self.returncode: int | None = None
        self._ended = threading.Event()

    def poll(self) -> int | None:
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        if not self._ended.wait(timeout):
            raise subprocess.TimeoutExpired(f"child {self.pid}", timeout or 0.0)
        assert self.returncode is not None
        return self.returncode

    def send_signal(self, number: int) -> None:
        if self.returncode is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)

    def end(self, code: int) -> None:
        """Record the exit code that the fork server reported."""
        self.returncode = code
        self._ended.set()


class ForkServer:
    """A thread-safe handle to a fork server process.

    `code` is a copy of the product to run instead of this one. `main` is the module of the server, and its arguments.
    """

    def __init__(
        self, log: Path, code: Path | None = None, *, main: Sequence[str] = ("tests.kit.fork_server",)
    ) -> None:
        self._log = log
        environment = without_settings(os.environ)
        if code:
            environment["PYTHONPATH"] = str(code / "src")
        with log.open("ab") as errors:
            self._process = subprocess.Popen(
                [sys.executable, "-m", *main],
                cwd=ROOT,
                env=environment,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                start_new_session=True,  # so that it outlives a Ctrl-C and can still kill its children
            )
        self._lock = threading.Lock()
        self._started: SimpleQueue[Child | None] = SimpleQueue()
        self._children: dict[int, Child] = {}
        threading.Thread(target=self._listen, name="fork-server", daemon=True).start()

    def start(
        self,
        arguments: Sequence[str],
        *,
        environment: Mapping[str, str],
        folder: Path,
        log: Path,
        errors: Path | None = None,
        stdin: bytes = b"",
    ) -> Child:
        """Run Orderwright with these arguments. Append stdout to `log`, and stderr to `errors` or else `log`."""
        assert len(stdin) <= MAX_STDIN_BYTES
        streams = {"stdin": stdin.hex(), "log": str(log), "errors": str(errors or log)}
        request = {"argv": list(arguments), "env": dict(environment), "cwd": str(folder), **streams}
        assert self._process.stdin is not None
        with self._lock:
            self._process.stdin.write(json.dumps(request).encode() + b"\n")
            self._process.stdin.flush()
            with suppress(Empty):
                child = self._started.get(timeout=START_TIMEOUT_S)
                if child:
                    return child
        raise RuntimeError(f"the fork server did not respond:\n{self._log.read_text(encoding='utf-8')[-2000:]}")

    def close(self) -> None:
        """Stop the server and kill its remaining children."""
        assert self._process.stdin is not None
        with suppress(OSError):
            self._process.stdin.close()
        self._process.wait(20)

    def _listen(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            report = json.loads(line)
            if "started" in report:
                child = self._children[report["started"]] = Child(report["started"])
                self._started.put(child)
            else:
                self._children.pop(report["ended"]).end(report["code"])
        self._started.put(None)  # the server has exited


@cache
def fork_server() -> ForkServer:
    """Return the shared fork server, which exits with this process."""
    return ForkServer(Path(tempfile.gettempdir()) / f"orderwright-fork-server-{os.getuid()}.log")


def without_settings(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that do not configure Orderwright or its database."""
    return {
        name: value
        for name, value in environment.items()
        if not name.startswith(("PG", "ORDERWRIGHT_")) and name != "DATABASE_URL"
    }


class _Forker:
    """The server loop: read requests, fork and report exits. In a child, `serve` returns the request."""

    def __init__(self) -> None:
        self._buffer = b""
        self._open = True
        self._child_pids: set[int] = set()
        self._wakeup_reader, writer = socket.socketpair()
        self._wakeup_writer = writer
        self._wakeup_reader.setblocking(False)
        writer.setblocking(False)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        signal.set_wakeup_fd(writer.fileno(), warn_on_full_buffer=False)
        self._selector = selectors.DefaultSelector()
        self._selector.register(0, selectors.EVENT_READ)
        self._selector.register(self._wakeup_reader, selectors.EVENT_READ)

    def serve(self) -> dict[str, Any] | None:
        while True:
            for key, _ in self._selector.select():
                if key.fileobj == 0:
                    if (request := self._read()) is not None:
                        return request
                    if not self._open:
                        return None
                else:
                    with suppress(BlockingIOError):
                        self._wakeup_reader.recv(4096)
                    self._reap()

    def _read(self) -> dict[str, Any] | None:
        data = os.read(0, 65536)
        self._open = bool(data)
        if not data:
            for pid in self._child_pids:
                os.kill(pid, signal.SIGKILL)
            for pid in self._child_pids:
                os.waitpid(pid, 0)
            return None
        *lines, self._buffer = (self._buffer + data).split(b"\n")
        for line in lines:
            pid = os.fork()
            if pid == 0:
                self._reset_after_fork()
                request: dict[str, Any] = json.loads(line)
                return request
            self._child_pids.add(pid)
            _report(started=pid)
        return None

    def _reset_after_fork(self) -> None:
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        self._selector.close()
        self._wakeup_reader.close()
        self._wakeup_writer.close()

    def _reap(self) -> None:
        for pid in list(self._child_pids):
            ended, status = os.waitpid(pid, os.WNOHANG)
            if ended:
                self._child_pids.discard(pid)
                _report(ended=pid, code=os.waitstatus_to_exitcode(status))


def _report(**fields: int) -> None:
    os.write(1, json.dumps(fields).encode() + b"\n")


def _configure_child(request: dict[str, Any]) -> None:
    """Apply the requested environment, working directory, standard streams and arguments."""
    stdin = _open_stdin(bytes.fromhex(request["stdin"]))
    log, errors = (os.open(request[name], os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644) for name in ("log", "errors"))
    for source, number in ((stdin, 0), (log, 1), (errors, 2)):
        os.dup2(source, number)
        os.close(source)
    os.setsid()
    os.environ.clear()
    os.environ.update(request["env"])
    os.chdir(request["cwd"])
    time.tzset()
    if "PYTHONFAULTHANDLER" in os.environ:
        faulthandler.enable()
    sys.argv = ["orderwright", *request["argv"]]


def _open_stdin(content: bytes) -> int:
    if not content:
        return os.open(os.devnull, os.O_RDONLY)
    reader, writer = os.pipe()
    os.write(writer, content)
    os.close(writer)
    return reader


def serve(preload: Callable[[], None], run: Callable[[], None]) -> None:
    """Call `preload` once, and `run` in a new child for each request.

    A child joins its threads and runs its exit handlers, but it does not destroy its modules. That would copy most of
    the server's memory, which takes longer than most commands.
    """
    exit_code = None

    @atexit.register  # first, so that it runs last
    def exit_without_teardown() -> None:
        if isinstance(exit_code, int):
            sys.stdout.flush()
            sys.stderr.flush()
            os._exit(exit_code)

    preload()
    gc.collect()
    gc.freeze()
    request = _Forker().serve()
    if request is None:
        return
    _configure_child(request)
    try:
        run()
    except SystemExit as error:
        exit_code = error.code
        raise


def _preload() -> None:
    for name in PRELOADED:
        importlib.import_module(name)


def _run() -> None:
    """Import only here, because the server of an earlier release imports this module too."""
    from orderwright.entrypoints import cli
    from tests.kit.checker import observer
    from tests.kit.faults import clocks, network_namespace

    if network := os.environ.get(network_namespace.NAMESPACE_ENV):
        network_namespace.enter(network)
    if clock := os.environ.get(clocks.CLOCK_ENV):
        clocks.follow(Path(clock))
    if skew_s := os.environ.get(clocks.SKEW_ENV):
        clocks.skew_time(float(skew_s))
    if file := os.environ.get(PEAK_MEMORY_ENV):
        tracemalloc.start()
        atexit.register(lambda: Path(file).write_text(str(tracemalloc.get_traced_memory()[1]), encoding="ascii"))

    if sys.argv[1:2] == ["watch"]:
        del sys.argv[0]
        sys.exit(observer.main())
    elif sys.argv[1:2] == [SIMULATOR]:
        del sys.argv[0]
        runpy.run_module(SIMULATOR, run_name="__main__")
    else:
        cli.main()


if __name__ == "__main__":
    serve(_preload, _run)
