"""In-memory fake of the store for live settings, which can change at run time."""

import json
import threading
from collections.abc import Callable, Mapping, Sequence
from copy import deepcopy
from datetime import datetime
from time import monotonic

from orderwright.application.pipeline.ports.settings_store import (
    Change,
    Revision,
    StaleVersion,
    Value,
    serialize_settings,
)


class MemorySettings:
    """A thread-safe `SettingsStore`. `clock` timestamps the changes."""

    def __init__(self, clock: Callable[[], datetime]) -> None:
        self._clock = clock
        self._changed = threading.Condition()
        self._changes: list[Change] = []
        self._requests: dict[str, int] = {}
        self._closed = False

    def read(self) -> Revision:
        with self._changed:
            return self._revision(len(self._changes))

    def change(self, expected: int, values: Mapping[str, Value], *, who: str, why: str, request: str) -> Revision:
        copy = json.loads(serialize_settings(values, who=who, why=why, request=request))
        with self._changed:
            if request in self._requests:
                return self._revision(self._requests[request])
            current = len(self._changes)
            if current != expected:
                raise StaleVersion(expected, current)
            self._changes.append(Change(version=current + 1, values=copy, who=who, why=why, at=self._clock()))
            self._requests[request] = current + 1
            self._changed.notify_all()
            return self._revision(current + 1)

    def history(self, *, limit: int = 50, before: int | None = None) -> Sequence[Change]:
        with self._changed:
            older = self._changes if before is None else self._changes[: max(0, before - 1)]
            return deepcopy(older[::-1][:limit])

    def wait(self, after: int, timeout_s: float) -> Revision | None:
        deadline = monotonic() + timeout_s
        with self._changed:
            while len(self._changes) <= after and not self._closed:
                if not self._changed.wait(max(0.0, deadline - monotonic())):
                    return None
            return self._revision(len(self._changes)) if len(self._changes) > after else None

    def close(self) -> None:
        with self._changed:
            self._closed = True
            self._changed.notify_all()

    def _revision(self, version: int) -> Revision:
        return Revision(version=version, values=deepcopy(self._changes[version - 1].values)) if version else Revision()
