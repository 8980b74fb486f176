"""Find the running embedded PostgreSQL server from its `postmaster.pid` file, and stop it.

The file survives a crash, so this module checks that the PID still belongs to the server. It never deletes the file,
because PostgreSQL needs it to detect processes left over from a crash.
"""

import os
import re
import signal
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from orderwright.application.support.concurrency.waiting import wait_until
from orderwright.infrastructure.embedded.directory_layout import Layout
from orderwright.infrastructure.embedded.pid_lookup import Process, find_process


@dataclass(frozen=True, slots=True, kw_only=True)
class Postmaster:
    """A running server. `ready` means that it accepts connections, possibly as a read-only standby."""

    process: Process
    port: int
    socket_directory: Path
    ready: bool

    @property
    def pid(self) -> int:
        return self.process.pid

    def stop(self, *, timeout_s: float) -> bool:
        """Try a fast, then an immediate shutdown, and return whether the server exited. SIGKILL would leave orphans."""
        for number in (signal.SIGINT, signal.SIGQUIT):
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)
            if wait_until(self._has_exited, timeout_s=timeout_s):
                return True
        return False

    def _has_exited(self) -> bool:
        process = find_process(self.pid)
        return process is None or process.started != self.process.started


def find_postmaster(layout: Layout) -> Postmaster | None:
    """Return the running server for this directory, or None.

    The lines of `postmaster.pid` are: PID, data directory, start time, port, socket directory, TCP address, shared
    memory and status.
    """
    lines = _lines(layout.pid_file)
    process = find_process(_number(lines, 0))
    if process is None or not _serves(process, layout.data):
        return None
    return Postmaster(
        process=process,
        port=_number(lines, 3),
        socket_directory=Path(_text(lines, 4)),
        ready=_text(lines, 7) in {"ready", "standby"},
    )


def find_stale_pid(layout: Layout) -> int | None:
    """Return the PID in `postmaster.pid` if it no longer belongs to this server, otherwise None."""
    pid = _number(_lines(layout.pid_file), 0)
    return pid if pid > 0 and find_postmaster(layout) is None else None


def _serves(process: Process, data: Path) -> bool:
    return re.search(rf"(^|/)postgres -D {re.escape(str(data))}( -|$)", process.command) is not None


def _lines(path: Path) -> list[str]:
    try:
        return path.read_text(encoding="utf-8", errors="surrogateescape").splitlines()
    except OSError:
        return []


def _text(lines: list[str], index: int) -> str:
    return lines[index].strip() if index < len(lines) else ""


def _number(lines: list[str], index: int) -> int:
    text = _text(lines, index).lstrip("-")  # a negative pid is a standalone backend
    return int(text) if text.isdigit() else 0
