"""In-place encryption of the plaintext personal data stored by earlier releases."""

from collections.abc import Iterator
from random import Random
from typing import Any

import psycopg
import pytest
from psycopg.errors import InsufficientPrivilege

from orderwright.application.back_office.privacy.encrypt_legacy_data import LegacyDataEncryptor
from orderwright.application.pipeline.ports.dead_letters import DeadLetterState, Resolution
from orderwright.application.pipeline.projections.order_summary import OrderSummary, fold_order
from orderwright.domain.errors import CommandRefused, Misconfigured
from orderwright.domain.order import OrderPlaced
from orderwright.infrastructure.postgres.dead_letters import PostgresDeadLetters
from orderwright.infrastructure.postgres.projections import PostgresRebuild, verify
from orderwright.infrastructure.postgres.store import PostgresStore
from orderwright.infrastructure.postgres.unencrypted_events import UnencryptedEvents
from orderwright.infrastructure.serialization import codec
from tests.integration.application.back_office.privacy.legacy_data import DOWNGRADE_TO_SCHEMA_1
from tests.kit.contracts.dead_letters import message
from tests.kit.event_histories import HistoryGenerator, store_events
from tests.kit.postgres.projections import catch_up
from tests.kit.postgres.stores import make_dead_letter_store, make_key_store

PERSONAL = "SELECT data::text FROM events WHERE type = 'OrderPlaced' OR data ? 'note'"


@pytest.fixture
def store(database: str) -> Iterator[PostgresStore]:
    """A store with orders in all states, in the first release's format."""
    store = PostgresStore(database)
    store_events(database, HistoryGenerator(Random(5)).generate(600).appended)
    with psycopg.connect(database) as connection:
        connection.execute("SET session_replication_role = replica")
        connection.execute(DOWNGRADE_TO_SCHEMA_1)
    catch_up(database)
    yield store
    store.close()


def summaries(store: PostgresStore) -> dict[str, OrderSummary]:
    events = store.read_all(after=0, limit=100_000, category="order")
    placed = [recorded.event.order_id for recorded in events if isinstance(recorded.event, OrderPlaced)]
    return {order_id: fold_order(store.read_orders([order_id])) for order_id in placed}


def encrypt(database: str, store: PostgresStore, *, batches: int = 1_000) -> int:
    """Run the encryptor and request a stop after `batches` batches."""
    remaining = iter(range(batches))
    with UnencryptedEvents(database) as plain:
        encryptor = LegacyDataEncryptor(
            codec=codec,
            plaintext=plain,
            dead_letters=make_dead_letter_store(store),
            key_store=make_key_store(store),
            on_progress=lambda _done, _total: None,
            stopping=lambda: next(remaining, None) is None,
        )
        return encryptor.run()


def test_encryption_preserves_order_state_and_removes_plaintext(database: str, store: PostgresStore) -> None:
    before, key_store = summaries(store), make_key_store(store)
    assert encrypt(database, store) > len(before) > 20
    after = summaries(store)
    names = key_store.customer_ids([row.customer_id for row in after.values()])
    for row in after.values():
        row.customer_id = names[row.customer_id]
    assert after == before
    assert verify(database) == []
    with psycopg.connect(database) as connection:
        stored = str(connection.execute(PERSONAL).fetchall())
        assert connection.execute("SELECT sum(events) > 0, min(who) = session_user FROM sealings").fetchone() == (
            True,
            True,
        )
    assert not [word for word in ("Ada Private", "Secret Lane", "ring twice", "customer-") if word in stored]
    [placed, *_] = [recorded.event for recorded in store.read_all(after=0, category="order")]
    person = key_store.decrypt_person(placed.person)
    assert (person.note, person.ship_to.name, person.customer_id) == (
        "ring twice",
        "Ada Private",
        names[placed.customer],
    )
    assert placed.content_hash == key_store.key(placed.customer).digest(placed.order_id)
    assert encrypt(database, store) == 0


def test_interrupted_encryption_resumes(database: str, store: PostgresStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("orderwright.application.back_office.privacy.encrypt_legacy_data.BATCH_SIZE", 7)
    parts = [encrypt(database, store, batches=count) for count in (1, 3, 1_000)]
    assert all(parts)
    assert encrypt(database, store) == 0
    assert verify(database) == []


def test_legacy_dead_letters_and_their_notes_are_encrypted(database: str, store: PostgresStore) -> None:
    plain = PostgresDeadLetters(store)
    record_id = plain.add(message(b"Ada Private", headers={"x": "Ada Private"}))
    with plain.transaction() as decision:
        decision.resolve(
            [
                Resolution(
                    dead_letter_id=record_id, state=DeadLetterState.DISCARDED, by="eve", reason="Ada Private called"
                )
            ]
        )
    encrypt(database, store)
    [record] = make_dead_letter_store(store).get([record_id])
    assert (record.body, record.headers, record.noted_reason) == (
        b"Ada Private",
        {"x": "Ada Private"},
        "Ada Private called",
    )
    with psycopg.connect(database) as connection:
        [(row, body)] = connection.execute(
            "SELECT d::text, d.body FROM dead_letters d WHERE d.kind = 'message'"
        ).fetchall()
    assert "Ada Private" not in row
    assert b"Ada Private" not in body


@pytest.mark.parametrize(
    "change",
    [
        "data = jsonb_set(data, '{total,amount}', '1')",
        "data = data - 'lines' || '{\"lines\": []}'",
        'data = data || \'{"policy": "other"}\'',
        "version = 7",
        "recorded_at = now()",
    ],
)
def test_encryption_mode_allows_no_other_changes_to_events(module_database: str, change: str) -> None:
    with psycopg.connect(module_database) as connection:
        connection.execute(
            "INSERT INTO events (stream, version, type, schema, data, meta) VALUES ('order-x', 1, 'OrderPlaced', 1,"
            """ '{"total": {"amount": 5}, "lines": [{"sku": "tea"}],"""
            """ "ship_to": {"country": "DE"}, "policy": "p"}', '{}')"""
        )
        connection.execute("SET LOCAL orderwright.sealing = 'on'")
        with pytest.raises(InsufficientPrivilege, match="append-only"):
            connection.execute(f"UPDATE events SET {change}".encode())


def test_encryption_is_rejected_during_a_replay(database: str, store: PostgresStore) -> None:
    with PostgresRebuild(database, ["order_summary"]), pytest.raises(CommandRefused, match="being rebuilt"):
        encrypt(database, store)


def test_encryption_requires_the_database_owner(database: str) -> None:
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute("CREATE ROLE ow_nobody LOGIN PASSWORD 'x'")
        try:
            _assert_rejected(psycopg.conninfo.make_conninfo(database, user="ow_nobody", password="x"))
        finally:
            connection.execute("DROP ROLE ow_nobody")


def _assert_rejected(dsn: str) -> Any:
    with pytest.raises(Misconfigured, match="only the owner"), UnencryptedEvents(dsn):
        pass
