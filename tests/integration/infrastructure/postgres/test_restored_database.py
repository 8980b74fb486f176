"""Counters, logins and credentials after a restore. Two newly migrated databases are two restores of one backup."""

from collections.abc import Iterator
from contextlib import closing
from datetime import timedelta
from pathlib import Path

import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.infrastructure.postgres.api_tokens import ApiTokens
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.restored_database import advance_counters, list_credentials
from orderwright.infrastructure.postgres.settings_store import PostgresSettings
from orderwright.infrastructure.postgres.web_users import WebUsers
from orderwright.infrastructure.settings_cache import FileSettingsCache
from tests.kit.servers.postgres import PostgresServer


@pytest.fixture
def pool(database: str) -> Iterator[Database]:
    with closing(Database(database)) as pool:
        yield pool


def counters(pool: Database) -> tuple[int, ...]:
    with pool.connection() as connection:
        [row] = connection.execute(
            "SELECT nextval('holders_id_seq'), nextval('epochs'), webhook_sequence_offset, "
            "(SELECT max(version) FROM settings_changes) FROM installation"
        )
    return tuple(row)


def test_a_second_restore_of_one_backup_passes_the_counters_of_the_first(
    pool: Database, postgres_server: PostgresServer
) -> None:
    advance_counters(pool)
    advance_counters(pool)
    lost = counters(pool)
    with postgres_server.migrated_database() as dsn, closing(Database(dsn)) as restored:
        advance_counters(restored)
        current = counters(restored)
    assert current[0] != lost[0]  # owner IDs need only differ
    assert all(old < new < 2**53 for old, new in zip(lost[1:], current[1:], strict=True))


def test_owner_ids_advance_with_the_time_since_the_backup_was_last_advanced(pool: Database) -> None:
    advance_counters(pool)
    before = counters(pool)[0]
    with pool.connection() as connection:
        connection.execute("UPDATE installation SET webhook_sequence_offset = webhook_sequence_offset - 3600e6")
    advance_counters(pool)
    assert 3600 <= counters(pool)[0] - before - 100_000 < 3700


def test_counters_advance_although_the_clock_was_set_back(pool: Database) -> None:
    with pool.connection() as connection:
        connection.execute("UPDATE installation SET webhook_sequence_offset = 4e15")
        connection.execute("SELECT setval('epochs', 4e15::bigint)")
        connection.execute("INSERT INTO settings_changes VALUES (4e12, 'request', '{}', 'test', 'test')")
    before = counters(pool)
    advance_counters(pool)
    assert all(new - old >= 1000 for old, new in zip(before, counters(pool), strict=True))


def test_a_settings_cache_accepts_the_restored_settings_after_each_restore(
    postgres_server: PostgresServer, tmp_path: Path
) -> None:
    cache = FileSettingsCache(tmp_path / "settings.json")
    for _ in range(2):
        with (
            postgres_server.migrated_database() as dsn,
            closing(Database(dsn)) as pool,
            closing(PostgresSettings(dsn)) as store,
        ):
            store.change(0, {"batch": 5}, who="test", why="in the backup", request="1")
            advance_counters(pool)
            cache.save(restored := store.read())
            assert cache.load() == restored
            assert restored.values == {"batch": 5}
            cache.save(store.change(restored.version, {"batch": 6}, who="test", why="lost", request="2"))


def test_logins_end_with_a_new_timeline_and_on_request(pool: Database) -> None:
    users = WebUsers(pool)
    users.add("admin", "look", None)
    users.create_session(b"x" * 32, "admin")
    with pool.connection() as connection:
        connection.execute("DELETE FROM histories")
        assert connection.execute("SELECT notice_history()").fetchone() == (True,)
    assert users.session(b"x" * 32) is None
    users.create_session(b"x" * 32, "admin")
    assert users.delete_all_sessions() == 1
    assert users.session(b"x" * 32) is None


def test_credentials_list_users_active_tokens_and_the_age_of_webhook_secrets(database: str, pool: Database) -> None:
    WebUsers(pool).add("clerk", "look", None)
    tokens = ApiTokens(pool)
    for name in ("active", "revoked"):
        tokens.create(name, ["read"], actor="test")
    tokens.revoke("revoked", actor="test")
    flags = {"database_url": database, "broker_url": "memory://", "webhook_allowed_networks": "127.0.0.1"}
    with Runtime(load(flags)[0]) as runtime:
        manager = runtime.outgoing_webhooks.manager()
        endpoint, _ = manager.add("http://127.0.0.1/hook", ["*"], actor="test")
        (added,) = list_credentials(pool).endpoints
        manager.rotate_secret(endpoint, timedelta(0), actor="test")
    (user,), (token,), (rotated,) = list_credentials(pool)
    assert (user.name, user.role, token.name, token.scopes) == ("clerk", "look", "active", ["read"])
    assert rotated.url == "http://127.0.0.1/hook"
    assert added.secret_set_at
    assert rotated.secret_set_at
    assert added.secret_set_at < rotated.secret_set_at
