"""The events of an order reach the shop's endpoint."""

import json
from contextlib import closing

import pytest

from tests.kit.orders import order_document
from tests.kit.servers.webhook_receiver import WebhookReceiver


@pytest.fixture
def orderwright_settings():
    return {"webhook_allowed_networks": "127.0.0.1"}


def test_the_selected_events_arrive_signed_in_order_and_once(pipeline, run_command):
    with closing(WebhookReceiver().listen()) as receiver:
        endpoint = run_command(f"webhooks add {receiver.url} --event order.* --event parcel.shipped --json")
        receiver.secret = json.loads(endpoint)["secret"]
        pipeline.client.submit(order_document("o1"))
        pipeline.run_until_idle()
        run_command("webhook-sender --until-idle")
        run_command("webhook-sender --until-idle")
    assert receiver.types("o1") == ["order.accepted", "parcel.shipped", "order.closed"]
    assert len(receiver.requests) == 3
