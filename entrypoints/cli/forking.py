"""Fork the processes of `orderwright run --workers N`, replace those that die, and stop them together.

The parent imports Orderwright and then only supervises, so the children share the memory of those imports. It never
has a thread, a connection or the shop's code, which makes every fork safe, including that of a replacement. Each child
imports the shop's code itself, as a separately started process does.

Child 1 runs every role, and the others run one worker each. If child 1 exits by itself, it has reported a failed role
or a wrong setting, and the command ends with its exit code. Any other child that ends is replaced.

Each child has its own process group, so Ctrl-C reaches only the parent. Its standard input is a pipe from the parent,
so it stops if the parent is killed.
"""

import os
import select
import signal
import sys
import time
from contextlib import suppress
from dataclasses import dataclass, field
from importlib import import_module
from math import inf

from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.entrypoints.cli.exit_codes import FAILED, OK
from orderwright.entrypoints.cli.signals import STOP_SIGNALS, is_second_request
from orderwright.entrypoints.optional_imports import import_pgmq
from orderwright.entrypoints.process_tuning import tune_gc
from orderwright.entrypoints.supervisor import BACKOFF_RESET_S, POLL_INTERVAL_S

log = get_logger()

FIRST = 1
EXIT_S = 3.0  # for a child to exit after its grace period
_SHARED_MODULES = (
    "entrypoints.bootstrap.dependency_container",
    "entrypoints.bootstrap.processes",
    "infrastructure.messaging.broker",
    "infrastructure.messaging.pgmq_transport",
    "infrastructure.gateways.http",
    "infrastructure.gateways.router",
    "infrastructure.gateways.provider_probe",
)


@dataclass(slots=True)
class _Child:
    number: int
    pid: int | None = None
    starts_at: float = 0.0
    backoff: Backoff = field(default_factory=lambda: Backoff(0.5, 5.0))


def fork_children(count: int, *, grace_s: float, with_parent: bool) -> int:
    """Return a child's number in that child. The parent never returns, and exits after its children."""
    import_pgmq()
    for module in _SHARED_MODULES:
        import_module(f"orderwright.{module}")
    tune_gc()  # a collection in a child would otherwise copy every page with an object
    return _Parent(count, grace_s=grace_s, with_parent=with_parent).run()


class _Parent:
    def __init__(self, count: int, *, grace_s: float, with_parent: bool) -> None:
        self._children = [_Child(number) for number in range(FIRST, FIRST + count)]
        self._grace_s = grace_s
        self._inputs = [0] if with_parent else []
        self._reader, self._writer = os.pipe()
        self._stopping_since = inf
        self._exit_code = OK
        self._handlers = {number: signal.signal(number, self._on_signal) for number in STOP_SIGNALS}

    def run(self) -> int:
        while self._stopping_since == inf:
            for child in self._children:
                if child.pid is None and child.starts_at <= time.monotonic() and self._fork(child):
                    return child.number
            if select.select(self._inputs, [], [], POLL_INTERVAL_S)[0] and not os.read(0, 4096):
                self._request_stop()
            self._reap()
        self._send(signal.SIGTERM)
        while any(child.pid for child in self._children):
            if time.monotonic() > self._stopping_since + self._grace_s + EXIT_S:
                self._send(signal.SIGKILL)
            time.sleep(POLL_INTERVAL_S / 10)
            self._reap()
        sys.exit(self._exit_code)

    def _fork(self, child: _Child) -> bool:
        """Return True in the child. It must not get a signal while it still has the parent's handlers."""
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
        try:
            child.starts_at = time.monotonic()
            child.pid = os.fork()
            if child.pid == 0:
                os.setpgid(0, 0)
                os.dup2(self._reader, 0)
                os.close(self._reader)
                os.close(self._writer)
                for number, handler in self._handlers.items():
                    signal.signal(number, handler)
        except OSError as error:  # for example, a container's limit of processes
            self._replace_later(child, reason=f"it cannot start: {error.strerror}")
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        return child.pid == 0

    def _reap(self) -> None:
        for child in self._children:
            pid, status = os.waitpid(child.pid, os.WNOHANG) if child.pid else (0, 0)
            if not pid:
                continue
            child.pid = None
            code = os.waitstatus_to_exitcode(status)
            if self._stopping_since < inf:
                has_stopped = code in {OK, 128 + signal.SIGTERM}  # the latter if it was still starting
                self._exit_code = self._exit_code or (OK if has_stopped else FAILED)
            elif child.number == FIRST and code >= 0:
                self._exit_code = code
                self._request_stop()
            else:
                self._replace_later(child, reason=f"it exited with code {code}")

    def _replace_later(self, child: _Child, *, reason: str) -> None:
        if time.monotonic() - child.starts_at > BACKOFF_RESET_S:
            child.backoff.reset()
        child.starts_at = time.monotonic() + child.backoff.next_delay()
        log.error("replacing a worker process", name=f"worker-{child.number}", reason=reason)

    def _on_signal(self, number: int, _frame: object) -> None:
        if self._stopping_since < inf and is_second_request(number, first_at=self._stopping_since):
            self._send(signal.SIGKILL)
            os._exit(128 + number)
        self._request_stop()

    def _request_stop(self) -> None:
        self._stopping_since = min(self._stopping_since, time.monotonic())

    def _send(self, number: int) -> None:
        for child in self._children:
            if child.pid:
                with suppress(ProcessLookupError):
                    os.kill(child.pid, number)
