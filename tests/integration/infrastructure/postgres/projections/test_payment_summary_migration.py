"""Tests the migrations that correct the payments in existing order summaries."""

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


def test_the_projector_recomputes_every_summary_after_the_balance_columns_are_added(database: str) -> None:
    shop = make_shop()
    place(shop)
    shop.run_until_idle()
    store_events(database, shop.appended)
    catch_up(database)
    rows = "SELECT to_jsonb(s), c.orders FROM order_summary_v1 s JOIN pipeline_counts_v1 c USING (stage)"
    with psycopg.connect(database, autocommit=True) as connection:
        [expected] = connection.execute(rows).fetchall()
        connection.execute(
            "ALTER TABLE order_summary_v1 DROP paid, DROP returned, DROP payment_phase, DROP is_payment_routine, "
            "DROP awaited"
        )
        connection.execute(WRITE_LEGACY_VALUES)
        connection.execute(next((ROOT / "migrations").glob("*_order_summary_balance.sql")).read_bytes())
        connection.execute(next((ROOT / "migrations").glob("*_awaited_payments.sql")).read_bytes())
        catch_up(database)
        assert connection.execute(rows).fetchall() == [expected]
