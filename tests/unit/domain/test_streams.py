"""Tests for stream names, fulfillment IDs and the subject of an idempotency key."""

import pytest

from orderwright.domain import streams


@pytest.mark.parametrize(
    ("built", "stored", "order_id", "lock", "partition"),
    [
        (streams.order_stream("A-1"), "order-A-1", "A-1", "A-1", "A-1"),
        (streams.payment_stream("A-1"), "payment-A-1", "A-1", "A-1", "A-1"),
        (streams.process_stream("A-1"), "process-A-1", "A-1", "A-1", "A-1"),
        (streams.returns_stream("A-1"), "returns-A-1", "A-1", "A-1", "A-1"),
        (streams.fulfillment_stream("A-1", 12), "fulfillment-A-1+12", "A-1", "A-1", "A-1"),
        (streams.stock_stream("ber-1", "MUG"), "stock-ber-1+MUG", None, "stock-ber-1+MUG", "ber-1+MUG"),
        (streams.dead_letter_stream(7), "letter-7", None, "7", "7"),
    ],
)
def test_stream_names_and_their_keys_never_change(built, stored, order_id, lock, partition):
    assert built == stored
    assert streams.order_id_of(stored) == order_id
    assert (streams.lock_key(stored), streams.partition_key(stored)) == (lock, partition)


def test_an_unknown_category_has_no_order():
    assert streams.order_id_of("purchase-17") is None
    assert streams.lock_key("purchase-17") == "purchase-17"
    with pytest.raises(ValueError, match="purchase-17 is not a stream of an order"):
        streams.require_order_id("purchase-17")


def test_only_a_fulfillment_stream_has_a_parcel_number():
    assert streams.parse_stream("fulfillment-A-1+12") == ("fulfillment", "A-1", 12)
    assert streams.parse_stream("stock-ber+12") == ("stock", "ber+12", 0)


def test_a_fulfillment_id_names_its_order_and_number():
    assert streams.split_fulfillment_id(streams.fulfillment_id("A-1", 12)) == ("A-1", 12)


@pytest.mark.parametrize(("key", "parcel"), [("A-1:auth:1", 0), ("A-1+2:capture:1", 2), ("A-1+2", 2), ("A-1", 0)])
def test_an_idempotency_key_names_its_order_and_parcel(key, parcel):
    assert (streams.order_of_key(key), streams.parcel_of_key(key)) == ("A-1", parcel)
