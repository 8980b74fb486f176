"""Test that the settings watcher never applies an older version and keeps the last valid settings on failure."""

from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime
from typing import Any
from uuid import uuid4

import pytest

from orderwright.application.pipeline.ports.settings_store import Revision, Value
from orderwright.application.pipeline.settings.runtime_settings import EffectiveSettings, effective
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.pipeline.settings.watcher import SettingsWatcher
from orderwright.domain.errors import StoreUnavailable
from tests.kit.logs import capture_logs
from tests.kit.memory.settings_store import MemorySettings
from tests.kit.waiting import await_that

STARTUP = Settings.model_validate({"batch": 9})


class FakeCache:
    """An in-memory settings cache."""

    def __init__(self) -> None:
        self.revision: Revision | None = None

    def load(self) -> Revision | None:
        return self.revision

    def save(self, revision: Revision) -> None:
        self.revision = revision


class FaultyStore(MemorySettings):
    """A settings store that can become unavailable or lose its history."""

    def __init__(self) -> None:
        super().__init__(lambda: datetime.now(UTC))
        self.unavailable = False

    def read(self) -> Revision:
        self._check_available()
        return super().read()

    def wait(self, after: int, timeout_s: float) -> Revision | None:
        self._check_available()
        revision = super().wait(after, min(timeout_s, 0.02))
        self._check_available()
        return revision

    def lose_history(self) -> None:
        """Simulate a restore from an empty backup."""
        with self._changed:
            self._changes.clear()
            self._requests.clear()

    def put(self, values: Mapping[str, Value]) -> int:
        version = super().read().version
        return self.change(version, values, who="cli:ada", why="a test", request=uuid4().hex).version

    def _check_available(self) -> None:
        if self.unavailable:
            raise StoreUnavailable("connection refused")


@pytest.fixture
def store() -> FaultyStore:
    return FaultyStore()


@pytest.fixture
def cache() -> FakeCache:
    return FakeCache()


StartWatcher = Callable[[], SettingsWatcher]


@pytest.fixture
def start_watcher(store: FaultyStore, cache: FakeCache) -> Iterator[StartWatcher]:
    watchers: list[SettingsWatcher] = []

    def start_watcher() -> SettingsWatcher:
        watcher = SettingsWatcher(store, lambda revision: effective(STARTUP, revision), cache)
        watchers.append(watcher)
        watcher.start()
        return watcher

    yield start_watcher
    for watcher in watchers:
        watcher.stop()


def await_version(watcher: SettingsWatcher, version: int) -> EffectiveSettings:
    await_that(lambda: watcher.current().version == version)
    return watcher.current()


def test_watcher_starts_with_the_current_revision(store: FaultyStore, start_watcher: StartWatcher) -> None:
    store.put({"batch": 5})
    assert start_watcher().current().settings.batch == 5


def test_unset_value_reverts_to_the_startup_value(store: FaultyStore, start_watcher: StartWatcher) -> None:
    store.put({"batch": 5})
    watcher = start_watcher()
    assert await_version(watcher, store.put({})).settings == STARTUP


def test_listeners_are_notified_of_changes(store: FaultyStore, start_watcher: StartWatcher) -> None:
    store.put({"batch": 5})
    watcher, updates = start_watcher(), list[EffectiveSettings]()
    watcher.on_change(updates.append)
    version = store.put({"batch": 6})
    await_that(lambda: len(updates) == 2)
    assert [(update.version, update.settings.batch) for update in updates] == [(version - 1, 5), (version, 6)]


def test_outage_keeps_the_settings_and_is_logged_once(store: FaultyStore, start_watcher: StartWatcher) -> None:
    version = store.put({"batch": 5})
    watcher = start_watcher()
    with capture_logs() as logs:
        store.unavailable = True
        await_that(lambda: any("unavailable" in log["event"] for log in logs))
        assert await_version(watcher, version).settings.batch == 5
        store.unavailable = False
        await_version(watcher, store.put({"batch": 6}))
        store.unavailable = True
        await_that(lambda: sum("unavailable" in log["event"] for log in logs) == 2)
    events = [log["event"] for log in logs if "store" in log["event"]]
    unavailable, back = (
        "the settings store is unavailable; keeping the last valid version",
        "the settings store is available again",
    )
    assert events == [unavailable, back, unavailable]


def test_start_during_an_outage_uses_the_cache(
    store: FaultyStore, cache: FakeCache, start_watcher: StartWatcher
) -> None:
    version = store.put({"batch": 5})
    start_watcher().stop()
    store.unavailable = True
    assert cache.revision is not None
    assert start_watcher().current().settings.batch == 5
    assert start_watcher().current().version == version


def test_start_during_an_outage_without_a_cache_uses_startup_settings(
    store: FaultyStore, start_watcher: StartWatcher
) -> None:
    store.unavailable = True
    watcher = start_watcher()
    assert watcher.current().settings == STARTUP
    store.unavailable = False
    assert await_version(watcher, store.put({"batch": 5})).settings.batch == 5


def test_newer_cache_wins_over_a_restored_store(
    store: FaultyStore, cache: FakeCache, start_watcher: StartWatcher
) -> None:
    cache.revision = Revision(version=7, values={"batch": 7})
    store.put({"batch": 1})
    with capture_logs() as logs:
        watcher = start_watcher()
        store.put({"batch": 2})
        await_that(lambda: any("lost versions" in log["event"] for log in logs))
    assert (watcher.current().version, watcher.current().settings.batch) == (7, 7)
    assert cache.revision == Revision(version=7, values={"batch": 7})


def test_running_watcher_ignores_a_restored_store_until_it_catches_up(
    store: FaultyStore, start_watcher: StartWatcher
) -> None:
    for number in range(3):
        store.put({"batch": number + 1})
    watcher, updates = start_watcher(), list[int]()
    watcher.on_change(lambda now: updates.append(now.version))
    with capture_logs() as logs:
        store.lose_history()
        await_that(lambda: any("lost versions" in log["event"] for log in logs))
    for number in range(4):
        store.put({"batch": 10 + number})
    assert await_version(watcher, 4).settings.batch == 13
    assert updates == [3, 4]


@pytest.mark.parametrize("values", [{"batch": 0}, {"from_the_future": 1}])
def test_invalid_revision_keeps_the_last_valid_one(
    store: FaultyStore, cache: FakeCache, start_watcher: StartWatcher, values: Any
) -> None:
    store.put({"batch": 5})
    watcher = start_watcher()
    with capture_logs() as logs:
        store.put(values)
        await_that(lambda: any("rejected" in log["event"] for log in logs))
    assert (watcher.current().version, watcher.current().settings.batch) == (1, 5)
    assert cache.revision == Revision(version=1, values={"batch": 5})
    assert next(iter(values)) in next(log["reason"] for log in logs if "rejected" in log["event"])
    assert await_version(watcher, store.put({"batch": 6})).settings.batch == 6


def test_start_with_an_invalid_revision_uses_the_cache(store: FaultyStore, start_watcher: StartWatcher) -> None:
    store.put({"batch": 5})
    start_watcher().stop()
    store.put({"from_the_future": 1})
    assert start_watcher().current().settings.batch == 5


def test_start_without_a_valid_cache_uses_the_newest_valid_revision(
    store: FaultyStore, cache: FakeCache, start_watcher: StartWatcher
) -> None:
    """In a rolling upgrade, an old release can start with no cache or with one written by a newer release."""
    store.put({"batch": 5})
    store.put({"batch": 6})
    for future in range(60):
        store.put({"from_the_future": future})
    for cache.revision in (None, store.read()):
        watcher = start_watcher()
        assert (watcher.current().version, watcher.current().settings.batch) == (2, 6)
        watcher.stop()


def test_listener_error_does_not_stop_the_watcher(store: FaultyStore, start_watcher: StartWatcher) -> None:
    watcher = start_watcher()
    failing = [True]

    def listener(now: EffectiveSettings) -> None:
        if now.version and failing.pop():
            raise ValueError("a defect")

    watcher.on_change(listener)
    store.put({"batch": 5})
    await_that(lambda: not failing)
    failing.append(False)
    assert await_version(watcher, store.put({"batch": 6})).settings.batch == 6
