"""Custom projections in the bulk loader, and the number of reads that `Batch.get` causes."""

import asyncio
from collections import Counter

import pytest

from orderwright import Projection, Table, events, handles
from orderwright.infrastructure.postgres.projections import PostgresRebuild, bulk_load
from orderwright.infrastructure.postgres.projections.row_store import PostgresRowStore
from orderwright.infrastructure.postgres.projections.versions import SCHEMAS, install
from orderwright.testing import make_event
from orderwright.workers.projector.replay import replay
from tests.kit.event_histories import store_events
from tests.kit.postgres.projections import catch_up, execute

SKUS = [f"sku{number}" for number in range(40)]


class Counts(Projection):
    name = "counts"
    table = Table("counts", {"item": "text", "n": "integer", "note": "text"}, key=["item"])
    note = ""

    @handles(events.StockReceived)
    def received(self, envelope, batch):
        row = batch.get(self.table, item=envelope.sku) or {"n": 0}
        batch.upsert(self.table, item=envelope.sku, n=row["n"] + 1, note=self.note)


@pytest.fixture(autouse=True)
def two_receipts_per_sku(database):
    store_events(database, [(f"stock-MAIN+{sku}", make_event(events.StockReceived)) for sku in SKUS * 2])


@pytest.fixture
def reads(monkeypatch):
    calls = []
    read = PostgresRowStore.read

    def record(store, table, keys):
        calls.append(keys)
        return read(store, table, keys)

    monkeypatch.setattr(PostgresRowStore, "read", record)
    return calls


def counts(dsn, schema="public"):
    return dict(execute(dsn, f"SELECT item, n FROM {schema}.counts"))


def test_the_projector_reads_once_per_page(database, reads):
    install(database, Counts())
    catch_up(database, models=[Counts()], page=20)
    assert counts(database) == Counter(SKUS * 2)
    assert len(reads) == 4


@pytest.mark.parametrize(("buffer_rows", "expected_reads"), [(1000, 0), (10, 3)])
def test_a_replay_reads_once_per_page_after_its_first_save(database, reads, monkeypatch, buffer_rows, expected_reads):
    monkeypatch.setattr(bulk_load, "BUFFER_ROWS", buffer_rows)
    replay(PostgresRebuild(database, [Counts()], page=20))
    assert counts(database) == Counter(SKUS * 2)
    assert len(reads) == expected_reads


@pytest.mark.parametrize(("note", "saved"), [("short", 40), ("long" * 1000, 60)], ids=["short rows", "long rows"])
def test_a_full_buffer_is_saved_and_an_interrupted_replay_resumes_after_it(database, monkeypatch, note, saved):
    def interrupt_after_three_pages():
        with PostgresRebuild(database, [Counts()], page=20) as rebuild:
            for _ in range(3):
                rebuild.fill()
            raise KeyboardInterrupt

    monkeypatch.setattr(bulk_load, "BUFFER_ROWS", 30)
    monkeypatch.setattr(Counts, "note", note)
    with pytest.raises(KeyboardInterrupt):
        interrupt_after_three_pages()
    (outcome,) = replay(PostgresRebuild(database, [Counts()]))
    assert outcome.resumed_from == saved
    assert counts(database) == Counter(SKUS * 2)


@pytest.mark.parametrize("error", [ValueError, asyncio.CancelledError])
def test_a_failing_handler_stops_the_replay_at_its_event(database, error):
    class Failing(Counts):
        @handles(events.StockReceived)
        def check(self, envelope, batch):
            if envelope.position == 50:
                raise error

    (outcome,) = replay(PostgresRebuild(database, [Failing()], page=20))
    assert outcome.position == 49
    assert error.__name__ in outcome.reason
    assert counts(database, SCHEMAS["build"]) == Counter(SKUS + SKUS[:9])


def test_a_replay_calls_an_overridden_apply(database):
    class FirstOnly(Counts):
        def apply(self, store, page):
            super().apply(store, [event for event in page if event.version == 1])

    replay(PostgresRebuild(database, [FirstOnly()]))
    assert counts(database) == Counter(SKUS)
