"""Tests for dead-letter storage in PostgreSQL: the contract, grouping, index use and encryption."""

import hashlib
from collections.abc import Iterator
from functools import partial

import psycopg
import pytest

from orderwright.application.pipeline.ports.dead_letters import (
    DeadLetterState,
    DeadLetterStore,
    Filter,
    FilterTerm,
    Resolution,
)
from orderwright.infrastructure.postgres.dead_letters import PostgresDeadLetters
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.contracts.dead_letters import DeadLetterContract, message
from tests.kit.contracts.store_helpers import Advance
from tests.kit.memory.dead_letter_grouping import cause_of, group_of, normalize_reason
from tests.kit.postgres.stores import age, make_dead_letter_store, make_key_store

REASONS = (
    "",
    "no JSON",
    "Transient: HTTP 503 for order A-1 after 12.5 s",
    "RateLimited: HTTP 429",
    "OutcomeUnknown: key 8c7e6f5a-1b2c-4d3e-9f00-aa11bb22cc33 of 2026-11-23T12:00:00.123Z",
    "Poison: 'it''s' \"said\" 'and' not 'closed",
    "content type 'application/x-python-serialize', not application/json",
    "20000 bytes, more than 262144",
    "back\\slash \\x41 and \\ end, Ünïcödé 7ß, 99 1000 100 599 600 a100 100a 1-2",
    "x" * 499 + "123",
)


@pytest.fixture
def store(database: str) -> Iterator[PostgresStore]:
    store = PostgresStore(database)
    yield store
    store.close()


@pytest.fixture
def dead_letter_store(store: PostgresStore) -> DeadLetterStore:
    return make_dead_letter_store(store)


@pytest.fixture
def advance(database: str) -> Advance:
    return partial(age, database)


class TestDeadLetters(DeadLetterContract):
    """Runs the contract against PostgreSQL."""


def test_sql_and_python_grouping_agree(module_database: str) -> None:
    query = "SELECT letter_cause(%(r)s), letter_words(%(r)s), letter_group('label', %(r)s)"
    with psycopg.connect(module_database) as connection:
        for reason in REASONS:
            row = connection.execute(query, {"r": reason}).fetchone()
            assert row == (cause_of(reason), normalize_reason(reason), group_of("label", reason))


def test_normalized_reasons_still_distinguish_causes() -> None:
    assert normalize_reason(REASONS[2]) == "Transient: HTTP 503 for order # after # s"
    assert len({group_of("label", reason) for reason in REASONS}) == len(REASONS)
    assert group_of("label", "HTTP 503 at 1") == group_of("label", "HTTP 503 at 2") != group_of("void", "HTTP 503 at 2")


def test_dead_letter_list_uses_the_state_index(database: str, dead_letter_store: DeadLetterStore) -> None:
    with psycopg.connect(database) as connection:
        connection.execute(
            "INSERT INTO dead_letters (kind, reason, origin, body_sha256)"
            " SELECT 'message', 'no JSON at ' || n + 1000, 'ow_orders', n::text FROM generate_series(1, 20000) AS n"
        )
        connection.execute("UPDATE dead_letters SET state = 'discarded' WHERE id < 19990")
        connection.commit()
        connection.autocommit = True
        connection.execute("ANALYZE dead_letters")
        plan = connection.execute(
            "EXPLAIN SELECT id FROM dead_letters WHERE state = ANY ('{open}') AND id > 5 ORDER BY id LIMIT 100"
        ).fetchall()
    assert "dead_letters_state" in str(plan)
    [group] = dead_letter_store.groups(Filter())
    assert group.letters == 20_000
    assert len(dead_letter_store.page(Filter((FilterTerm("state", ("open",)),)), limit=100)) == 11


def test_each_message_is_encrypted_with_its_own_key(database: str, store: PostgresStore) -> None:
    dead_letter_store = make_dead_letter_store(store)
    secrets = b"Ada Lovelace", b"Ada Byron"
    first, second = (dead_letter_store.add(message(secret, headers={"x-customer": "c-77"})) for secret in secrets)
    with psycopg.connect(database) as connection:
        rows = connection.execute("SELECT owner, body, d::text FROM dead_letters d ORDER BY id").fetchall()
    assert len({owner for owner, _, _ in rows}) == 2
    assert not any(word in body + row.encode() for _, body, row in rows for word in (b"Ada", b"c-77", b"416461"))
    store.person_keys.destroy([rows[0][0]])
    [erased, intact] = make_dead_letter_store(store).get([first, second])
    assert (erased.body, erased.headers, erased.has_full_body) == (None, {}, False)
    assert (intact.body, intact.headers) == (b"Ada Byron", {"x-customer": "c-77"})


def test_redelivered_message_reuses_its_key(database: str, dead_letter_store: DeadLetterStore) -> None:
    assert len({dead_letter_store.add(message(copy_id=copy)) for copy in ("a", "b", "c")}) == 1
    with psycopg.connect(database) as connection:
        assert connection.execute("SELECT count(*) FROM person_keys WHERE owner <> 'index'").fetchone() == (1,)


def test_unencrypted_dead_letters_can_be_read_and_copied(store: PostgresStore) -> None:
    dead_letter_id = PostgresDeadLetters(store).add(message(b"{", headers={"content-type": "text/plain"}))
    dead_letter_store = make_dead_letter_store(store)
    [legacy] = dead_letter_store.get([dead_letter_id])
    assert (legacy.body, legacy.headers, legacy.owner) == (b"{", {"content-type": "text/plain"}, "")
    with dead_letter_store.transaction() as decision:
        note = Resolution(dead_letter_id=dead_letter_id, state=DeadLetterState.EDITED, by="ada", reason="comma")
        copy = decision.copy(legacy, b"{}", hashlib.sha256(b"{}").hexdigest(), note)
    [edited] = dead_letter_store.get([copy])
    assert (edited.body, edited.headers, edited.noted_reason) == (b"{}", legacy.headers, "comma")
    assert edited.owner


def test_operator_notes_are_stored_encrypted(database: str, store: PostgresStore) -> None:
    dead_letter_store, key_store = make_dead_letter_store(store), make_key_store(store)
    dead_letter_id = dead_letter_store.add(message())
    encrypted_note = key_store.encrypt_note(dead_letter_store.get([dead_letter_id])[0].owner, "Mrs Lovelace called")
    with dead_letter_store.transaction() as decision:
        decision.resolve(
            [
                Resolution(
                    dead_letter_id=dead_letter_id, state=DeadLetterState.DISCARDED, by="ada", reason=encrypted_note
                )
            ]
        )
    assert [letter.noted_reason for letter in dead_letter_store.page(Filter())] == ["Mrs Lovelace called"]
    with psycopg.connect(database) as connection:
        assert "Lovelace" not in str(connection.execute("SELECT noted_reason FROM dead_letters").fetchall())
