"""Send signals to processes that the tests started, and inspect them through /proc."""

import os
import signal
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.kit.waiting import await_that

STOP_TIMEOUT_S = 10.0


def send(pid: int, number: signal.Signals) -> None:
    """Send a signal. Do nothing if the process has exited."""
    with suppress(ProcessLookupError):
        os.kill(pid, number)


def kill(pid: int) -> None:
    """Send SIGKILL, simulating a crash or the OOM killer."""
    send(pid, signal.SIGKILL)


def freeze(pids: Iterable[int]) -> None:
    """Suspend the processes with SIGSTOP. They keep their locks and connections.

    Wait until every thread has stopped: on a busy machine, threads can run for a while after the signal is sent.
    """
    targets = list(pids)
    for pid in targets:
        send(pid, signal.SIGSTOP)
    await_that(lambda: all(map(_is_stopped, targets)), lambda: targets, within_s=STOP_TIMEOUT_S)


def thaw(pids: Iterable[int]) -> None:
    for pid in pids:
        send(pid, signal.SIGCONT)


@contextmanager
def frozen(pids: Iterable[int]) -> Iterator[None]:
    """Suspend the processes for the duration of the block."""
    targets = list(pids)
    freeze(targets)
    try:
        yield
    finally:
        thaw(targets)


def state(pid: int) -> str:
    """Return the process state code (R, S, T, ...), or an empty string if the process does not exist."""
    return _fields(pid)[0] if _fields(pid) else ""


def children_of(pid: int) -> list[int]:
    """Return the PIDs of the direct children."""
    pids = [int(entry.name) for entry in Path("/proc").iterdir() if entry.name.isdigit()]
    return [candidate for candidate in pids if (fields := _fields(candidate)) and int(fields[1]) == pid]


def open_files(pid: int) -> int:
    with suppress(OSError):
        return len(list(Path(f"/proc/{pid}/fd").iterdir()))
    return 0


def resident_mb(pid: int) -> float:
    """Return the resident set size in MiB."""
    with suppress(OSError):
        pages = int(Path(f"/proc/{pid}/statm").read_text(encoding="ascii").split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE") / 2**20
    return 0.0


def address_space(pid: int) -> int:
    """Return the virtual memory size in bytes."""
    return int(Path(f"/proc/{pid}/statm").read_text(encoding="ascii").split()[0]) * os.sysconf("SC_PAGE_SIZE")


def _is_stopped(pid: int) -> bool:
    """Return whether all threads have stopped or exited."""
    return all(
        _stat(thread / "stat")[:1] in ([], ["T"], ["t"], ["Z"], ["X"]) for thread in Path(f"/proc/{pid}/task").glob("*")
    )


def _fields(pid: int) -> list[str]:
    return _stat(Path(f"/proc/{pid}/stat"))


def _stat(file: Path) -> list[str]:
    """Return the fields after the command name, which may itself contain spaces."""
    with suppress(OSError):
        return file.read_text(encoding="utf-8").rpartition(")")[2].split()
    return []
