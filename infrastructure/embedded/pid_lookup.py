"""Look up a running process by PID, using /proc on Linux and `ps` elsewhere.

The operating system reuses PIDs, so this module identifies a process by both its PID and its start time. A zombie
process does not count as running.
"""

import subprocess
from dataclasses import dataclass
from pathlib import Path

PROC = Path("/proc")


@dataclass(frozen=True, slots=True, kw_only=True)
class Process:
    """A running process that is not a zombie."""

    pid: int
    started: str
    command: str  # not split, because `ps` does not show which spaces separate arguments


def find_process(pid: int) -> Process | None:
    """Return the process, or None if it has exited or is a zombie."""
    if pid <= 0:
        return None
    return _from_proc(pid) if (PROC / "self" / "stat").exists() else _from_ps(pid)


def _from_proc(pid: int) -> Process | None:
    try:
        stat = (PROC / str(pid) / "stat").read_text(encoding="utf-8", errors="replace")
        command = (PROC / str(pid) / "cmdline").read_text(encoding="utf-8", errors="surrogateescape")
    except OSError:
        return None
    fields = stat[stat.rindex(")") + 2 :].split()  # the parenthesized name may contain any character
    if fields[0] in "ZX":
        return None
    return Process(pid=pid, started=fields[19], command=command.rstrip("\0").replace("\0", " "))


def _from_ps(pid: int) -> Process | None:
    state, started, command = (_ps_column(pid, column) for column in ("stat", "lstart", "command"))
    if not state or state.startswith("Z"):
        return None
    return Process(pid=pid, started=started, command=command)


def _ps_column(pid: int, column: str) -> str:
    result = subprocess.run(
        ["ps", "-ww", "-p", str(pid), "-o", f"{column}="], capture_output=True, text=True, timeout=10, check=False
    )
    return result.stdout.strip()
