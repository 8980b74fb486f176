"""Measure the longest time in which orders were open but no event was appended."""

import threading
from time import monotonic

from tests.kit.deployment.observer import Observer

POLL_INTERVAL_S = 0.05


class StallMonitor:
    """Poll progress in a background thread and keep the longest stall in `longest_s`."""

    def __init__(self, dsn: str) -> None:
        self._observer = Observer(dsn)
        self._stop = threading.Event()
        self.longest_s = 0.0
        self._thread = threading.Thread(target=self._watch, name="stall-monitor", daemon=True)
        self._thread.start()

    def stop(self) -> float:
        self._stop.set()
        self._thread.join(30)
        self._observer.close()
        return self.longest_s

    def _watch(self) -> None:
        last, since = -1, monotonic()
        while not self._stop.wait(POLL_INTERVAL_S):
            placed, closed, position = self._observer.progress()
            idle = position > 0 and placed == closed
            if idle or (position > 0 and position != last):
                self.longest_s = max(self.longest_s, 0.0 if idle else monotonic() - since)
                last, since = position, monotonic()
            else:
                self.longest_s = max(self.longest_s, monotonic() - since)
