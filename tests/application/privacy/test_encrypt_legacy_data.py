"""What earlier releases stored in plain text is sealed where it is, and means the same as before."""

from collections.abc import Iterator
from random import Random
from typing import Any

import psycopg
import pytest
from psycopg.errors import InsufficientPrivilege

from orderwright.application.ports.dead_letters import DeadLetterState, Note
from orderwright.application.privacy.encrypt_legacy_data import LegacyDataEncryptor
from orderwright.application.projections.order_summary import OrderSummary, fold_order
from orderwright.domain.errors import CommandRefused, Misconfigured
from orderwright.domain.order import OrderPlaced
from orderwright.infrastructure.postgres.dead_letters import PostgresDeadLetters
from orderwright.infrastructure.postgres.projections import PostgresRebuild, verify
from orderwright.infrastructure.postgres.store import PostgresStore
from orderwright.infrastructure.postgres.unencrypted_events import PlainText
from orderwright.infrastructure.serialization import codec
from tests.application.projections.histories import Company, store_events
from tests.contracts.letters import message
from tests.infrastructure.postgres.projections.read_side import catch_up
from tests.infrastructure.postgres.stores import letters_of, safe_of

AS_IN_SCHEMA_1 = """
UPDATE events SET schema = 1, data = CASE type WHEN 'OrderPlaced'
    THEN data - '{customer, person, country}'::text[] || jsonb_build_object(
        'customer_id', data -> 'customer', 'ship_to', (data #>> '{person,text}')::jsonb -> 'ship_to', 'note', 'ring twice')
    ELSE data END
"""
PERSONAL = "SELECT data::text FROM events WHERE type = 'OrderPlaced' OR data ? 'note'"


@pytest.fixture
def store(database: str) -> Iterator[PostgresStore]:
    """Orders as the first release stored them, in every state that they can be in."""
    store = PostgresStore(database)
    store_events(database, Company(Random(5)).live(600).appended)
    with psycopg.connect(database) as connection:
        connection.execute("SET session_replication_role = replica")
        connection.execute(AS_IN_SCHEMA_1)
    catch_up(database)
    yield store
    store.close()


def summaries(store: PostgresStore) -> dict[str, OrderSummary]:
    events = store.read_all(after=0, limit=100_000, category="order")
    placed = [one.event.order_id for one in events if isinstance(one.event, OrderPlaced)]
    return {order_id: fold_order(store.read_orders([order_id])) for order_id in placed}


def seal(database: str, store: PostgresStore, *, batches: int = 1_000) -> int:
    """With so many batches before it is stopped."""
    left = iter(range(batches))
    with PlainText(database) as plain:
        run = LegacyDataEncryptor(
            codec=codec,
            plain=plain,
            letters=letters_of(store),
            safe=safe_of(store),
            on_progress=lambda _done, _total: None,
            stopping=lambda: next(left, None) is None,
        )
        return run.run()


def test_every_order_means_the_same_and_nobody_can_read_whose_it_is(database: str, store: PostgresStore) -> None:
    before, safe = summaries(store), safe_of(store)
    assert seal(database, store) > len(before) > 20
    after = summaries(store)
    names = safe.names([row.customer_id for row in after.values()])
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
    [placed, *_] = [one.event for one in store.read_all(after=0, category="order")]
    person = safe.person(placed.person)
    assert (person.note, person.ship_to.name, person.customer_id) == (
        "ring twice",
        "Ada Private",
        names[placed.customer],
    )
    assert placed.content_hash == safe.key(placed.customer).digest(placed.order_id)
    assert seal(database, store) == 0


def test_whoever_was_stopped_goes_on(database: str, store: PostgresStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("orderwright.application.privacy.encrypt_legacy_data.AT_ONCE", 7)
    parts = [seal(database, store, batches=count) for count in (1, 3, 1_000)]
    assert all(parts)
    assert seal(database, store) == 0
    assert verify(database) == []


def test_letters_of_earlier_releases_are_closed_with_what_was_said_about_them(
    database: str, store: PostgresStore
) -> None:
    plain = PostgresDeadLetters(store)
    kept = plain.keep(message(b"Ada Private", headers={"x": "Ada Private"}))
    with plain.deciding() as decision:
        decision.note([Note(letter_id=kept, state=DeadLetterState.DISCARDED, by="eve", reason="Ada Private called")])
    seal(database, store)
    [letter] = letters_of(store).get([kept])
    assert (letter.body, letter.headers, letter.noted_reason) == (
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
def test_the_owner_changes_nothing_else_even_so(module_database: str, change: str) -> None:
    with psycopg.connect(module_database) as connection:
        connection.execute(
            "INSERT INTO events (stream, version, type, schema, data, meta) VALUES ('order-x', 1, 'OrderPlaced', 1,"
            """ '{"total": {"amount": 5}, "lines": [{"sku": "tea"}], "ship_to": {"country": "DE"}, "policy": "p"}', '{}')"""
        )
        connection.execute("SET LOCAL orderwright.sealing = 'on'")
        with pytest.raises(InsufficientPrivilege, match="append-only"):
            connection.execute(f"UPDATE events SET {change}".encode())


def test_it_does_not_run_beside_a_replay(database: str, store: PostgresStore) -> None:
    with PostgresRebuild(database, ["order_summary"]), pytest.raises(CommandRefused, match="being rebuilt"):
        seal(database, store)


def test_it_is_for_the_owner_alone(database: str) -> None:
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute("CREATE ROLE ow_nobody LOGIN PASSWORD 'x'")
        try:
            _refused(psycopg.conninfo.make_conninfo(database, user="ow_nobody", password="x"))
        finally:
            connection.execute("DROP ROLE ow_nobody")


def _refused(dsn: str) -> Any:
    with pytest.raises(Misconfigured, match="only the owner"), PlainText(dsn):
        pass
