"""Sentences keep their values."""

import copy
import json
import pickle

from orderwright.domain.errors import CommandRefused
from orderwright.domain.event import TimelineEvent, summary_text
from orderwright.domain.text import Text, TextValue, join, product, upper_first, values_of
from orderwright.domain.values import Money
from orderwright.infrastructure.serialization.codec import decode
from tests.kit.golden_events import golden
from tests.kit.plugins.text_values import lost_values

PRICE = Money(amount=1250, currency="EUR")


def test_composing_and_copying_a_text_keeps_its_values():
    text = upper_first("take " + join(" for ", [product("CUP", 2), Text(PRICE)]) + ".")
    assert text == "Take 2 x CUP for EUR 12.50."
    assert values_of(copy.deepcopy(text)) == (
        TextValue(text="2 x CUP", sku="CUP", quantity=2),
        TextValue(text="EUR 12.50", amount=1250, currency="EUR"),
    )


def test_a_refusal_has_a_plain_reason_and_survives_pickling():
    error = pickle.loads(pickle.dumps(CommandRefused(Text(PRICE, " is left"), code="not_refundable")))
    assert type(error.reason) is str
    assert error.code == "not_refundable"
    assert [value.amount for value in error.values] == [1250]


def test_the_summary_of_every_stored_event_carries_its_values_and_is_public_as_a_plain_string():
    for key, data in golden().items():
        name, schema = key.split("/")
        event = decode(name, int(schema), json.dumps(data))
        if isinstance(event, TimelineEvent):
            assert lost_values(summary_text(event)) == []
            assert type(event.summary()) is str
