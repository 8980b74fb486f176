"""Store runtime settings (those that can change without a restart) in etcd.

Every change creates a numbered version of the settings, which records who made the change, why and when. If two clients
try to update the same version at once, only one succeeds.
"""

import json
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime

from orderwright.application.pipeline.ports.settings_store import (
    Change,
    Revision,
    StaleVersion,
    Value,
    serialize_settings,
)
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from orderwright.infrastructure.etcd.client import Etcd
from orderwright.infrastructure.etcd.json_encoding import KeyValue, KvResult, absent, put, read, unchanged

WATCH_TIMEOUT_S = 1.0
WATCH_RETRY_S = 0.05
RESTORE_VERSION_GAP = 1000
INITIAL = Change(version=0, values={}, who="", why="", at=datetime.min.replace(tzinfo=UTC))


class EtcdSettings:
    """etcd implementation of `SettingsStore`. Thread-safe.

        <prefix>/settings/current               the current version, with author, reason and time
        <prefix>/settings/changes/<number>      every version
        <prefix>/settings/requests/<request>    the version created by each request

    One compare-and-swap transaction on `current` writes all three keys. The loser of a race changes nothing, and a
    repeated request returns its original result. A watch only triggers a new linearizable read, so a lagging member can
    delay an update by `WATCH_TIMEOUT_S` but cannot return stale settings.

    Processes never go back to an older version, even if the cluster is wiped or restored from a backup. `restore`
    republishes a host's cached settings with a version far above any that a process may have seen.
    """

    def __init__(self, client: Etcd, *, before_write: Callable[[], object] = lambda: None) -> None:
        self._before_write = before_write
        self._client = client
        self._current = client.key("settings", "current")
        self._closed = threading.Event()

    def read(self) -> Revision:
        """Return the current settings."""
        return _revision(self._newest(self._read_current()))

    def change(self, expected: int, values: Mapping[str, Value], *, who: str, why: str, request: str) -> Revision:
        """Store a new version. Raises `StaleVersion` if the current version is not `expected`."""
        text = serialize_settings(values, who=who, why=why, request=request)
        current = self._read_current()
        newest = self._newest(current)
        if newest.version != expected:
            return self._earlier_result(request, expected, newest.version)
        return self._put(current, expected + 1, text, who=who, why=why, request=request)

    def restore(self, cached: Revision, *, who: str, why: str, request: str) -> Revision:
        """Republish cached settings that the cluster has lost.

        Raises `CommandRefused` if the cluster is not behind the cache, or `StaleVersion` on a concurrent change.
        """
        text = serialize_settings(cached.values, who=who, why=why, request=request)
        current = self._read_current()
        newest = self._newest(current)
        if newest.version >= cached.version:
            raise CommandRefused(
                f"nothing to restore: the settings in etcd (version {newest.version}) are at least as recent as "
                f"the copy cached on this host (version {cached.version})"
            )
        return self._put(current, cached.version + RESTORE_VERSION_GAP, text, who=who, why=why, request=request)

    def history(self, *, limit: int = 50, before: int | None = None) -> Sequence[Change]:
        """Return changes, newest first."""
        if limit <= 0 or (before is not None and before <= 1):
            return []
        end = self._key_of(before) if before is not None else self._client.key("settings", "changes0")
        current = self._client.get_prefix(self._client.key("settings", "changes/"), limit=limit, newest_before=end)
        return [_change(entry) for entry in current.entries]

    def wait(self, after: int, timeout_s: float) -> Revision | None:
        """Wait for a version newer than `after`. Return None on timeout or if the store is closed."""
        deadline = time.monotonic() + timeout_s
        while not self._closed.is_set():
            current = self._read_current()
            newest = self._newest(current)
            remaining_s = deadline - time.monotonic()
            if newest.version > after:
                return _revision(newest)
            if remaining_s <= 0:
                return None
            self._watch(current.revision, min(remaining_s, WATCH_TIMEOUT_S))
        return None

    def close(self) -> None:
        """Close the store and its client."""
        self._closed.set()
        self._client.close()

    def _watch(self, revision: int, silence_s: float) -> None:
        """Block until the settings change or the watch ends."""
        started_at = time.monotonic()
        for _ in self._client.watch(self._current, revision, silence_s=silence_s):
            return
        if time.monotonic() - started_at < min(WATCH_RETRY_S, silence_s):
            self._closed.wait(min(WATCH_RETRY_S, silence_s))  # a fixed delay is enough: the next read backs off

    def _read_current(self) -> KvResult:
        if self._closed.is_set():
            raise StoreUnavailable("the settings store is closed")
        return self._client.get(self._current)

    def _newest(self, current: KvResult) -> Change:
        return next((_change(entry) for entry in current.entries if entry.key == self._current), INITIAL)

    def _put(self, current: KvResult, version: int, text: str, *, who: str, why: str, request: str) -> Revision:
        """Store the version after `current`. Raises `StaleVersion` if another request has changed the settings."""
        self._before_write()
        newest = self._newest(current)
        at = max(newest.at, current.at)  # the members' clocks may differ
        fields = {"version": version, "document": text, "who": who, "why": why, "at": at.isoformat()}
        value = json.dumps(fields).encode()
        by_request = self._key_of_request(request)
        before = next((entry.changed for entry in current.entries), 0)
        result = self._client.transact(
            [unchanged(self._current, before), absent(by_request)],
            [put(self._current, value), put(self._key_of(version), value), put(by_request, str(version).encode())],
            [read(self._current)],
        )
        if result.succeeded:
            return Revision(version=version, values=json.loads(text))
        return self._earlier_result(request, newest.version, self._newest(result).version)

    def _earlier_result(self, request: str, expected: int, current: int) -> Revision:
        """Return the revision created by an earlier attempt of this request. Raises `StaleVersion` without one."""
        for request_entry in self._client.get(self._key_of_request(request)).entries:
            for entry in self._client.get(self._key_of(int(request_entry.value))).entries:
                return _revision(_change(entry))
        raise StaleVersion(expected, current)

    def _key_of(self, version: int) -> str:
        return self._client.key("settings", "changes", f"{version:020}")

    def _key_of_request(self, request: str) -> str:
        return self._client.key("settings", "requests", request)


def _change(entry: KeyValue) -> Change:
    fields = json.loads(entry.value)
    values = json.loads(fields.pop("document"))
    return Change(values=values, **{**fields, "at": datetime.fromisoformat(fields["at"])})


def _revision(change: Change) -> Revision:
    return Revision(version=change.version, values=change.values)
