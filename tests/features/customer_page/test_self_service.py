"""A customer opens the link of an order, enters the postal code, and cancels or returns it."""

import pytest

from orderwright.application.settings.startup_settings import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.customer.app import CustomerApplication
from tests.kit.orders import BERLIN, order_document
from tests.kit.web.visitor import KEY, URL, Visitor


@pytest.fixture
def orderwright_settings():
    return {"customer_url": URL, "customer_link_keys": KEY, "customer_cancellation": True}


@pytest.fixture
def visitor(pipeline):
    pipeline.client.submit(order_document("o1", ship_to=BERLIN | {"postal_code": "10115"}))
    with Runtime(load({})[0]) as runtime:
        yield Visitor(CustomerApplication(runtime), pipeline.client.get_order("o1", personal_data=True).status_url)


def test_a_customer_needs_the_postal_code_to_see_the_address_and_to_request_a_return(pipeline, visitor):
    pipeline.run_until_idle()
    assert BERLIN["street"] not in visitor.get() + visitor.unlock("10116")
    assert BERLIN["street"] in visitor.unlock("10115")
    assert "We have received your request" in visitor.post("return", line_1=2, reason="defective")
    pipeline.run_until_idle()
    [requested] = pipeline.client.list_returns(status="requested").items
    assert requested.order_id == "o1"


def test_a_customer_cancels_an_order_that_has_not_shipped(pipeline, visitor):
    visitor.unlock("10115")
    visitor.post("cancel")
    pipeline.run_until_idle()
    assert pipeline.client.get_order("o1").outcome == "cancelled"
    assert "Your order was cancelled" in visitor.get()
