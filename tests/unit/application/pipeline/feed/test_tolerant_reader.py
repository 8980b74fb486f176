"""The client decodes every event of a newer server, and keeps its class unless its structure has changed."""

import json
from datetime import UTC, datetime

import msgspec
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.pipeline.feed.tolerant_reader import read_event
from orderwright.events import Envelope, UntypedEvent
from orderwright.infrastructure.serialization import codec
from tests.kit.golden_events import golden

GOLDEN = golden()
EVENTS = [codec.decode(name, schema, json.dumps(GOLDEN[f"{name}/{schema}"])) for name, schema in codec.SCHEMAS.items()]
JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
)


def as_json(value):
    return json.loads(msgspec.json.encode(value))


def variants(value, change):
    """Yield a copy of a JSON value for each of its parts, with `change` applied to that part."""
    for key in value if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else ():
        for part in (change(value[key]), *variants(value[key], change)):
            copy = value.copy()
            copy[key] = part
            yield copy


def test_a_new_field_at_any_depth_is_ignored():
    def extend(part):
        return {**part, "added_later": 1} if isinstance(part, dict) else part

    for event in EVENTS:
        for data in variants(extend(as_json(event)), extend):
            assert read_event(type(event).__name__, data) == event


def test_a_new_enum_value_at_any_depth_is_kept():
    def rename(part):
        return "added_later" if isinstance(part, str) and not part[:4].isdigit() else part

    for event in EVENTS:
        assert not hasattr(event, "summary") or event.summary() != type(event).__name__
        for data in variants(as_json(event), rename):
            decoded = read_event(type(event).__name__, data)
            assert (type(decoded), as_json(decoded)) == (type(event), data)
            assert not hasattr(decoded, "summary") or decoded.summary()


def test_an_event_with_another_structure_keeps_its_name_and_data():
    data = {"fulfillment_id": "A+1", "quantity": {"kind": "weight", "grams": 5}}
    envelope = Envelope(1, datetime.now(UTC), read_event("AllocationReleased", data))
    assert envelope.event == UntypedEvent(type="AllocationReleased", data=data)
    assert (envelope.to_dict()["type"], envelope.to_dict()["event"]) == ("AllocationReleased", data)


@given(event=st.sampled_from(EVENTS), value=JSON)
def test_no_value_stops_the_reader(event, value):
    for data in ({}, *variants(as_json(event), lambda _: value)):
        assert isinstance(read_event(type(event).__name__, data), type(event) | UntypedEvent)
