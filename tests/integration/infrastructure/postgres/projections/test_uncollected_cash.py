"""Tests that the order list follows whether a parcel has collected its cash on delivery."""

from contextlib import closing

import psycopg
import pytest

from orderwright import commands as c
from orderwright.application.pipeline.queries.point_in_time import order_events
from tests.kit.event_histories import store_events
from tests.kit.paths import ROOT
from tests.kit.postgres.backups import execute
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.bundles import SHIPPING
from tests.kit.shop.shop import Shop

CASH = 1000 + SHIPPING
ROW = "SELECT s.paid, s.payment, c.orders FROM order_summary_v1 s JOIN pipeline_counts_v1 c USING (stage)"


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        shop.fill(cup=2)
        settled = [{"by": "Cash on delivery", "amount": CASH}]
        shop.order({"sku": "cup", "quantity": 1, "amount": 1000}, payment=None, settled=settled, cash_on_delivery=CASH)
        shop.do(c.ShipParcel("o1"))
        yield shop


def projected(shop, database):
    """Copy the order's new events to the database, and return its row once the projector has applied them."""
    [(stored,)] = execute(database, "SELECT count(*) FROM events")
    events = sorted(order_events(shop.store, "o1"), key=lambda recorded: recorded.position)
    store_events(database, [(recorded.stream, recorded.event) for recorded in events[stored:]])
    catch_up(database)
    [row] = execute(database, ROW)
    return row


@pytest.mark.parametrize(
    "remedy",
    [c.ResolveParcel("o1", resolution="replace"), c.RecordDelivery("o1", parcel=1, outcome="delivered", correct=True)],
)
def test_a_lost_parcel_is_unpaid_until_it_or_its_replacement_is_delivered(shop, database, remedy):
    assert projected(shop, database) == (0, "awaiting_payment", 1)
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="lost"))
    assert projected(shop, database) == (0, "voided", 1)
    shop.do(remedy)
    if isinstance(remedy, c.ResolveParcel):
        assert projected(shop, database) == (0, "awaiting_payment", 1)
        shop.do(c.ShipParcel("o1-R1"))
        shop.do(c.RecordDelivery("o1-R1", parcel=1, outcome="delivered"))
    assert projected(shop, database) == (CASH, "paid", 1)


def test_a_reshipped_parcel_is_unpaid_again_once_its_lost_replacement_is_refunded(shop, database):
    shop.do(c.ResolveParcel("o1", problem="lost", resolution="replace", replacement_id="again"))
    shop.do(c.ShipParcel("again"))
    assert projected(shop, database) == (0, "awaiting_payment", 1)
    shop.do(c.ResolveParcel("again", problem="lost", resolution="refund", shipping=True))
    assert projected(shop, database) == (0, "voided", 1)


def test_the_migration_corrects_a_refused_order_that_is_listed_as_paid(shop, database):
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="returned"))
    projected(shop, database)
    with psycopg.connect(database) as connection:
        connection.execute("UPDATE order_summary_v1 SET paid = total, payment = 'paid'")
        connection.execute((ROOT / "migrations" / "0103_uncollected_cash.sql").read_bytes())
    assert projected(shop, database) == (0, "voided", 1)
