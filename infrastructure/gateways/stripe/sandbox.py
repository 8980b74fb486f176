"""Find out in Stripe's test mode what an account supports, for `orderwright services check payment`."""

from collections.abc import Callable, Sequence
from datetime import datetime
from uuid import uuid4

from orderwright.application.back_office.conformance.check import (
    Check,
    CheckFailed,
    CheckRunner,
    CheckSkipped,
    Observation,
)
from orderwright.domain import outside
from orderwright.domain.errors import Misconfigured
from orderwright.domain.streams import fulfillment_id
from orderwright.infrastructure.gateways.stripe.amounts import to_stripe
from orderwright.infrastructure.gateways.stripe.authorization import MULTICAPTURE, Authorizer
from orderwright.infrastructure.gateways.stripe.client import Client, Fields, KeyRefused, require_success
from orderwright.infrastructure.gateways.stripe.objects import Resource
from orderwright.infrastructure.gateways.stripe.payment_token import SavedMethod, parse_token

_TEST_CARD = "pm_card_visa"
_PARCEL_VALUE = 1000


class StripeSandbox:
    """Implements `PaymentSandbox`. `multicapture` is the setting `stripe_multicapture`."""

    def __init__(self, client: Client, now: Callable[[], datetime], *, multicapture: bool) -> None:
        self._client = client
        self._now = now
        self._multicapture = multicapture

    def test_token(self) -> str:
        try:
            customer = self._create("customers", {"name": "Orderwright services check"})
            method = self._create(f"payment_methods/{_TEST_CARD}/attach", {"customer": customer})
        except KeyRefused:
            raise Misconfigured(
                "the Stripe key cannot save a test card: give it write access to Customers and PaymentMethods, or "
                "pass a saved card as --token cus_.../pm_..."
            ) from None
        return f"{customer}/{method}"

    def checks(self) -> Sequence[Check]:
        return (
            Check(
                "A payment with line items and a saved card pays for an order in two parcels", self._check_split_order
            ),
            Check("A saved card can be charged, whether or not the account has multicapture", self._check_multicapture),
        )

    def _check_split_order(self, runner: CheckRunner, *, multicapture: bool = False) -> None:
        """Pay as the manual's checkout does, and then authorize and capture for each parcel as a worker does."""
        checkout: Fields = {
            "amount": to_stripe(runner.money(2 * _PARCEL_VALUE)),
            "currency": runner.currency.lower(),
            "customer": _saved_card(runner).customer,
            "payment_method": _TEST_CARD,
            "allowed_payment_method_types[]": "card",
            "payment_method_options[card][capture_method]": "manual",
            "payment_method_options[card][setup_future_usage]": "off_session",
            "amount_details[line_items][0][product_name]": "Orderwright services check",
            "amount_details[line_items][0][unit_cost]": to_stripe(runner.money(_PARCEL_VALUE)),
            "amount_details[line_items][0][quantity]": 1,
            "amount_details[shipping][amount]": to_stripe(runner.money(_PARCEL_VALUE)),
            **(MULTICAPTURE if multicapture else {}),
            "confirm": "true",
        }
        token = self._create("payment_intents", checkout)
        order = runner.new_order_id()
        authorized: outside.PaymentAuthorized | None = None
        for parcel, unpaid in enumerate((2 * _PARCEL_VALUE, _PARCEL_VALUE), start=1):
            request = outside.AuthorizePayment(
                key=f"{order}:auth:{parcel}", order_id=order, amount=runner.money(unpaid), token=token
            )
            if authorized is None or not multicapture:
                authorized = runner.expect(request, outside.PaymentAuthorized)
            capture = outside.CapturePayment(
                key=f"{fulfillment_id(order, parcel)}:capture:1",
                authorization=authorized.reference,
                amount=runner.money(_PARCEL_VALUE),
                last=unpaid == _PARCEL_VALUE,
            )
            captured = runner.expect(capture, outside.PaymentCaptured)
            if captured.amount != capture.amount:
                raise CheckFailed(f"a capture of {_PARCEL_VALUE} {runner.currency} (minor units)", captured)

    def _check_multicapture(self, runner: CheckRunner) -> Observation:
        """Request multicapture regardless of the setting, and compare the result with the setting."""
        _saved_card(runner)
        order = runner.new_order_id()
        request = outside.AuthorizePayment(
            key=f"{order}:auth:1", order_id=order, amount=runner.money(_PARCEL_VALUE), token=runner.token
        )
        response = Authorizer(self._client, self._now, multicapture=True).authorize(request)
        if not isinstance(response, outside.PaymentAuthorized):
            raise CheckFailed("authorized", response)
        void = outside.VoidPayment(key=f"{order}:void:1", authorization=response.reference)
        runner.expect(void, outside.PaymentVoided)
        if response.one_capture:
            advice = "; set stripe_multicapture = false" if self._multicapture else ""
            return Observation(f"the account has no multicapture, so your checkout must not request it{advice}")
        self._check_split_order(runner, multicapture=True)
        advice = "" if self._multicapture else "; if it does in live mode too, set stripe_multicapture = true"
        return Observation(f"the account has multicapture in test mode{advice}")

    def _create(self, path: str, fields: Fields) -> str:
        return require_success(self._client.send(path, f"check-{uuid4()}", fields, Resource)).id


def _saved_card(runner: CheckRunner) -> SavedMethod:
    card = parse_token(runner.token)
    if not isinstance(card, SavedMethod):
        raise CheckSkipped("omit --token, or pass a saved card (cus_.../pm_...)")
    return card
