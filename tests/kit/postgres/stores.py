"""Test helpers that build PostgreSQL stores and simulate elapsed time by backdating stored timestamps."""

from datetime import timedelta

import psycopg

from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from orderwright.infrastructure.postgres.dead_letters import PostgresDeadLetters
from orderwright.infrastructure.postgres.store import PostgresStore

AGE = (
    "UPDATE step_runs SET first_tried_at = first_tried_at - %(time)s",
    "UPDATE step_runs SET due_at = due_at - %(time)s, wake_at = wake_at - %(time)s, queued_at = queued_at - %(time)s",
    (
        "UPDATE step_runs SET failed_at = "
        "ARRAY(SELECT f - %(time)s FROM unnest(failed_at) WITH ORDINALITY AS x(f, n) ORDER BY n)"
    ),
    "UPDATE holders SET expires_at = expires_at - %(time)s",
)


def make_key_store(store: PostgresStore) -> EnvelopeKeyStore:
    """Return a key store without a master key."""
    return EnvelopeKeyStore(store.person_keys, MasterKeys([]))


def make_dead_letter_store(store: PostgresStore) -> PostgresDeadLetters:
    """Return a dead-letter store with encryption, as in production."""
    return PostgresDeadLetters(store, make_key_store(store))


def age(dsn: str, time: timedelta) -> None:
    with psycopg.connect(dsn) as connection:
        for statement in AGE:
            connection.execute(statement, {"time": time})
