"""Partial captures of payments with line items, which Stripe accepts only in a second request."""

from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from urllib.error import HTTPError

import pytest

from orderwright.application.back_office.orders.commands import CancelOrder
from orderwright.domain.errors import OutcomeUnknown, Transient
from orderwright.domain.outside import PaymentCaptured, PaymentVoided
from orderwright.infrastructure.gateways.stripe import settlement
from orderwright.infrastructure.simulator.stripe import errors, line_items
from orderwright.infrastructure.simulator.stripe.request_handler import RequestHandler
from tests.kit.servers.stripe import InProcessAccount, line_item_fields
from tests.kit.shop.stripe_order import CUPS_AND_SHIPPING, TOTAL, OneOrder
from tests.kit.stripe_builders import capture, eur, void


@pytest.fixture(params=["stores the rejection", "forgets the rejection"])
def account(request, monkeypatch):
    """Stripe does not document whether it stores this rejection under the idempotency key."""
    if request.param == "forgets the rejection":
        monkeypatch.setattr(line_items, "invalid_request", partial(errors.invalid_request, replayable=False))
    account = InProcessAccount(RequestHandler())
    account.behave(multicapture=True)
    return account


def paid(account):
    return account.paid(1000, **line_item_fields(1000))


def received(account):
    return sum(intent["amount_received"] for intent in account.all("payment_intent"))


def capture_as_0_10_0(account, request):
    """Send the only request that release 0.10.0 sends, with its idempotency key and its exact body."""
    fields = {
        "amount_to_capture": request.amount.amount,
        "metadata[orderwright_capture]": f"{request.key} {request.amount.amount} EUR",
        "expand[]": "latest_charge",
        **({} if request.last else {"final_capture": "false"}),
    }
    account.post(f"payment_intents/{request.authorization}/capture", fields, key=request.key)


@pytest.mark.parametrize("multicapture", [False, True])
def test_an_order_in_two_parcels_is_paid_once(account, multicapture):
    account.behave(multicapture=multicapture)
    with closing(OneOrder(account)) as shop:
        shop.submit(shop.paid(**line_item_fields(TOTAL)), stock=())
        for sku in ("cup", "pot"):
            shop.receive(sku)
            shop.wait(hours=1)
            shop.ship()
            shop.notify()
        assert shop.kept() == TOTAL
        assert not shop.holds()


@pytest.mark.parametrize("card", ["pm_card_visa", "pm_klarna", "pm_paypal"])
def test_a_cancelled_line_is_not_captured(account, card):
    with closing(OneOrder(account)) as shop:
        shop.submit(account.paid(TOTAL, card, **line_item_fields(TOTAL)), stock=("cup",))
        shop.do(CancelOrder, lines={2: 1})
        shop.ship()
        assert shop.kept() == CUPS_AND_SHIPPING


def test_a_full_capture_keeps_the_line_items(account):
    payment = paid(account)
    assert account.gateway().capture(capture(payment, last=True)).amount == eur(1000)
    assert sum(account.handler._store.amount_details[payment].values()) == 1000


def test_a_multicapture_continues_and_releases_the_rest(account):
    gateway = account.gateway()
    payment = paid(account)
    requests = [capture(payment, 300, parcel=parcel) for parcel in (1, 2)]
    results = [gateway.capture(request) for request in requests]
    assert gateway.capture(requests[0]) == results[0]  # as after a restore; the tag now names the second capture
    assert gateway.void(void(payment)) == PaymentVoided(reference=payment)
    assert received(account) == 600


@pytest.mark.parametrize("hours", [0, 25])
@pytest.mark.parametrize("last", [False, True])
@pytest.mark.parametrize("fault", ["lost response", "crash before the request"])
def test_a_fault_at_any_request_leads_to_one_capture(account, monkeypatch, fault, last, hours):
    handle = account.handler.handle
    for position in range(5):
        request = capture(paid(account), 400, parcel=position, last=last)
        calls = iter(range(10))

        def fail_once(call, position=position, calls=calls):
            if next(calls) != position:
                return handle(call)
            if fault == "lost response":
                return replace(handle(call), lost=True)
            raise OutcomeUnknown("the worker crashed")

        with monkeypatch.context() as patch, suppress(OutcomeUnknown, Transient):
            patch.setattr(account.handler, "handle", fail_once)
            account.gateway().capture(request)
        account.advance_clock(hours=hours)
        result = account.gateway().capture(request)
        assert isinstance(result, PaymentCaptured)
        assert account.gateway().inquire(request) == result
        assert received(account) == 400 * (position + 1)


def test_a_stalled_worker_does_not_repeat_the_capture_of_its_successor(account, monkeypatch):
    request = capture(paid(account), 400)
    result = account.gateway().capture(request)
    monkeypatch.setattr(settlement, "_capture_outcome", lambda *_: None)  # it read the payment before that capture
    assert account.gateway().capture(request) == result
    assert received(account) == 400


def test_the_previous_release_can_send_the_same_last_capture_before_and_after(account):
    request = capture(paid(account), 400, last=True)
    with pytest.raises(HTTPError, match=r"line items|amount_details"):
        capture_as_0_10_0(account, request)
    assert account.gateway().capture(request).amount == eur(400)
    with pytest.raises(HTTPError):
        capture_as_0_10_0(account, request)
    assert received(account) == 400


@pytest.mark.parametrize("last", [False, True])
def test_a_capture_of_the_previous_release_is_not_repeated(account, last):
    request = capture(account.paid(), 400, last=last)
    capture_as_0_10_0(account, request)
    assert account.gateway().capture(request).amount == eur(400)
    with suppress(HTTPError):  # a delayed copy of its request
        capture_as_0_10_0(account, request)
    assert received(account) == 400
