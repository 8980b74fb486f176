"""The public models as the bodies and responses of the manual's FastAPI application."""

import asyncio
import json
import runpy
from typing import Annotated

import pytest
from fastapi import Body
from pydantic import TypeAdapter

from orderwright.commands import Address, CancelOrder, CommandResult
from orderwright.events import Envelope, OrderPlaced
from orderwright.models import Order, Page
from tests.kit.docs import page
from tests.kit.orders import order_document


@pytest.fixture
def app(orderwright_pipeline, tmp_path):
    page.Page("docs/how-to/python-client.md").write_files(tmp_path)
    module = runpy.run_path(tmp_path / "shop_api.py")
    yield module["app"]
    asyncio.run(module["orders"].close())


def post(app, path, body=None):
    """Send one request through ASGI, and return the status and the JSON body."""
    sent = []

    async def receive():
        return {"type": "http.request", "body": json.dumps(body).encode()}

    async def send(message):
        sent.append(message)

    scope = {"type": "http", "method": "POST", "path": path, "query_string": b""}
    asyncio.run(app(scope | {"headers": [(b"content-type", b"application/json")]}, receive, send))
    return sent[0]["status"], json.loads(sent[1]["body"])


def test_a_route_takes_an_order_and_returns_what_was_submitted(app):
    fields = {"ordered_at": "2026-01-02T03:04:05Z", "not_before": "2026-02-01T00:00:00Z", "channel": "market"}
    status, order = post(app, "/orders", order_document(**fields))
    assert status == 200
    assert {name: order[name] for name in fields} == fields
    assert {"OrderInput", "LineInput", "Order", "Parcel"} <= set(app.openapi()["components"]["schemas"])


def test_a_misspelled_or_invalid_field_is_refused(app):
    line = {"sku": "cup", "quantity": 1, "amount": 500, "digitl": True}
    orders = {
        "not_befor": order_document(not_befor="2027-01-01"),
        "digitl": order_document("o1", line),
        "total": order_document(total=1),
    }
    for field, order in orders.items():
        status, body = post(app, "/orders", order)
        assert status == 422
        assert field in str(body)


def test_a_route_returns_each_result_with_or_without_an_annotation(app, orderwright_pipeline):
    client = orderwright_pipeline.client
    orderwright_pipeline.receive_stock("cup", 9)
    orderwright_pipeline.receive_stock("pot", 3)
    client.submit_many([order_document("shipped"), order_document("cancelled")])
    cancelled = client.execute(CancelOrder("cancelled"))
    orderwright_pipeline.run_until_idle()
    order = client.get_order("shipped", personal_data=True)
    too_late = client.execute(CancelOrder("shipped"))
    assert all([order.parcels, order.customer.ship_to, cancelled.effect.units, too_late.refusal])
    results = [
        (Order, order),
        (Page[Order], client.list_orders()),
        (CommandResult, cancelled),
        (CommandResult, too_late),
        (Envelope[OrderPlaced], next(client.events(types=[OrderPlaced]))),
    ]
    for number, (kind, result) in enumerate(results):
        app.post(f"/typed/{number}", response_model=kind)(returning(result))
        app.post(f"/plain/{number}")(returning(result))
        expected = json.loads(json.dumps(result.to_dict()))
        assert post(app, f"/typed/{number}") == (200, expected)
        assert json.loads(json.dumps(post(app, f"/plain/{number}")).replace("+00:00", "Z")) == [200, expected]
    assert TypeAdapter(Order).validate_python(order.to_dict()) == order
    assert "CommandResult" in app.openapi()["components"]["schemas"]


def returning(result):
    return lambda: result


def test_a_value_can_be_a_body(app):
    @app.post("/city")
    def city(address: Annotated[Address, Body()]) -> str:
        return address.city

    assert post(app, "/city", order_document()["ship_to"]) == (200, "Oslo")
    assert post(app, "/city", {"city": "Oslo"})[0] == 422
