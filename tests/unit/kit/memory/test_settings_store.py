"""Run the settings store contract tests against the in-memory fake."""

from datetime import UTC, datetime

import pytest

from orderwright.application.pipeline.ports.settings_store import SettingsStore
from tests.kit.contracts import settings
from tests.kit.contracts.settings_state_machine import run_settings_machine
from tests.kit.memory.settings_store import MemorySettings


@pytest.fixture
def store() -> SettingsStore:
    return MemorySettings(lambda: datetime.now(UTC))


@pytest.fixture
def other(store: SettingsStore) -> SettingsStore:
    return store


class TestChanging(settings.UpdateContract):
    pass


class TestHistory(settings.HistoryContract):
    pass


class TestWaiting(settings.WatchContract):
    pass


class TestConcurrency(settings.ConcurrencyContract):
    pass


@pytest.mark.slow
def test_random_operations_match_the_reference_model(store: SettingsStore) -> None:
    run_settings_machine(store, store, max_examples=50, stateful_step_count=30)
