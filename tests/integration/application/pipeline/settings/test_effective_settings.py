"""Test how short-lived commands determine the effective live settings."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import psycopg
import pytest
from pydantic import SecretStr

from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.infrastructure.postgres.settings_store import PostgresSettings
from tests.kit.contracts.settings import put


@pytest.fixture
def runtime(database: str, tmp_path: Path) -> Iterator[Runtime]:
    """A runtime started with `breaker_open_s=2`."""
    given = {"database_url": SecretStr(database), "data_dir": tmp_path, "breaker_open_s": 2.0}
    with Runtime(Settings.model_validate(given)) as runtime:
        yield runtime


def open_s(runtime: Runtime) -> float:
    return runtime.live_settings.current().settings.breaker_open_s


def test_commands_and_breaker_control_use_the_latest_revision(runtime: Runtime, database: str) -> None:
    assert open_s(runtime) == 2.0
    with closing(PostgresSettings(database)) as store:
        put(store, {"breaker_open_s": 7.0})
    assert open_s(runtime) == 7.0
    assert runtime.breakers.control().limits.open_s == 7.0
    assert runtime.live_settings.cache().load() is None, "a read-only command does not write the cache"


def test_cached_settings_apply_while_the_store_is_unavailable(runtime: Runtime, database: str) -> None:
    with closing(PostgresSettings(database)) as store:
        runtime.live_settings.cache().save(put(store, {"breaker_open_s": 7.0}))
    runtime.storage.migrated_dsn()
    with psycopg.connect(database) as connection:
        connection.execute("ALTER TABLE settings_changes RENAME TO nowhere")
    assert open_s(runtime) == 7.0


def test_cached_settings_apply_when_the_latest_revision_is_invalid(runtime: Runtime, database: str) -> None:
    with closing(PostgresSettings(database)) as store:
        runtime.live_settings.cache().save(put(store, {"breaker_open_s": 7.0}))
        put(store, {"from_the_future": 1})
    assert open_s(runtime) == 7.0
