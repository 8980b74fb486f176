"""Run the checkout of the Python client guide with each result that a payment can have."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright import Client
from orderwright.application.back_office.api.order_response import build_order
from orderwright.commands import ChangePaymentToken, HoldOrder
from orderwright.domain import outside
from orderwright.domain.process import Policy
from orderwright.entrypoints.testing.fixtures import (  # noqa: F401 - fixtures
    orderwright_pipeline,
    orderwright_settings,
    orderwright_template,
)
from tests.kit.docs.page import Page
from tests.kit.orders import order_document
from tests.kit.shop.shop import Shop
from tests.kit.web.api_server import api_server

[EXAMPLE] = [block for block in Page("docs/how-to/python-client.md").blocks("python") if "def await_payment" in block]
INVOICE = {"settled": [{"by": "Invoice", "amount": 4499, "paid_later": True}]}


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


@pytest.fixture
def pipeline(request):
    pipeline = request.getfixturevalue("orderwright_pipeline")
    pipeline.receive_stock("cup", 3)
    pipeline.receive_stock("pot", 1)
    return pipeline


def example(client=None):
    names = {"client": client}
    exec(EXAMPLE, names)
    return names


def first_poll(client):
    return example(client)["await_payment"]("o1", timeout=0)


def assert_only_result(client, expected):
    """Check the result, and that a poll after any earlier event could not have given another."""
    assert first_poll(client) == expected
    states = [client.get_order("o1", as_of=envelope.position) for envelope in client.events(order_id="o1")]
    assert set(map(example()["payment_result"], states)) == {None, expected[0]}


@pytest.mark.parametrize(
    ("behavior", "expected"),
    [
        ({}, ("authorized", None)),
        ({"prepaid_share": 1}, ("authorized", None)),
        ({"soft_decline_share": 1}, ("declined", "insufficient_funds")),
        ({"hard_decline_share": 1}, ("cancelled", "stolen_card")),
        ({"review_share": 1}, ("in_review", None)),
        ({"reject_share": 1}, ("cancelled", "fraud")),
    ],
)
def test_the_checkout_gets_the_result_of_a_card_payment(pipeline, behavior, expected):
    pipeline.configure_services(**behavior)
    pipeline.client.submit(order_document())
    assert first_poll(pipeline.client) == ("pending", None)
    pipeline.run_until_idle()
    assert_only_result(pipeline.client, expected)


@pytest.mark.parametrize("orderwright_settings", [{"payment_service": "none"}])
@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"settled": [{"by": "Marketplace", "amount": 4499}]}, "authorized"),
        (INVOICE, "pay_later"),
        (INVOICE | {"wait_for_payment": True}, "pay_later"),
    ],
)
def test_the_checkout_gets_a_result_without_a_gateway(pipeline, orderwright_settings, fields, expected):  # noqa: F811
    order = order_document(**fields)
    del order["payment"]
    pipeline.client.submit(order)
    pipeline.run_until_idle()
    assert_only_result(pipeline.client, (expected, None))


def test_another_card_never_gets_the_result_of_the_previous_one(pipeline):
    pipeline.configure_services(soft_decline_share=1, soft_recovery_share=0)
    with api_server(pipeline.database_url) as api, Client.connect(api.url, token=api.token) as client:
        client.submit(order_document())
        for token in ("tok_second", "tok_third"):
            pipeline.run_until_idle()
            assert first_poll(client) == ("declined", "insufficient_funds")
            with pytest.raises(TimeoutError, match="insufficient_funds"):
                client.wait_for("o1", "authorized", timeout=0)
            client.execute(ChangePaymentToken("o1", token=token))
            assert first_poll(client) == ("pending", None)
            assert client.get_order("o1").decline_code is None
        pipeline.configure_services(soft_decline_share=0)
        pipeline.run_until_idle()
        assert first_poll(client) == ("authorized", None)


def test_another_hold_does_not_report_the_decline_of_a_replaced_card(pipeline):
    pipeline.configure_services(soft_decline_share=1)
    pipeline.client.submit(order_document())
    pipeline.run_until_idle()
    pipeline.client.execute(HoldOrder("o1"))
    pipeline.client.execute(ChangePaymentToken("o1", token="tok_second"))
    assert first_poll(pipeline.client) == ("in_review", None)


def test_an_order_that_was_never_paid_keeps_its_decline_code(pipeline):
    pipeline.configure_services(soft_decline_share=1)
    pipeline.client.submit(order_document())
    pipeline.run_until_idle()
    pipeline.advance_time(timedelta(days=4))
    pipeline.run_until_idle()
    assert first_poll(pipeline.client) == ("cancelled", "insufficient_funds")


def result_in(shop):
    events = sorted(shop.store.read_orders(["o1"]), key=lambda recorded: recorded.position)
    order = build_order(events, lambda *_: "")
    return example()["payment_result"](order), order.decline_code


@pytest.fixture
def stripe_shop():
    with closing(Shop(Policy(sync_payments=True, paid_before=("pi_",)))) as shop:
        yield shop


def test_a_saved_card_that_needs_authentication_is_declined_at_once(stripe_shop):
    customer = stripe_shop.stripe.customer()
    method = stripe_shop.stripe.post("payment_methods/pm_card_authenticationRequired/attach", {"customer": customer})
    stripe_shop.submit(payment_token=f"{customer}/{method['id']}")
    assert result_in(stripe_shop) == ("declined", "customer_must_act")


def test_an_unfinished_payment_intent_has_no_result_for_an_hour(stripe_shop):
    intent = stripe_shop.stripe.post("payment_intents", {"amount": 4499, "currency": "eur"})
    stripe_shop.submit(payment_token=intent["id"])
    assert result_in(stripe_shop) == (None, None)
    stripe_shop.advance(minutes=61)
    assert result_in(stripe_shop) == ("declined", "customer_must_act")


def test_a_customer_who_may_have_paid_is_not_asked_to_pay_again():
    with closing(Shop()) as shop:
        unverified = outside.PaymentDeclined(code=outside.INVOICE_NOT_READABLE, hard=False)
        shop.world.services.payments.authorize = lambda _request: unverified
        shop.submit()
        assert result_in(shop) == ("in_review", None)
