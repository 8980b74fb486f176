"""Compare the OpenAPI document and the static types with the data that they describe."""

import json
from datetime import UTC, datetime
from typing import get_args, get_type_hints

import msgspec
from jsonschema import Draft202012Validator
from openapi_spec_validator import validate

from orderwright import models
from orderwright.application.back_office.outgoing_webhooks import event_types
from orderwright.application.back_office.outgoing_webhooks.message_builder import MessageBuilder, build_test_message
from orderwright.application.pipeline.feed.envelope import Envelope, public_event
from orderwright.application.pipeline.ports.dead_letters import DeadLetterState
from orderwright.application.pipeline.projections.order_stages import FULFILLMENTS, ORDER_STATUSES, PAYMENTS
from orderwright.application.pipeline.submission import input_types, schema
from orderwright.domain.event_types import EVENT_TYPES
from orderwright.domain.returns import ReturnStatus
from orderwright.entrypoints.client.client import ReturnStatusName
from orderwright.entrypoints.web.api.openapi import JSON, openapi_document
from tests.kit.golden_events import golden
from tests.kit.shop.pipeline import drive

DOCUMENT = msgspec.json.decode(msgspec.json.encode(openapi_document()))
SCHEMAS = DOCUMENT["components"]["schemas"]


def check(value, description):
    Draft202012Validator(description | {"components": DOCUMENT["components"]}).validate(value)


def test_the_statuses_are_complete_and_a_client_still_reads_a_new_one():
    order = SCHEMAS["Order"]["properties"]
    assert order["status"]["enum"] == list(ORDER_STATUSES.values())
    assert (order["payment_status"]["enum"], order["fulfillment_status"]["enum"]) == ([*PAYMENTS], [*FULFILLMENTS])
    assert SCHEMAS["DeadLetter"]["properties"]["state"]["enum"] == list(DeadLetterState)
    assert list(get_args(ReturnStatusName)) == list(ReturnStatus)
    assert msgspec.json.decode('"new"', type=get_type_hints(models.Order, include_extras=True)["status"]) == "new"


def test_the_input_types_have_the_fields_of_the_order_schema():
    for typed, model in [
        (input_types.OrderInput, schema.OrderSubmission),
        (input_types.LineInput, schema.Line),
        (input_types.AddressInput, schema.ShipTo),
        (input_types.PaymentInput, schema.Payment),
        (input_types.FeeInput, schema.Fee),
        (input_types.SettledInput, schema.Settled),
    ]:
        required = {name: name in typed.__required_keys__ for name in typed.__annotations__}
        assert required == {name: field.is_required() for name, field in model.model_fields.items()}


def test_every_event_matches_its_schema():
    examples, variants = golden(), {variant["title"]: variant for variant in SCHEMAS["FeedEvent"]["oneOf"]}
    assert variants.keys() == EVENT_TYPES.keys()
    for name, kind in EVENT_TYPES.items():
        event = msgspec.json.decode(json.dumps(examples[f"{name}/{kind.SCHEMA}"]), type=kind)
        item = json.loads(json.dumps(Envelope(1, datetime.now(UTC), public_event(event)).to_dict()))
        check(item, SCHEMAS["FeedEvent"] | {"oneOf": [variants[name]]})


def test_the_document_is_valid_and_describes_the_webhooks_of_an_order(shop):
    validate(DOCUMENT)
    shop.receive("cup")
    shop.receive("pot")
    shop.place("1")
    shop.worker()
    drive(shop, lambda: shop.closed("1"), wake_ready_jobs=True)
    builder = MessageBuilder(shop.store, shop.store.stock)
    messages = [*builder.build(shop.store.read_orders(["1"]), event_types.EVENT_TYPES, 0), build_test_message()]
    bodies = [json.loads(message.body) for message in messages]
    assert {"order.accepted", "parcel.shipped", "order.closed"} <= {body["type"] for body in bodies}
    for body in bodies:
        check(body, DOCUMENT["webhooks"][body["type"]]["post"]["requestBody"]["content"][JSON]["schema"])
