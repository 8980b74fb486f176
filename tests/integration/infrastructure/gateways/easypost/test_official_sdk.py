"""Check the fake EasyPost API with EasyPost's own client, and the adapter's parsers with recorded responses."""

import json
from contextlib import suppress
from datetime import timedelta

import pytest
from easypost import EasyPostClient
from easypost.errors import InvalidRequestError, NotFoundError
from easypost.util import validate_webhook
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from orderwright.domain.errors import OrderwrightError
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.gateways.easypost.client import Rejected, parse
from orderwright.infrastructure.gateways.easypost.objects import Shipment, Tracker
from orderwright.infrastructure.gateways.easypost.rates import RateRules
from orderwright.infrastructure.gateways.easypost.webhook_events import parse_webhook
from tests.integration.infrastructure.gateways.easypost.label_request import REQUEST
from tests.kit.servers.easypost import API_KEY, RECORDED, WEBHOOK_SECRET


def response(body, status=200):
    return HttpResponse(status=status, headers={}, body=json.dumps(body).encode())


def test_the_sdk_buys_refunds_and_tracks_at_the_fake(account):
    client = EasyPostClient(API_KEY, api_base=f"{account.url}/v2")
    client._requests_session.trust_env = False  # never use a proxy
    address = {"street1": "1 Test St", "country": "US"}
    created = client.shipment.create(to_address=address, from_address=address, parcel={"weight": 15.4})
    bought = client.shipment.buy(created.id, rate=created.lowest_rate())
    assert bought.selected_rate.service == "GroundAdvantage"
    assert account.bought()[0].keys() == RECORDED["bought"].keys()
    with pytest.raises(InvalidRequestError) as second:
        client.shipment.buy(created.id, rate=created.lowest_rate())
    assert second.value.code == "SHIPMENT.POSTAGE.EXISTS"
    with pytest.raises(NotFoundError):
        client.shipment.retrieve("shp_unknown")
    assert client.shipment.refund(created.id).refund_status == RECORDED["refunded"]["refund_status"]
    body, headers = account.scan(account.bought()[0], "in_transit")
    assert validate_webhook(body, headers, WEBHOOK_SECRET)["result"]["shipment_id"] == created.id
    assert client.tracker.all(tracking_code=bought.tracking_code)["trackers"][0].status == "in_transit"


def choose_rates(shipment, level):
    rules = RateRules(allowed={}, max_price=None, max_wait=timedelta(hours=1))
    return rules.choose(shipment, replace(REQUEST, service=level), shipment.created_at)


def test_recorded_responses_are_understood():
    created, bought, refunded = (
        parse(response(RECORDED[name]), Shipment) for name in ("created", "bought", "refunded")
    )
    assert created.postage_label is None
    assert choose_rates(created, "standard") == [bought.selected_rate]
    assert (bought.is_voided, refunded.is_voided) == (False, True)
    assert len(parse(response(RECORDED["tracker"]), Tracker).tracking_details) == 2
    for name, text in (("error", "shipment cannot be blank"), ("nested_error", "could not be found")):
        with pytest.raises(Rejected) as rejected:
            parse(response(RECORDED[name], 422), Shipment)
        assert text in rejected.value.detail


FIELDS = st.sampled_from(["id", "error", "code", "message", "messages", "rates", "tracker", "result", "description"])
VALUES = st.recursive(
    st.none() | st.integers() | st.text(), lambda inner: st.lists(inner) | st.dictionaries(FIELDS, inner), max_leaves=6
)


@given(st.dictionaries(FIELDS, VALUES, max_size=2), st.sampled_from([200, 422, 500]))
def test_malformed_bodies_raise_only_known_errors(changes, status):
    damaged = response(RECORDED["bought"] | changes, status)
    with suppress(OrderwrightError):
        assert choose_rates(parse(damaged, Shipment), "express")
    with suppress(OrderwrightError):
        assert parse_webhook(damaged.body) is None
