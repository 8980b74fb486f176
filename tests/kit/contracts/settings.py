"""Contract tests for `SettingsStore` adapters.

Subclasses provide the fixtures `store` and `other`, a second client of the same backend. The backend may already have a
history, so each test starts from the current version.
"""

import threading
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from time import monotonic
from typing import Any
from uuid import uuid4

import pytest

from orderwright.application.pipeline.ports.settings_store import (
    DOCUMENT_LIMIT,
    Revision,
    SettingsStore,
    StaleVersion,
    Value,
)
from orderwright.domain.errors import CommandRefused
from tests.kit.checker.settings import settings_violations
from tests.kit.contracts.settings_recorder import RecordingSettingsStore

TIMEOUT_S = 10.0
CLIENTS = 8
CHANGES_EACH = 6


def put(store: SettingsStore, values: Mapping[str, Value], *, who: str = "cli:ada", why: str = "a test") -> Revision:
    """Replace the current settings, retrying on version conflicts."""
    while True:
        try:
            return store.change(store.read().version, values, who=who, why=why, request=uuid4().hex)
        except StaleVersion:
            continue


class UpdateContract:
    """Versioned updates."""

    def test_values_round_trip(self, store: SettingsStore, other: SettingsStore) -> None:
        version = store.read().version
        values: dict[str, Value] = {
            "batch": 5,
            "share": 0.5,
            "open": False,
            "none": None,
            "steps": ["a"],
            "deep": {"é\0\ud800": [1.0]},
        }
        assert store.change(version, values, who="cli:ada", why="why", request=uuid4().hex).version == version + 1
        assert other.read() == Revision(version=version + 1, values=values)

    def test_empty_document_creates_a_version(self, store: SettingsStore) -> None:
        version = put(store, {"batch": 5}).version
        assert put(store, {}) == Revision(version=version + 1, values={})
        assert store.read() == Revision(version=version + 1, values={})

    def test_change_with_the_wrong_version_is_rejected(self, store: SettingsStore) -> None:
        before = put(store, {"batch": 5})
        for expected in (before.version - 1, before.version + 1, -1):
            with pytest.raises(StaleVersion) as stale:
                store.change(expected, {"batch": 6}, who="cli:ada", why="why", request=uuid4().hex)
            assert (stale.value.expected, stale.value.found) == (expected, before.version)
        assert store.read() == before

    def test_repeated_request_is_applied_once(self, store: SettingsStore, other: SettingsStore) -> None:
        version, request = store.read().version, uuid4().hex
        applied = store.change(version, {"batch": 5}, who="cli:ada", why="why", request=request)
        later = put(store, {"batch": 6})
        assert other.change(version, {"batch": 5}, who="cli:ada", why="why", request=request) == applied
        assert store.read() == later

    def test_mutating_returned_values_does_not_affect_the_store(self, store: SettingsStore) -> None:
        revision = put(store, {"steps": ["a"]})
        steps: Any = store.read().values["steps"]
        steps.append("b")
        assert store.read().values == revision.values == {"steps": ["a"]}

    def test_document_size_is_limited(self, store: SettingsStore) -> None:
        overhead = len('{"text":""}')
        fits: dict[str, Value] = {"text": "x" * (DOCUMENT_LIMIT - overhead)}
        assert put(store, fits).values == fits
        with pytest.raises(
            CommandRefused, match="values: the settings document has 65537 bytes, but the limit is 65536"
        ):
            put(store, {"text": "x" * (DOCUMENT_LIMIT - overhead + 1)})
        assert store.read().values == fits

    @pytest.mark.parametrize(
        ("field", "values", "metadata"),
        [
            ("values", {"a": float("nan")}, {}),
            ("values", {"a": ("b",)}, {}),
            ("values", {1: "a"}, {}),
            ("values", {"a": {"b"}}, {}),
            ("who", {}, {"who": " "}),
            ("why", {}, {"why": ""}),
            ("why", {}, {"why": "a\nforged line"}),
            ("request", {}, {"request": "x" * 501}),
        ],
    )
    def test_invalid_values_and_metadata_are_rejected(
        self, store: SettingsStore, field: str, values: Any, metadata: Mapping[str, str]
    ) -> None:
        before = store.read()
        with pytest.raises(CommandRefused) as rejected:
            store.change(before.version, values, **{"who": "cli:ada", "why": "why", "request": uuid4().hex, **metadata})
        assert rejected.value.field == field
        assert store.read() == before


class HistoryContract:
    """The audit history of changes."""

    def test_the_history_is_complete_with_the_newest_first(self, store: SettingsStore) -> None:
        first = store.read().version + 1
        for number in range(5):
            put(store, {"batch": number + 1}, who=f"cli:{number}", why=f"because {number}")
        history = store.history(limit=5)
        assert [(entry.version, entry.values, entry.who, entry.why) for entry in history] == [
            (first + number, {"batch": number + 1}, f"cli:{number}", f"because {number}") for number in (4, 3, 2, 1, 0)
        ]
        assert all(later.at >= earlier.at and later.at.tzinfo for later, earlier in pairwise(history))

    def test_history_is_paginated(self, store: SettingsStore) -> None:
        last = [put(store, {"batch": number + 1}).version for number in range(5)][-1]
        assert [entry.version for entry in store.history(limit=2)] == [last, last - 1]
        assert [entry.version for entry in store.history(limit=2, before=last - 1)] == [last - 2, last - 3]
        assert list(store.history(before=1)) == []

    def test_rejected_and_repeated_changes_are_not_recorded(self, store: SettingsStore) -> None:
        request = uuid4().hex
        applied = store.change(store.read().version, {"batch": 5}, who="cli:ada", why="why", request=request)
        store.change(applied.version - 1, {"batch": 5}, who="cli:ada", why="why", request=request)
        with pytest.raises(StaleVersion):
            store.change(applied.version - 1, {"batch": 7}, who="cli:ada", why="why", request=uuid4().hex)
        assert store.history(limit=1)[0].version == applied.version


class WatchContract:
    """Watching for changes: `wait` returns the latest version and never an older one."""

    def test_wait_returns_immediately_if_a_newer_version_exists(self, store: SettingsStore) -> None:
        version = put(store, {"batch": 5}).version
        revision = put(store, {"batch": 6})
        assert store.wait(version, 0.0) == revision
        assert store.wait(version - 1, TIMEOUT_S) == revision

    def test_wait_times_out_without_a_change(self, store: SettingsStore) -> None:
        version = put(store, {"batch": 5}).version
        assert store.wait(version, 0.05) is None
        assert store.wait(version + 3, 0.0) is None

    def test_wait_returns_a_change_by_another_client(self, store: SettingsStore, other: SettingsStore) -> None:
        version = store.read().version
        with ThreadPoolExecutor(1) as pool:
            waiting = pool.submit(store.wait, version, TIMEOUT_S)
            applied = put(other, {"batch": 7})
            assert waiting.result(TIMEOUT_S) == applied

    def test_watcher_sees_increasing_versions_up_to_the_latest(
        self, store: SettingsStore, other: SettingsStore
    ) -> None:
        version = store.read().version
        last = version + 20
        versions = [version]

        def follow() -> None:
            deadline = monotonic() + 2 * TIMEOUT_S
            while versions[-1] < last and monotonic() < deadline:
                revision = store.wait(versions[-1], TIMEOUT_S)
                if revision is not None:
                    assert revision.values == {"batch": revision.version}
                    versions.append(revision.version)

        with ThreadPoolExecutor(1) as pool:
            following = pool.submit(follow)
            for number in range(version, last):
                other.change(number, {"batch": number + 1}, who="cli:ada", why="why", request=uuid4().hex)
            following.result(2 * TIMEOUT_S)
        assert versions[-1] == last
        assert all(earlier < later for earlier, later in pairwise(versions))

    def test_close_interrupts_a_wait(self, store: SettingsStore, other: SettingsStore) -> None:
        version = store.read().version
        started = threading.Event()

        def wait() -> Revision | None:
            started.set()
            return other.wait(version, 3 * TIMEOUT_S)

        with ThreadPoolExecutor(1) as pool:
            waiting = pool.submit(wait)
            assert started.wait(TIMEOUT_S)
            other.close()
            assert wait_ended(waiting.result, TIMEOUT_S)


def wait_ended(result: Callable[[float], Revision | None], within_s: float) -> bool:
    """Return whether the wait ended in time, either with None or with `StoreUnavailable`."""
    from orderwright.domain.errors import StoreUnavailable

    try:
        return result(within_s) is None
    except StoreUnavailable:
        return True


class ConcurrencyContract:
    """Linearizability of concurrent changes (checker rule K29)."""

    def test_concurrent_changes_are_linearizable(self, store: SettingsStore, other: SettingsStore) -> None:
        first, calls = store.read(), list[dict[str, Any]]()
        calls.append({"client": "-", "call": "start", "version": first.version, "values": dict(first.values)})
        barrier = threading.Barrier(CLIENTS)

        def change(client: int) -> None:
            client_store = RecordingSettingsStore(other if client % 2 else store, calls, client=f"client {client}")
            barrier.wait(TIMEOUT_S)
            for number in range(CHANGES_EACH):
                change_with_retry(client_store, {"who": client, "count": number})

        with ThreadPoolExecutor(CLIENTS) as pool:
            for future in [pool.submit(change, client) for client in range(CLIENTS)]:
                future.result(6 * TIMEOUT_S)
        assert store.read().version == first.version + CLIENTS * CHANGES_EACH
        assert settings_violations(calls) == []

    def test_concurrent_duplicates_of_a_request_are_applied_once(
        self, store: SettingsStore, other: SettingsStore
    ) -> None:
        version, request = store.read().version, uuid4().hex
        barrier = threading.Barrier(CLIENTS)

        def change(client: int) -> Revision:
            client_store = other if client % 2 else store
            barrier.wait(TIMEOUT_S)
            return client_store.change(version, {"batch": 5}, who="cli:ada", why="why", request=request)

        with ThreadPoolExecutor(CLIENTS) as pool:
            applied = [
                future.result(TIMEOUT_S) for future in [pool.submit(change, client) for client in range(CLIENTS)]
            ]
        assert applied == [Revision(version=version + 1, values={"batch": 5})] * CLIENTS
        assert store.read().version == version + 1


def change_with_retry(store: SettingsStore, values: Mapping[str, Value]) -> None:
    """Retry a read-modify-write until it succeeds."""
    while True:
        try:
            store.change(store.read().version, values, who="cli:ada", why="why", request=uuid4().hex)
        except StaleVersion:
            continue
        return
