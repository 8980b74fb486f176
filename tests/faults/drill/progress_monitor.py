"""Poll a probe in a background thread and record when it reports progress."""

import threading
from bisect import bisect_left, bisect_right
from itertools import pairwise
from time import monotonic
from typing import Protocol

POLL_INTERVAL_S = 0.1
STOP_S = 30.0


class Probe(Protocol):
    """A callable that returns whether there was progress since its last call."""

    def __call__(self) -> bool: ...

    def close(self) -> None: ...


class ProgressMonitor:
    """The times at which a probe succeeded. A slow probe delays the next poll."""

    def __init__(self, name: str, probe: Probe) -> None:
        self._probe = probe
        self._timestamps: list[float] = []
        self._error: Exception | None = None
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._watch, name=name, daemon=True)
        self._thread.start()

    def longest_s(self, begin: float, end: float) -> float:
        """Return the longest gap without progress in an interval. Re-raise any error from the probe."""
        if self._error is not None:
            raise self._error
        timestamps = list(self._timestamps)
        inside = timestamps[bisect_right(timestamps, begin) : bisect_left(timestamps, end)]
        return max(after - before for before, after in pairwise([begin, *inside, end]))

    def has_progressed(self, since: float) -> bool:
        return bool(self._timestamps) and self._timestamps[-1] > since

    def stop(self) -> None:
        self._stop.set()
        self._thread.join(STOP_S)
        self._probe.close()

    def _watch(self) -> None:
        try:
            while not self._stop.wait(POLL_INTERVAL_S):
                if self._probe():
                    self._timestamps.append(monotonic())
        except Exception as error:  # noqa: BLE001 - re-raised by `longest_s`
            self._error = error
