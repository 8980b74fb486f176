"""Test that one-time readers see the whole event log if they start while another process is writing events."""

from contextlib import closing
from datetime import timedelta
from types import SimpleNamespace

import psycopg
import pytest

from orderwright.application.back_office.reconcile.payments import PaymentReconciler
from orderwright.application.back_office.reconcile.stock import reconcile_stock
from orderwright.infrastructure.postgres.projections import PostgresRebuild
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.event_histories import generate_history, store_events


def unmatched_payments(store, _dsn):
    return list(PaymentReconciler(store, [], grace_period=timedelta(days=-36_500)).compare())


def scanned_stock_events(store, _dsn):
    positions = []
    list(reconcile_stock(store, on_progress=lambda done, _total: positions.append(done)))
    return positions


def replayed_events(_store, dsn):
    with PostgresRebuild(dsn, resume="never") as rebuild:
        return rebuild.fill()[0]


@pytest.mark.parametrize("read", [unmatched_payments, scanned_stock_events, replayed_events])
def test_a_write_in_progress_does_not_change_the_result(database, monkeypatch, read):
    store_events(database, generate_history(21, 200).appended)
    with closing(PostgresStore(database)) as store, psycopg.connect(database) as writer:
        writer.execute("SELECT pg_advisory_xact_lock_shared(7301, 1)")  # the lock that every append holds
        monkeypatch.setattr(
            "orderwright.application.pipeline.feed.reader.time", SimpleNamespace(sleep=lambda _: writer.rollback())
        )
        result = read(store, database)
        writer.rollback()
        assert result
        assert result == read(store, database)
