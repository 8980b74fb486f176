"""A customer opens the link of an order, enters the postal code, and cancels or returns it."""

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.customer.app import CustomerApplication
from tests.kit.orders import BERLIN, order_document
from tests.kit.web.visitor import KEY, URL, Visitor

PRODUCTS = {"pot": {"name": "Teapot"}}


@pytest.fixture
def orderwright_settings():
    return {"customer_url": URL, "customer_link_keys": KEY, "customer_cancellation": True, "products": PRODUCTS}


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


def test_a_new_email_address_replaces_the_link(pipeline, visitor):
    visitor.unlock("10115")
    pipeline.client.execute(c.ChangeContact("o1", phone="030 55501234"))
    assert "Teapot" in visitor.get()
    pipeline.client.execute(c.ChangeContact("o1", email="right@example.com"))
    assert visitor.http.get(visitor.url).status_code == 404
    visitor.url = pipeline.client.get_order("o1", personal_data=True).status_url
    assert "Teapot" in visitor.get()


def test_a_customer_cancels_an_order_that_has_not_shipped(pipeline, visitor):
    visitor.unlock("10115")
    visitor.post("cancel")
    pipeline.run_until_idle()
    assert pipeline.client.get_order("o1").outcome == "cancelled"
    assert "Your order was cancelled" in visitor.get()
    assert not any(text in visitor.get() for text in ("€", "return period"))


def test_the_page_shows_the_prices_and_the_return_rules_without_the_postal_code(pipeline, visitor):
    pipeline.client.execute(c.CancelOrder("o1", lines={1: 1}))
    pipeline.run_until_idle()
    page = visitor.get()
    assert "cup x 2 €6.66 Teapot x 1 €30.00" in page
    assert "Cancelled cup x 1 €3.34 Order total Items €40.00 Cancelled -€3.34 Shipping €4.99 Total €41.65" in page
    assert "return period is 30 days from the day you receive an item. Please request your return on or before" in page
    assert pipeline.client.get_order("o1").captured == 4165


def test_the_page_of_a_gift_or_a_free_replacement_shows_no_prices(pipeline, visitor):
    pipeline.client.submit(order_document("gift", gift_message="Happy birthday"))
    pipeline.run_until_idle()
    pipeline.client.execute(c.CreateReturn("o1"))
    pipeline.client.execute(c.ReceiveReturn("o1", number=1, restock=True, resolution="replace"))
    for order_id in ("gift", "o1-R1"):
        visitor.url = pipeline.client.get_order(order_id, personal_data=True).status_url
        assert "cup x 3 Teapot x 1" in visitor.get()
        assert "€" not in visitor.get()


def test_the_page_shows_shipping_with_its_tax(pipeline, visitor):
    line = {"sku": "cup", "quantity": 1, "amount": 2141, "tax": 246}
    amounts = {"lines": [line], "shipping": 1295, "tax": 168, "shipping_tax": 168, "total": 3604}
    pipeline.client.submit(order_document("taxed") | amounts)
    visitor.url = pipeline.client.get_order("taxed", personal_data=True).status_url
    assert "Items €21.41 Shipping €14.63 Total €36.04 Prices include any tax" in visitor.get()
