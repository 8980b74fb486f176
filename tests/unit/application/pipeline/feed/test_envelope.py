"""Test the format in which the event feed publishes events, using a saved example of every event type and version."""

import json
from datetime import UTC, datetime

import pytest

from orderwright import events
from orderwright.application.pipeline.feed.envelope import public_envelope
from orderwright.domain.event_types import EVENT_TYPES
from orderwright.infrastructure.serialization import codec
from tests.kit.paths import GOLDEN_EVENTS

NOW = datetime(2026, 5, 1, tzinfo=UTC)


def published(text_for_field):
    """Return the public JSON of each golden event, after replacing the text of the fields that the function selects."""

    def rewrite(data):
        return {name: (isinstance(value, str) and text_for_field(name)) or value for name, value in data.items()}

    result = {}
    for key, data in json.loads(GOLDEN_EVENTS.read_bytes(), object_hook=rewrite).items():
        name, schema = key.split("/")[:2]
        event = codec.decode(name, int(schema), json.dumps(data))
        result[key] = json.dumps(public_envelope(1, "order-A", event, NOW).to_dict())
    return result


def test_every_event_type_is_exported():
    assert EVENT_TYPES.keys() - set(events.__all__) == set()
    assert all(getattr(events, name) is kind for name, kind in EVENT_TYPES.items())


def test_ids_are_decoded_once_at_any_depth():
    texts = published(lambda name: name in {"order_id", "fulfillment_id", "sku"} and "%237%2541")
    assert [key for key, text in texts.items() if "%237" in text] == []
    assert '"sku": "#7%41"' in texts["FulfillmentPlanned/1"]


def test_tokens_and_unencrypted_personal_data_are_redacted():
    texts = published(lambda name: ("token" in name or name in {"note", "customer_id", "city"}) and "SECRET")
    assert [key for key, text in texts.items() if "SECRET" in text] == []
    assert "[redacted]" in texts["OrderPlaced/1"]


@pytest.mark.parametrize(
    ("stream", "event", "subject"),
    [
        ("payment-%231%2B2", events.AuthorizationExpiring(at=NOW), ("#1+2", None, None, None)),
        ("fulfillment-A-1+2", events.Delivered(at=NOW), ("A-1", 2, None, None)),
        ("stock-ber-1+C%2B", events.StockShipped(fulfillment_id="%231+2", quantity=1), ("#1", 2, "ber-1", "C+")),
        ("stock-ber+MUG", events.BackorderWithdrawn(order_id="A"), ("A", None, "ber", "MUG")),
        ("purchase-17", events.Delivered(at=NOW), (None, None, None, None)),
        ("letter-7", events.MessageDiscarded(by="ann", note="", at=NOW), (None, None, None, None)),
    ],
)
def test_the_envelope_names_the_order_parcel_and_sku(stream, event, subject):
    envelope = public_envelope(1, stream, event, NOW)
    assert (envelope.order_id, envelope.parcel, envelope.warehouse, envelope.sku) == subject
