"""An HTTP client reads the event feed of a server that has event types, fields and values from a later release."""

import pytest

from orderwright import Client, CommandRefused, commands, events
from orderwright.application.back_office.api import events as feed_api
from tests.integration.entrypoints.client.blocking_client import blocking_client
from tests.kit.corpus import document
from tests.kit.fixtures.api import connect_arguments


@pytest.fixture(params=[Client.connect, blocking_client])
def client(request, database):
    with connect_arguments("http", database) as arguments, request.param(**arguments) as client:
        yield client


def test_the_feed_continues_after_unknown_types_and_values(client, monkeypatch):
    for order_id in "AB":
        client.submit(document(order_id=order_id))
        client.execute(commands.HoldOrder(order_id))
    sent = [envelope.to_dict() for envelope in client.events()]
    sent[0] |= {"type": "OrderQuoted", "event": {"days": 3}, "tenant": "north"}
    sent[1]["event"] |= {"reason": "EXPORT_CONTROL", "priority": 1}
    by_position = {item["position"]: item for item in sent}
    monkeypatch.setattr(events.Envelope, "to_dict", lambda envelope: by_position[envelope.position])

    quoted, held, *others = client.events()

    assert (quoted.type, quoted.order_id, quoted.event.data) == ("OrderQuoted", "A", {"days": 3})
    assert (type(held.event), held.event.reason.value) == (events.HoldPlaced, "EXPORT_CONTROL")
    assert [type(envelope.event) for envelope in others] == [events.OrderPlaced, events.HoldPlaced]


def test_the_server_decides_which_type_names_exist(client, monkeypatch):
    with pytest.raises(CommandRefused, match="did you mean OrderPlaced"):
        list(client.events(types=["OrderPlace"]))
    with pytest.raises(CommandRefused):
        list(client.events(types=["order.placed"]))
    monkeypatch.setattr(feed_api, "type_names", frozenset)
    assert list(client.events(types=["OrderQuoted"])) == []
