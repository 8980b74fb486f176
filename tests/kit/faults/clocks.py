"""Inject wall clock jumps into an Orderwright process or a PostgreSQL server.

A `Clock` stores an offset in a file. A fork server child applies the offset and writes back the value it observes, so
the test knows when the jump took effect. The monotonic clock is unaffected, as when an administrator sets the system
time. Changing the server's clock requires `libfaketime`.
"""

import os
import threading
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

from orderwright.infrastructure.embedded.binaries import Binaries, find_binaries
from tests.kit.waiting import await_that

CLOCK_ENV = "TEST_CLOCK"
SKEW_ENV = "TEST_CLOCK_SKEW_S"
POLL_INTERVAL_S = 0.02
LIBRARIES = (
    "/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1",
    "/usr/lib/aarch64-linux-gnu/faketime/libfaketime.so.1",
)


class Clock:
    """The wall clock of one process."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._ack_file = file.with_suffix(".seen")
        file.write_text("0", encoding="ascii")

    @property
    def environment(self) -> dict[str, str]:
        """Environment variables that make a fork server child use this clock."""
        return {CLOCK_ENV: str(self._file)}

    def jump(self, to_s: float) -> None:
        """Set the offset in seconds and wait until the process has applied it."""
        _write(self._file, str(to_s))
        await_that(lambda: abs(self.observed_offset_s() - to_s) < 60)

    def observed_offset_s(self) -> float:
        """Return the offset that the process reports."""
        try:
            return float(self._ack_file.read_text(encoding="ascii"))
        except (OSError, ValueError):
            return 0.0


def skew_time(skew_s: float) -> None:
    """Add a fixed offset to this process's `time.time()`. Unlike `follow`, this applies from the first call."""
    true_time = time.time
    time.time = lambda: true_time() + skew_s


def follow(file: Path) -> None:
    """Start a thread that keeps this process's wall clock at the offset stored in `file`."""
    threading.Thread(target=_follow, args=(file,), name="wrong clock", daemon=True).start()


def _follow(file: Path) -> None:
    import time_machine

    offset, traveler = 0.0, None
    while True:
        requested = float(file.read_text(encoding="ascii") or 0)
        if requested != offset:
            if traveler is not None:
                traveler.stop()
            traveler, offset = time_machine.travel(timedelta(seconds=requested)), requested
            traveler.start()
            observed = datetime.now(UTC).timestamp() - time_machine.escape_hatch.time.time()
            _write(file.with_suffix(".seen"), str(observed))
        time.sleep(POLL_INTERVAL_S)


def _write(file: Path, text: str) -> None:
    """Write atomically, because another process polls the file."""
    temporary = file.with_suffix(".fresh")
    temporary.write_text(text, encoding="ascii")
    temporary.replace(file)


def server_clock_skip_reason() -> str:
    """Return the reason a server's clock cannot be changed here, or an empty string."""
    return "" if _library() else "libfaketime is not installed"


class ServerClock:
    """The clock of a PostgreSQL server that is started with `binaries`."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self._file = folder / "offset"
        self.jump(0)
        real = find_binaries()
        self.binaries = Binaries(directory=folder, major=real.major)
        library = _library()
        assert library is not None, server_clock_skip_reason()
        settings = f"LD_PRELOAD={library} FAKETIME_TIMESTAMP_FILE={self._file} FAKETIME_NO_CACHE=1"
        _write_script(folder / "postgres", f'exec env {settings} FAKETIME_DONT_FAKE_MONOTONIC=1 {real.postgres} "$@"')
        _write_script(folder / "initdb", f'exec {real.initdb} "$@"')

    def jump(self, to_s: int) -> None:
        """Set the offset in seconds."""
        _write(self._file, f"{to_s:+d}")


def _library() -> str | None:
    return next((path for path in LIBRARIES if os.access(path, os.R_OK)), None)


def _write_script(path: Path, line: str) -> None:
    path.write_text(f"#!/bin/sh\n{line}\n", encoding="utf-8")
    path.chmod(0o755)
