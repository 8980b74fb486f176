"""Run a background role in a thread, and record its heartbeats."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Protocol

from orderwright.application.support.diagnostics.heartbeat_probes import HeartbeatPort


class RecordingHeartbeat:
    def __init__(self) -> None:
        self.beats: list[tuple[bool, float | None]] = []

    def beat(self, *, reached: bool, at: float | None = None) -> None:
        self.beats.append((reached, at))

    def last(self) -> bool | None:
        return self.beats[-1][0] if self.beats else None


class Role(Protocol):
    def run(self) -> object: ...

    def stop(self) -> None: ...


@contextmanager
def running(make: Callable[[HeartbeatPort], Role]) -> Iterator[RecordingHeartbeat]:
    recorded = RecordingHeartbeat()
    role = make(recorded)
    thread = threading.Thread(target=role.run, daemon=True)
    thread.start()
    yield recorded
    role.stop()
    thread.join(30)
    assert not thread.is_alive()
