"""Tests the migration that corrects order summaries for payments with a second authorization or a rejected capture."""

import psycopg
import pytest

from tests.kit.domain.example_order import CUPS_NORTH, make_shop, place, restock
from tests.kit.event_histories import store_events
from tests.kit.paths import ROOT
from tests.kit.postgres.projections import catch_up

MIGRATION = next((ROOT / "migrations").glob("*_settled_payments.sql"))

WRITE_LEGACY_VALUES = """
UPDATE order_summary_v1 s SET
    voided = (SELECT coalesce(sum((e.data #>> '{amount,amount}')::bigint), 0) FROM events e WHERE e.type = 'Voided'),
    payment = 'partially_paid',
    parcel_details = (SELECT jsonb_agg(p - 'money') FROM jsonb_array_elements(s.parcel_details) AS p)
"""
ROW = "SELECT payment, authorized, captured, voided, parcel_details FROM order_summary_v1"


@pytest.mark.parametrize(("configured", "payment"), [(True, "paid"), (False, "unpaid")])
def test_migration_corrects_stored_payment_summaries(database: str, configured: bool, payment: str) -> None:
    shop = make_shop(cups=0, one_capture=True, configured=configured)
    place(shop)
    shop.run_until_idle()
    restock(shop, CUPS_NORTH, 3)
    store_events(database, shop.appended)
    catch_up(database)
    with psycopg.connect(database, autocommit=True) as connection:
        expected = connection.execute(ROW).fetchone()
        assert expected is not None
        assert expected[0] == payment
        connection.execute(WRITE_LEGACY_VALUES)
        assert connection.execute(ROW).fetchone() != expected
        connection.execute(MIGRATION.read_bytes())
        assert connection.execute(ROW).fetchone() == expected
