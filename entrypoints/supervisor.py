"""Start, restart and stop the child processes of `orderwright dev`, `orderwright demo` and `web --workers`.

Each child runs in its own Unix session, so Ctrl-C reaches only the parent process (the supervisor). The supervisor then
stops the children one group at a time.

A pipe connects the supervisor to each child. If the supervisor is killed, the pipe closes and the child exits.
"""

import math
import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, cast

import orderwright
from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.application.support.concurrency.close_on_fork import close_on_fork
from orderwright.application.support.concurrency.threads import OwnThread

POLL_INTERVAL_S = 0.2
RECOVERY_INTERVAL_S = 1.0
BACKOFF_RESET_S = 30.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Child:
    """The specification of a child process.

    `arguments` holds the arguments to `orderwright`, or a function that returns them at each start. Children with a
    lower `stage` are stopped first. `descriptors` are the file descriptors that the child inherits.
    """

    name: str
    arguments: Sequence[str] | Callable[[], Sequence[str]]
    stage: int = 0
    descriptors: Sequence[int] = ()


@dataclass(slots=True)
class _RunningChild:
    child: Child
    process: subprocess.Popen[bytes]
    started_at: float = field(default_factory=time.monotonic)
    backoff: Backoff = field(default_factory=lambda: Backoff(0.5, 5.0))
    restart_at: float | None = None


class Supervisor:
    """Runs child processes until `close` is called, restarting them with backoff.

    `environment` is the children's entire environment; changes apply to later starts. `recover_database` is called
    every second and returns True if it restarted the database. `notify` receives messages for the user.
    `should_restart` receives the name and exit code of a child. If it returns False, that child stays stopped.
    """

    def __init__(
        self,
        environment: Mapping[str, str],
        *,
        logs: Path | None = None,
        recover_database: Callable[[], bool] = lambda: False,
        notify: Callable[[str], object] = lambda _: None,
        should_restart: Callable[[str, int], bool] = lambda _name, _code: True,
        grace_s: float = 20.0,
    ) -> None:
        self.environment = {**environment, "PYTHONPATH": _import_path()}
        self._logs = logs
        self._recover_database = recover_database
        self._notify = notify
        self._should_restart = should_restart
        self._grace_s = grace_s
        self._lock = threading.Lock()
        self._running: dict[str, _RunningChild] = {}
        self._closing = threading.Event()
        self._monitor_thread = OwnThread(target=self._monitor, name="tree", daemon=True)
        self.restarts = 0

    def start(self, child: Child) -> None:
        """Start and monitor a child process."""
        with self._lock:
            self._running[child.name] = _RunningChild(child, self._spawn(child))
            if not self._monitor_thread.is_alive() and not self._closing.is_set():
                self._monitor_thread.start()

    def stop(self, child: Child) -> None:
        """Stop a child, and wait for its exit."""
        with self._lock:
            running = self._running.pop(child.name)
        _terminate([running.process], time.monotonic() + self._grace_s)

    def pids(self) -> dict[str, int]:
        """Return the process ID of each child by name."""
        with self._lock:
            return {name: running.process.pid for name, running in self._running.items()}

    def stop_restarting(self) -> None:
        self._closing.set()
        if self._monitor_thread.is_alive():
            self._monitor_thread.join(self._grace_s)

    def close(self) -> bool:
        """Stop all children, stage by stage. Return True if none had to be killed."""
        self.stop_restarting()
        deadline = time.monotonic() + self._grace_s
        with self._lock:
            stages = sorted({running.child.stage for running in self._running.values()})
            graceful = True
            for stage in stages:
                processes = [running.process for running in self._running.values() if running.child.stage == stage]
                graceful = _terminate(processes, deadline) and graceful
        return graceful

    def _spawn(self, child: Child) -> subprocess.Popen[bytes]:
        arguments = child.arguments() if callable(child.arguments) else child.arguments
        command = [sys.executable, "-P", "-m", "orderwright", *arguments, "--with-parent"]
        with self._open_log(child) as out:
            process = subprocess.Popen(
                command,
                env=self.environment,
                stdin=subprocess.PIPE,
                stdout=out,
                stderr=out,
                start_new_session=True,
                pass_fds=child.descriptors,
            )
        close_on_fork(cast("IO[bytes]", process.stdin))  # the process exits only when every copy of this pipe is closed
        return process

    def _open_log(self, child: Child) -> IO[bytes]:
        if self._logs is None:
            return os.fdopen(os.dup(2), "ab")
        self._logs.mkdir(parents=True, exist_ok=True)
        return (self._logs / f"{child.name}.log").open("ab")

    def _monitor(self) -> None:
        checked_at = 0.0
        while not self._closing.wait(POLL_INTERVAL_S):
            if time.monotonic() - checked_at >= RECOVERY_INTERVAL_S:
                self._check_database()
                checked_at = time.monotonic()
            with self._lock:
                for running in self._running.values():
                    self._restart_if_exited(running)

    def _check_database(self) -> None:
        try:
            if self._recover_database():
                self._notify("restarted the database after it stopped unexpectedly")
        except Exception as error:  # noqa: BLE001 - it is tried again in a second
            self._notify(f"cannot restart the database: {error}")

    def _restart_if_exited(self, running: _RunningChild) -> None:
        code = running.process.poll()
        now = time.monotonic()
        if code is None:
            if now - running.started_at > BACKOFF_RESET_S:
                running.backoff.reset()
            return
        if running.restart_at is None:
            if not self._should_restart(running.child.name, code):
                running.restart_at = math.inf
                return
            pause_s = running.backoff.next_delay()
            running.restart_at = now + pause_s
            self._notify(f"{running.child.name} exited with code {code}; restarting in {pause_s:.1f} s")
        elif now >= running.restart_at:
            running.process, running.started_at, running.restart_at = self._spawn(running.child), now, None
            self.restarts += 1


def free_port(preferred: int = 0) -> int:
    """Return a currently free port on 127.0.0.1, `preferred` if possible, for a child to keep across restarts."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # allow a port in TIME_WAIT
        try:
            probe.bind(("127.0.0.1", preferred))
        except OSError:
            probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def _terminate(processes: Sequence[subprocess.Popen[bytes]], deadline: float) -> bool:
    for process in processes:
        with suppress(ProcessLookupError):
            process.terminate()
    graceful = True
    for process in processes:
        try:
            process.wait(max(0.1, deadline - time.monotonic()))
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait(10)
            graceful = False
        if process.stdin is not None:
            process.stdin.close()
    return graceful


def _import_path() -> str:
    """Return a PYTHONPATH that includes this package, because children run with `-P` (no current directory)."""
    root = str(Path(orderwright.__file__).absolute().parents[1])
    return os.pathsep.join(filter(None, (root, os.environ.get("PYTHONPATH"))))
