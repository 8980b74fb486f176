"""The intake reads the values that kombu's JSON serializer wraps, as `Client.submit` would have sent them."""

import json
from datetime import UTC, date, time, timedelta, timezone
from decimal import Decimal
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st
from kombu.utils.json import dumps

from orderwright.application.pipeline.ports.messaging import Inbound
from orderwright.application.pipeline.submission import Refusal, encode_order
from orderwright.workers.intake.consumer import parse_message
from tests.kit.corpus import document

ID = UUID("0a1b2c3d-4e5f-4a6b-8c7d-9e0f1a2b3c4d")
ZONES = st.sampled_from([None, UTC, timezone(timedelta(hours=-3, minutes=-30))])
VALUES = st.uuids() | st.dates() | st.just(time(9, 30)) | st.datetimes(timezones=ZONES)


def parse(body):
    return parse_message(Inbound(queue="ow_orders", body=body.encode()))


def results(body):
    return [part.errors if isinstance(part, Refusal) else part for part in parse(body).parts]


@pytest.mark.parametrize("field", ["order_id", "customer_id", "ordered_at", "not_before", "note"])
@given(value=VALUES, sku=st.uuids(), indent=st.sampled_from([None, 2]))
def test_a_value_has_the_same_result_as_with_the_client(field, value, sku, indent):
    order = document(**{field: value}, tags=(value,))
    order["lines"] = [{**line, "sku": sku} for line in order["lines"]]
    assert results(dumps([order], indent=indent)) == results(encode_order(order).decode())


def test_custom_fields_that_look_like_a_wrapped_value_are_unchanged():
    fields = json.loads(dumps(date(2026, 1, 2)))
    [order] = parse(dumps(document(fields=fields))).orders()
    assert order.fields == fields


def test_text_that_quotes_a_wrapped_value_is_unchanged():
    note = dumps(date(2026, 1, 2))
    [order] = parse(dumps(document(order_id=ID, note=note))).orders()
    assert order.note == note


def test_a_repeated_field_is_still_refused():
    [[error]] = results(dumps(document(order_id=ID)).replace("{", '{"total": 1, ', 1))
    assert "twice" in error.reason


@pytest.mark.parametrize("value", [Decimal(1), b"text", b"\xff"])
def test_a_value_that_the_client_refuses_is_refused(value):
    [[error]] = results(dumps(document(note=value)))
    assert error.field == "note"


@given(
    kind=st.sampled_from(["uuid", "date", "datetime", "time"]) | st.text(),
    value=st.recursive(st.none() | st.integers() | st.text(), lambda inner: st.fixed_dictionaries({"hex": inner})),
)
def test_a_malformed_wrapper_affects_only_its_order(kind, value):
    message = parse(json.dumps([document(ordered_at={"__type__": kind, "__value__": value}), document(order_id="B")]))
    assert (len(message.parts), message.orders()[-1].order_id) == (2, "B")
