"""Test the event codec, including golden examples of every format that has ever been stored."""

import json
import traceback
from datetime import UTC, datetime
from typing import Any, get_args

import pytest
from msgspec.structs import fields, replace

from orderwright.application.pipeline.ports.store import Meta
from orderwright.domain import order as orders
from orderwright.domain.errors import Poison, UnknownEvent
from orderwright.domain.event_types import EVENT_TYPES
from orderwright.domain.personal import Person
from orderwright.domain.process import OrderStreamEvent
from orderwright.domain.text import Text
from orderwright.domain.values import Address
from orderwright.infrastructure.encryption.person_key import read_person
from orderwright.infrastructure.serialization.codec import (
    SCHEMAS,
    decode,
    decode_meta,
    encode,
    encode_meta,
    event_schemas,
)
from orderwright.infrastructure.serialization.upcasters import UPCASTERS
from tests.kit.golden_events import golden
from tests.kit.orders import NOON, OSLO, an_order, eur


def schema(name: str) -> int:
    """Return the event's current schema version."""
    return SCHEMAS.get(name, 1)


def example(name: str) -> dict[str, Any]:
    """Return the golden example for the event's current schema version."""
    return dict(golden()[f"{name}/{schema(name)}"])


def as_logged(error: Exception) -> str:
    """Format the exception with its causes, omitting source lines."""
    return "".join(line for line in traceback.format_exception(error) if not line.startswith("  File"))


@pytest.mark.parametrize("key", sorted(golden()))
def test_every_stored_example_still_loads(key: str) -> None:
    name, _, number = key.partition("/")
    assert type(decode(name, int(number), json.dumps(golden()[key]))) is EVENT_TYPES[name]


@pytest.mark.parametrize("name", sorted(EVENT_TYPES))
def test_every_event_type_is_stored_as_its_newest_example(name: str) -> None:
    stored_name, number, data = encode(decode(name, schema(name), json.dumps(example(name))))
    assert (stored_name, number, json.loads(data)) == (name, schema(name), example(name))


@pytest.mark.parametrize("name", [event.__name__ for event in get_args(OrderStreamEvent)])
def test_every_order_event_has_a_one_line_summary(name: str) -> None:
    summary = decode(name, schema(name), json.dumps(example(name))).summary()
    assert len(summary.splitlines()) == 1


def test_every_schema_number_has_a_stored_example() -> None:
    assert {f"{name}/{number}" for name in EVENT_TYPES for number in range(1, schema(name) + 1)} == set(golden())


def test_every_upcaster_reads_an_earlier_schema_of_a_known_event() -> None:
    assert all(1 <= number < SCHEMAS[name] for name, number in UPCASTERS)


def test_order_placed_v1_is_upcast_without_loss() -> None:
    stored = golden()["OrderPlaced/1"]
    placed = decode("OrderPlaced", 1, json.dumps(stored))
    person, written = read_person(placed.person.text), json.loads(encode(placed)[2])
    plain = {name: value for name, value in stored.items() if name not in {"customer_id", "ship_to", "note"}}
    assert {name: written[name] for name in plain} == plain
    assert person == Person(
        customer_id=stored["customer_id"], ship_to=Address(**stored["ship_to"]), note=stored["note"]
    )
    assert (placed.customer, placed.country, placed.person.owner) == (stored["customer_id"], "DE", "")


def test_v1_notes_are_preserved() -> None:
    for name in ("HoldPlaced", "HoldReleased", "CancellationRequested"):
        stored = golden()[f"{name}/1"]
        added = {"name": ""} if name.startswith("Hold") else {}
        assert json.loads(encode(decode(name, 1, json.dumps(stored)))[2]) == stored | added


def test_no_stored_event_type_has_been_removed() -> None:
    assert {key.partition("/")[0] for key in golden()} <= set(EVENT_TYPES)


def test_every_field_of_an_event_is_stored() -> None:
    for name, event in EVENT_TYPES.items():
        assert {field.name for field in fields(event)} == set(example(name))


def test_unknown_type_or_schema_version_raises() -> None:
    with pytest.raises(UnknownEvent):
        decode("OrderTeleported", 1, "{}")
    with pytest.raises(UnknownEvent):
        decode("OrderClosed", 99, '{"outcome": "delivered", "at": "2026-01-01T00:00:00Z"}')


def test_a_field_that_a_newer_program_added_is_ignored() -> None:
    closed = decode("OrderClosed", 1, '{"outcome": "cancelled", "at": "2026-01-01T00:00:00Z", "newer": [1]}')
    assert closed == orders.OrderClosed(outcome="cancelled", at=datetime(2026, 1, 1, tzinfo=UTC))


def test_step_failed_without_the_unknown_field_defaults_to_false() -> None:
    stored = {name: value for name, value in golden()["StepFailed/1"].items() if name != "unknown"}
    assert decode("StepFailed", 1, json.dumps(stored)).unknown is False


@pytest.mark.parametrize(
    "damage", ['{"outcome": "evaporated"}', '{"outcome": "evaporated", "at": "2026-01-01T00:00:00Z"}', "[", ""]
)
def test_decoding_error_does_not_quote_the_data(damage: str) -> None:
    with pytest.raises(Poison) as raised:
        decode("OrderClosed", 1, damage)
    assert "evaporated" not in as_logged(raised.value)


@pytest.mark.parametrize("channel", ["a\0b", "\ud800"])
def test_text_that_jsonb_cannot_store_is_rejected(channel: str) -> None:
    with pytest.raises(Poison):
        encode(replace(an_order(), channel=channel))


def test_literal_nul_escape_sequence_is_allowed() -> None:
    placed = replace(an_order(), channel="\\u0000")
    assert decode("OrderPlaced", 2, encode(placed)[2]) == placed


def test_round_trip_error_does_not_quote_the_data() -> None:
    with pytest.raises(Poison) as raised:
        encode(orders.OrderClosed(outcome="evaporated", at=datetime(2026, 1, 1, tzinfo=UTC)))  # type: ignore[arg-type]
    assert "evaporated" not in as_logged(raised.value)


@pytest.mark.parametrize("score", [object(), 1.0, "1", None])
def test_a_value_of_another_type_is_refused(score: Any) -> None:
    assessed = decode("RiskAssessed", 1, json.dumps(golden()["RiskAssessed/1"]))
    with pytest.raises(Poison):
        encode(replace(assessed, score=score))


def test_decoding_error_gives_the_field_path() -> None:
    stored = example("OrderPlaced")
    with pytest.raises(Poison, match=r"invalid value - at `\$.policy`"):
        decode("OrderPlaced", 2, json.dumps({**stored, "policy": "evaporated - at `$.secret`"}))
    with pytest.raises(Poison, match=r"Expected `int`, got `str` - at `\$.total.amount`"):
        decode("OrderPlaced", 2, json.dumps({**stored, "total": {"amount": "5", "currency": "EUR"}}))


def test_metadata_omits_empty_fields() -> None:
    meta = Meta(command_id="c1", actor="ada")
    assert encode_meta(meta) == b'{"command_id":"c1","actor":"ada"}'
    assert decode_meta(encode_meta(meta)) == meta
    with pytest.raises(Poison):
        encode_meta(replace(meta, actor="\ud800"))


def test_json_schema_lists_all_fields_and_marks_timestamps() -> None:
    for name, schema in event_schemas().items():
        stored = example(name)
        times = {field for field, value in stored.items() if str(value).startswith("2026-")}
        assert set(schema["properties"]) == set(stored)
        assert {field for field, kind in schema["properties"].items() if "date" in str(kind)} == times


def test_only_events_can_be_stored() -> None:
    with pytest.raises(UnknownEvent):
        encode(OSLO)


def test_a_sentence_with_values_is_stored_as_a_plain_string():
    event = orders.HoldPlaced(
        reason=orders.HoldReason.PAYMENT_REVIEW, note=Text("Check ", eur(1250)), by="staff", at=NOON
    )
    assert decode(*encode(event)).note == "Check EUR 12.50"
