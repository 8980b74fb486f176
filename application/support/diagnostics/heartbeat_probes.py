"""Liveness and readiness probes based on a heartbeat file.

Container probes run every few seconds, so a probe only reads one file: it opens no connections and imports only the
standard library. The process's main loop writes the file every few seconds. A separate writer thread would keep
updating the file even if the main loop hung.

The file records when the loop last ran and when the process last reached its dependencies, such as the database. Both
timestamps come from the system-wide monotonic clock. The file also holds the maximum allowed age of each timestamp,
because the probe does not load settings.

    live    The loop is running. A database or broker outage does not fail this probe, since a restart would not help.
    ready   The process is not shutting down and can reach the database. Processes that consume submitted orders or
            dead-lettered messages must also reach the broker.

Each process needs its own directory for the heartbeat file. The file is removed on clean shutdown. A probe exits
with code 2 if no directory is given.
"""

import os
import sys
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Protocol

RUNTIME_DIR_VARIABLE = "ORDERWRIGHT_RUNTIME_DIR"
SUFFIX = ".heartbeat"
USAGE = (
    f"health: specify `live` or `ready`, and set the heartbeat directory with {RUNTIME_DIR_VARIABLE} or --runtime-dir"
)
WRITE_EVERY_S = 1.0
READY_S = 15.0
WEB_READY_S = 3.0  # shorter, because the readiness of a web server decides where requests go


class HeartbeatPort(Protocol):
    """Interface through which a process's main loop reports its health."""

    def beat(self, *, reached: bool, at: float | None = None) -> None:
        """Record a loop iteration and whether the process's dependencies were reachable.

        `at` backdates the heartbeat to the last activity of another thread of the process.
        """


class NullHeartbeat:
    """No-op heartbeat, used when health probes are not configured."""

    def beat(self, *, reached: bool, at: float | None = None) -> None:
        pass

    def drain(self) -> None:
        pass

    def close(self) -> None:
        pass


class TrackedHeartbeat:
    """A `HeartbeatPort` decorator that keeps a role's health in memory, for /healthz and the metrics."""

    def __init__(self, heartbeat: HeartbeatPort) -> None:
        self._heartbeat = heartbeat
        self._beat_at = time.monotonic()
        self._reached_at = float("-inf")

    def beat(self, *, reached: bool, at: float | None = None) -> None:
        self._beat_at = time.monotonic() if at is None else at
        if reached:
            self._reached_at = self._beat_at
        self._heartbeat.beat(reached=reached, at=at)

    def is_ready(self) -> bool:
        return time.monotonic() - self._reached_at <= READY_S


class Heartbeat:
    """Heartbeat file writer. Call `beat` from the main loop; `drain` may be called from any thread."""

    def __init__(self, directory: Path, role: str, *, live_s: float, ready_s: float = READY_S) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        self._path = directory / f"{role}{SUFFIX}"
        self._path.unlink(missing_ok=True)
        self._limits = f"{live_s:.0f} {ready_s:.0f}"
        self._write_every_s = max(WRITE_EVERY_S, min(live_s, ready_s) / 5)
        self._connected_at: float | None = None
        self._was_connected = False
        self._draining = False
        self._write_at = float("-inf")

    def beat(self, *, reached: bool, at: float | None = None) -> None:
        """Update the file if that is due or readiness changed. Ignore errors such as a full disk."""
        now = time.monotonic()
        beat_at = now if at is None else min(at, now)
        reached = reached and not self._draining
        if reached:
            self._connected_at = beat_at
        if now >= self._write_at or reached != self._was_connected:
            self._write_at, self._was_connected = now + self._write_every_s, reached
            self._write(beat_at)

    def drain(self) -> None:
        """Mark the process as permanently not ready because it is shutting down."""
        self._draining, self._connected_at = True, None
        self._write(time.monotonic())

    def close(self) -> None:
        """Remove the heartbeat file."""
        self._path.unlink(missing_ok=True)

    def _write(self, beat_at: float) -> None:
        reached = "-" if self._connected_at is None else f"{self._connected_at:.3f}"
        temporary = self._path.with_suffix(".part")
        try:
            temporary.write_text(f"{os.getpid()} {beat_at:.3f} {reached} {self._limits}\n", encoding="ascii")
            temporary.replace(self._path)
        except OSError:
            temporary.unlink(missing_ok=True)


def main(arguments: Sequence[str], environment: Mapping[str, str] = os.environ) -> int:
    """Run `health live|ready [--runtime-dir DIR]`. Return 0 if healthy, 1 if not, or 2 for a usage error."""
    has_option = len(arguments) == 3 and arguments[1] == "--runtime-dir"
    directory = arguments[2] if has_option else environment.get(RUNTIME_DIR_VARIABLE, "")
    probe = arguments[0] if has_option or len(arguments) == 1 else ""
    if probe not in {"live", "ready"} or not directory:
        sys.stderr.write(f"orderwright: {USAGE}\n")
        return 2
    results = [evaluate_probe(path, probe, time.monotonic()) for path in sorted(Path(directory).glob(f"*{SUFFIX}"))]
    results = results or [(False, f"no heartbeat in {directory}: the process has not started or has exited")]
    healthy = all(passed for passed, _ in results)
    (sys.stdout if healthy else sys.stderr).write("\n".join(message for _, message in results) + "\n")
    return 0 if healthy else 1


def evaluate_probe(path: Path, probe: str, now: float) -> tuple[bool, str]:
    """Evaluate the `live` or `ready` probe for one heartbeat file. Return the result and a message."""
    role = path.name.removesuffix(SUFFIX)
    try:
        pid, beat_at, reached, live_s, ready_s = path.read_text(encoding="ascii").split()
        age_s = now - float(beat_at)
        disconnected_s = None if reached == "-" else now - float(reached)
        limits = float(live_s), float(ready_s)
    except (OSError, ValueError):
        return False, f"{role}: the heartbeat cannot be read"
    process = f"{role} (pid {pid})"
    if not 0 <= age_s <= limits[0]:
        silence = f"has sent no heartbeat for {age_s:.0f} s (limit {limits[0]:.0f} s)"
        problem = silence if age_s > 0 else "has a heartbeat from before a restart"
        return False, f"{process} {problem}"
    if probe == "live":
        return True, f"{process} sent a heartbeat {age_s:.1f} s ago"
    if disconnected_s is None:
        return False, f"{process} is not ready: it is starting or shutting down"
    if disconnected_s > limits[1]:
        return False, f"{process} has not reached its dependencies for {disconnected_s:.0f} s (limit {limits[1]:.0f} s)"
    return True, f"{process} reached its dependencies {disconnected_s:.1f} s ago"
