"""Tests for encoding and strictly decoding the broker messages that notify workers of ready jobs."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import ValidationError

from orderwright.application.pipeline.ports.messaging import WakeUpBatch
from orderwright.domain.errors import UndecodableMessage
from orderwright.infrastructure.messaging.wakeups import (
    MAX_BYTES,
    decode_wakeups,
    encode_wakeups,
    split_into_batches,
)

order_ids = st.from_regex(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}", fullmatch=True) | st.sampled_from(
    ["%231001", "%F0" * 256]
)


@given(st.lists(order_ids, min_size=1, max_size=50))
def test_batch_round_trips(orders: list[str]) -> None:
    batch = WakeUpBatch(step="hand_over", orders=tuple(orders))
    assert decode_wakeups(encode_wakeups(batch)) == batch


def test_wakeup_message_format_is_stable() -> None:
    assert (
        encode_wakeups(WakeUpBatch(step="risk", orders=("A-1", "B"))) == b'{"v":1,"step":"risk","orders":["A-1","B"]}'
    )


@given(st.binary(max_size=200))
def test_arbitrary_bytes_raise_undecodable_message(body: bytes) -> None:
    with pytest.raises(UndecodableMessage):
        decode_wakeups(body)


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"null",
        b'{"v":"1","step":"risk","orders":["A"]}',
        b'{"v":true,"step":"risk","orders":["A"]}',
        b'{"v":1.0,"step":"risk","orders":["A"]}',
        b'{"step":"risk","orders":["A"]}',
        b'{"v":1,"step":"Risk","orders":["A"]}',
        b'{"v":1,"step":"risk","orders":[1]}',
        b'{"v":1,"step":"risk","orders":"A"}',
        b'{"v":1,"step":"risk","orders":["A\\n"]}',
        b'{"v":1,"step":"risk","orders":["' + b"A" * 769 + b'"]}',
        b'{"v":1,"step":"risk","orders":["#1001"]}',
        b'{"v":1,"step":"risk","orders":["A"]} x',
        b" " * (MAX_BYTES + 1),
        b'{"v":1,"step":"risk","orders":[' + b'"A",' * 1_000 + b'"A"]}',
    ],
)
def test_invalid_message_is_rejected_without_quoting_its_body(body: bytes) -> None:
    with pytest.raises(UndecodableMessage) as caught:
        decode_wakeups(body)
    assert len(caught.value.reason) < 200


@pytest.mark.parametrize(
    "batch",
    [
        WakeUpBatch(step="risk", orders=()),
        WakeUpBatch(step="Risk", orders=("A",)),
        WakeUpBatch(step="risk", orders=("..",)),
    ],
)
def test_invalid_batch_cannot_be_encoded(batch: WakeUpBatch) -> None:
    with pytest.raises(ValidationError):
        encode_wakeups(batch)


def test_orders_are_split_into_batches_in_order() -> None:
    batches = list(split_into_batches("risk", (str(number) for number in range(5)), size=2))
    assert [batch.orders for batch in batches] == [("0", "1"), ("2", "3"), ("4",)]
    assert list(split_into_batches("risk", [])) == []
