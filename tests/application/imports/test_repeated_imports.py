"""Test that an order is recognized under another ID prefix, and that the orders of two shops stay apart."""

from datetime import UTC, datetime

import pytest

from orderwright.application.intake.accept import Accepted, AlreadyKnown, Intake
from orderwright.application.submission.parse import encode_order, parse_order
from orderwright.domain.errors import StoreUnavailable
from orderwright.imports import from_woocommerce
from tests.application.imports.exports import woocommerce_order
from tests.memory.store import MemoryStore

ELSEWHERE = {"ship_to": {"name": "Test Customer", "street": "2 Other Street", "city": "Cork", "country": "IE"}}
UNDATED = {"ordered_at": None}
MIDNIGHT = {"ordered_at": "2026-01-05T00:00:00+05:30"}
PICKUP = {"ship_to": None, "service": "pick-up"}


@pytest.fixture
def store():
    return MemoryStore(lambda: datetime(2026, 2, 1, tzinfo=UTC))


def submit(store, prefix, changes=(), **options):
    exported = woocommerce_order(id=7, date_created_gmt="2026-01-05T10:11:12")
    order = from_woocommerce(exported, id_prefix=prefix, sku_from_name=True).order | dict(changes)
    [outcome] = Intake(store, lambda _: None, **options).accept([parse_order(encode_order(order))])
    return outcome


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ({}, {}),
        ({}, ELSEWHERE),
        ({}, MIDNIGHT),
        ({}, {"ordered_at": "2026-01-05T10:11:00+05:30"}),
        (UNDATED, UNDATED),
        (PICKUP, PICKUP),
        ({"shop_order_id": "6798481555755"}, {}),
        ({"shop_order_id": "007", "shop_order_number": "007"}, {}),
    ],
)
def test_the_same_order_is_stored_once(store, first, second):
    submit(store, "a-", first)
    assert submit(store, "b-", second).order_id == "a-7"
    assert store.head() == 1


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ({}, ELSEWHERE | {"ordered_at": "2026-01-05T10:11:13Z"}),
        ({}, {"ordered_at": "2026-01-06T10:11:12Z"}),
        ({}, {"ordered_at": "2026-01-05T10:20:12Z"}),
        (MIDNIGHT, MIDNIGHT | ELSEWHERE),
        (UNDATED, UNDATED | ELSEWHERE),
        (MIDNIGHT | PICKUP, MIDNIGHT | PICKUP),
        ({"shop_order_id": "501"}, {"shop_order_id": "502"}),
    ],
)
def test_another_shops_order_with_the_same_number_is_accepted(store, first, second):
    submit(store, "a-", first)
    assert submit(store, "b-", second) == Accepted(order_id="b-7")
    assert submit(store, "b-", second) == AlreadyKnown(order_id="b-7")


def test_an_order_with_another_shops_prefix_is_not_mistaken_for_that_shops_order(store):
    submit(store, "a-", ELSEWHERE | MIDNIGHT)
    submit(store, "b-")
    assert submit(store, "a-") == AlreadyKnown(order_id="b-7")


def test_concurrent_imports_with_different_prefixes_store_one_order(store):
    with pytest.raises(StoreUnavailable, match="try again"):
        submit(store, "b-", before_storing=lambda: submit(store, "a-"))
    assert submit(store, "b-") == AlreadyKnown(order_id="a-7")
