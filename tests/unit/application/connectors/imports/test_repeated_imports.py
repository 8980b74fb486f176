"""Test that an order is recognized under another ID prefix, and that the orders of two shops stay apart."""

from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest
from msgspec.structs import replace

from orderwright.application.pipeline.intake.accept import Intake
from orderwright.application.pipeline.intake.outcomes import Accepted, AlreadyKnown
from orderwright.application.pipeline.submission.encoding import encode_order
from orderwright.application.pipeline.submission.parse import parse_order
from orderwright.domain.errors import StoreUnavailable
from orderwright.imports import from_woocommerce
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from tests.kit.imports.exports import woocommerce_order
from tests.kit.memory.customer_keys import MemoryPersonKeys
from tests.kit.memory.store import MemoryStore

ELSEWHERE = {"ship_to": {"name": "Test Customer", "street": "2 Other Street", "city": "Cork", "country": "IE"}}
UNDATED = {"ordered_at": None}
MIDNIGHT = {"ordered_at": "2026-01-05T00:00:00+05:30"}
HALF_HOUR = {"ordered_at": "2026-01-05T10:30:00Z"}
PICKUP = {"ship_to": None, "service": "pick-up"}


@pytest.fixture
def store():
    return MemoryStore(lambda: datetime(2026, 2, 1, tzinfo=UTC))


def submit(store, prefix, changes=(), **options):
    exported = woocommerce_order(id=7, date_created_gmt="2026-01-05T10:11:12")
    order = from_woocommerce(exported, id_prefix=prefix, sku_from_name=True).order | dict(changes)
    [outcome] = Intake(store, lambda _: None, zone=ZoneInfo("Asia/Kolkata"), **options).accept(
        [parse_order(encode_order(order))]
    )
    return outcome


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ({}, {}),
        ({}, ELSEWHERE),
        ({}, MIDNIGHT),
        (HALF_HOUR, HALF_HOUR | ELSEWHERE),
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
        ({"shop": "North"}, {"shop": "South"}),
        ({"shop_order_id": "501"}, {"shop_order_id": "502"}),
    ],
)
def test_another_shops_order_with_the_same_number_is_accepted(store, first, second):
    submit(store, "a-", first)
    assert submit(store, "b-", second) == Accepted(order_id="b-7")
    assert submit(store, "b-", second) == AlreadyKnown(order_id="b-7")


def undated(sku="CUP", amount=1000):
    amounts = {"total": amount, "shipping": 0, "tax": 0, "settled": [{"by": "shop", "amount": amount}]}
    return UNDATED | amounts | {"lines": [{"sku": sku, "quantity": 1, "amount": amount}]}


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        ({}, {}, AlreadyKnown(order_id="a-7")),
        (undated(), undated(), AlreadyKnown(order_id="a-7")),
        (undated(), undated() | ELSEWHERE, AlreadyKnown(order_id="a-7")),  # the erased address cannot be compared
        (undated(), undated(sku="POT"), Accepted(order_id="b-7")),
        (undated(), undated(amount=2000), Accepted(order_id="b-7")),
    ],
)
def test_an_erased_customers_order_is_matched_by_its_time_or_its_skus_and_total(store, first, second, expected):
    keys = MemoryPersonKeys()
    submit(store, "a-", first, key_store=EnvelopeKeyStore(keys, MasterKeys([])), clock=lambda: 0)
    owner = store.read_orders(["a-7"])[0].event.person.owner
    keys.rows[owner] = replace(keys.rows[owner], wrapped=None, lookup=None, emails=())
    assert submit(store, "b-", second, key_store=EnvelopeKeyStore(keys, MasterKeys([])), clock=lambda: 0) == expected
    assert store.head() == 1 + isinstance(expected, Accepted)


def test_an_order_with_another_shops_prefix_is_not_mistaken_for_that_shops_order(store):
    submit(store, "a-", ELSEWHERE | MIDNIGHT)
    submit(store, "b-")
    assert submit(store, "a-") == AlreadyKnown(order_id="b-7")


def test_concurrent_imports_with_different_prefixes_store_one_order(store):
    with pytest.raises(StoreUnavailable, match="try again"):
        submit(store, "b-", before_storing=lambda: submit(store, "a-"))
    assert submit(store, "b-") == AlreadyKnown(order_id="a-7")
