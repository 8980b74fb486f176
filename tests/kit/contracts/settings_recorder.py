"""Record the calls to a settings store for the linearizability check in `tests.kit.checker.settings` (K29).

Pass the recorded list to the checker, or write each call to a history file as `{"settings": call}`. Threads can share a
list because `append` is atomic. Timestamps use the system's monotonic clock, so records from several processes can be
merged.
"""

import time
from collections.abc import Mapping, Sequence
from typing import Any

from orderwright.application.pipeline.ports.settings_store import Change, Revision, SettingsStore, StaleVersion, Value
from orderwright.domain.errors import StoreUnavailable


class RecordingSettingsStore:
    """A `SettingsStore` wrapper that records calls. A successful `wait` is recorded as a read."""

    def __init__(self, store: SettingsStore, calls: list[dict[str, Any]], client: str) -> None:
        self._store = store
        self._calls = calls
        self._client = client

    def read(self) -> Revision:
        began = time.monotonic()
        revision = self._store.read()
        self._record_read(began, revision)
        return revision

    def change(self, expected: int, values: Mapping[str, Value], *, who: str, why: str, request: str) -> Revision:
        fields = {"expected": expected, "values": dict(values), "began": time.monotonic()}
        try:
            revision = self._store.change(expected, values, who=who, why=why, request=request)
        except StaleVersion as stale:
            self._record("change", **fields, ended=time.monotonic(), outcome="refused", version=stale.found)
            raise
        except StoreUnavailable:
            self._record("change", **fields, outcome="unknown")
            raise
        self._record("change", **fields, ended=time.monotonic(), outcome="done", version=revision.version)
        return revision

    def history(self, *, limit: int = 50, before: int | None = None) -> Sequence[Change]:
        return self._store.history(limit=limit, before=before)

    def wait(self, after: int, timeout_s: float) -> Revision | None:
        began = time.monotonic()
        revision = self._store.wait(after, timeout_s)
        if revision is not None:
            self._record_read(began, revision)
        return revision

    def close(self) -> None:
        self._store.close()

    def seen(self, revision: Revision) -> None:
        """Record that the client has started to use this revision."""
        self._record("seen", at=time.monotonic(), version=revision.version, values=dict(revision.values))

    def _record_read(self, began: float, revision: Revision) -> None:
        fields = {"version": revision.version, "values": dict(revision.values)}
        self._record("read", began=began, ended=time.monotonic(), **fields)

    def _record(self, call: str, **fields: Any) -> None:
        self._calls.append({"client": self._client, "call": call, **fields})
