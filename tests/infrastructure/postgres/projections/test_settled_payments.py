"""Rows that earlier releases wrote of payments with a second authorization, or a refused capture, are corrected by a migration."""

from pathlib import Path

import psycopg
import pytest

from tests.application.projections.histories import store_events
from tests.domain.process.test_corrections import CUPS_NORTH, make_shop, place, restock
from tests.infrastructure.postgres.projections.read_side import catch_up

MIGRATION = next((Path(__file__).parents[4] / "migrations").glob("*_settled_payments.sql"))

AS_BEFORE = """
UPDATE order_summary_v1 s SET
    voided = (SELECT coalesce(sum((e.data #>> '{amount,amount}')::bigint), 0) FROM events e WHERE e.type = 'Voided'),
    payment = 'partially_paid',
    parcel_details = (SELECT jsonb_agg(p - 'money') FROM jsonb_array_elements(s.parcel_details) AS p)
"""
ROW = "SELECT payment, authorized, captured, voided, parcel_details FROM order_summary_v1"


@pytest.mark.parametrize(("known", "payment"), [(True, "paid"), (False, "unpaid")])
def test_stored_payments_are_told_right(database: str, known: bool, payment: str) -> None:
    shop = make_shop(cups=0, one_capture=True, configured=known)
    place(shop)
    shop.run_until_idle()
    restock(shop, CUPS_NORTH, 3)
    store_events(database, shop.appended)
    catch_up(database)
    with psycopg.connect(database, autocommit=True) as connection:
        right = connection.execute(ROW).fetchone()
        assert right is not None
        assert right[0] == payment
        connection.execute(AS_BEFORE)
        assert connection.execute(ROW).fetchone() != right
        connection.execute(MIGRATION.read_bytes())
        assert connection.execute(ROW).fetchone() == right
