"""Compare the adapter's request parameters and response fields with the types of Stripe's official SDK.

The fake could share a mistake with the adapter. The SDK cannot, because Stripe generates it from its API specification.
"""

import re
import sys
from dataclasses import replace
from datetime import timedelta
from types import NoneType, UnionType
from typing import Annotated, Any, ForwardRef, Literal, NotRequired, Union, get_args, get_origin

import pytest
import stripe
from pydantic import BaseModel, TypeAdapter, ValidationError
from stripe import params

from orderwright.application.back_office.conformance import CHECKS, CheckRunner, run_checks
from orderwright.infrastructure.gateways.inprocess import StatelessServices
from orderwright.infrastructure.gateways.stripe import objects, webhook_events
from orderwright.infrastructure.gateways.stripe.client import VERSION
from orderwright.infrastructure.simulator.stripe.request_handler import decode
from tests.kit.stripe_builders import authorization, void

REQUESTS = {
    "GET balance_transactions": params.BalanceTransactionListParams,
    "GET balance_transactions/*": params.BalanceTransactionRetrieveParams,
    "GET charges": params.ChargeListParams,
    "GET checkout/sessions": params.checkout.SessionListParams,
    "GET checkout/sessions/*": params.checkout.SessionRetrieveParams,
    "GET disputes": params.DisputeListParams,
    "GET events": params.EventListParams,
    "GET invoice_payments": params.InvoicePaymentListParams,
    "GET payment_intents": params.PaymentIntentListParams,
    "GET payment_intents/*": params.PaymentIntentRetrieveParams,
    "GET radar/early_fraud_warnings": params.radar.EarlyFraudWarningListParams,
    "GET refunds": params.RefundListParams,
    "GET reviews": params.ReviewListParams,
    "GET reviews/*": params.ReviewRetrieveParams,
    "POST checkout/sessions/*": params.checkout.SessionUpdateParams,
    "POST checkout/sessions/*/expire": params.checkout.SessionExpireParams,
    "POST customers": params.CustomerCreateParams,
    "POST payment_intents": params.PaymentIntentCreateParams,
    "POST payment_intents/*": params.PaymentIntentUpdateParams,
    "POST payment_intents/*/cancel": params.PaymentIntentCancelParams,
    "POST payment_intents/*/capture": params.PaymentIntentCaptureParams,
    "POST payment_methods/*/attach": params.PaymentMethodAttachParams,
    "POST refunds": params.RefundCreateParams,
}
RESPONSES = {
    objects.BalanceTransaction: stripe.BalanceTransaction,
    objects.Dispute: stripe.Dispute,
    objects.FraudWarning: stripe.radar.EarlyFraudWarning,
    objects.Intent: stripe.PaymentIntent,  # includes the charge and the error object
    objects.IntentSummary: stripe.PaymentIntent,
    objects.InvoicePayment: stripe.InvoicePayment,
    objects.Refund: stripe.Refund,
    objects.Review: stripe.Review,
    objects.Session: stripe.checkout.Session,
}
SAMPLES = {NoneType: None, str: "text", int: 1, bool: True}


def alternatives(annotation, owner):
    """Yield the members of a union, with forward references resolved in the module of the class `owner`."""
    if isinstance(annotation, ForwardRef):
        annotation = annotation.__forward_arg__
    if isinstance(annotation, str):
        names = vars(sys.modules[owner.__module__])
        is_resource = annotation.isidentifier() and annotation not in names and hasattr(stripe, annotation)
        yield from alternatives(getattr(stripe, annotation) if is_resource else eval(annotation, names), owner)
    elif get_origin(annotation) in {Union, UnionType}:
        for member in get_args(annotation):
            yield from alternatives(member, owner)
    elif get_origin(annotation) in {Annotated, NotRequired}:
        yield from alternatives(get_args(annotation)[0], owner)
    else:
        yield annotation


def is_valid_parameter(value, annotation, owner):
    """Return whether a decoded form value has this type. An enum allows only the values that the SDK lists."""
    options = list(alternatives(annotation, owner))
    if isinstance(value, list):
        types = [get_args(option)[0] for option in options if get_origin(option) is list]
        return any(all(is_valid_parameter(item, kind, owner) for item in value) for kind in types)
    if isinstance(value, dict):
        return any(get_origin(option) is dict or has_parameters(option, value) for option in options)
    if value == "":  # unsets the parameter
        return Literal[""] in options or str in options
    listed = {name for option in options if get_origin(option) is Literal for name in get_args(option)} - {""}
    if (int in options and value.isdigit()) or (bool in options and value in {"true", "false"}):
        return True
    return value in listed if listed else str in options


def has_parameters(owner, form):
    fields = getattr(owner, "__annotations__", {})
    return all(name in fields and is_valid_parameter(value, fields[name], owner) for name, value in form.items())


def field_mismatches(model, resource):
    """Yield each field that the SDK lacks, or for which it allows a value that the model rejects."""
    for name, field in model.model_fields.items():
        if name not in resource.__annotations__:
            yield f"{model.__name__}.{name} does not exist"
            continue
        ours = alternatives(field.annotation, model)
        nested = next((kind for kind in ours if isinstance(kind, type) and issubclass(kind, BaseModel)), None)
        options = list(alternatives(resource.__annotations__[name], resource))
        values: list[Any] = [value for option in options if get_origin(option) is Literal for value in get_args(option)]
        if nested or values:  # the adapter expands the ID, and a pinned API version has only the listed values
            options = [option for option in options if option is not str]
        values += [SAMPLES[option] for option in options if option in SAMPLES]
        adapter = TypeAdapter(field.rebuild_annotation())
        for value in values:
            try:
                adapter.validate_python(value, strict=True)
            except ValidationError:
                yield f"{model.__name__}.{name} rejects {value!r}"
        if nested:
            [inner] = [option for option in options if option is not NoneType]
            yield from field_mismatches(nested, inner)


def use_every_endpoint(account, gateway):
    router = replace(StatelessServices().gateways(), payments=gateway)
    runner = CheckRunner(service=router, token=gateway.sandbox.test_token(), looks_up_keys=False)
    results = run_checks([*CHECKS["payment"], *gateway.sandbox.checks()], runner)
    assert not [result for result in results if result.state == "fail"]
    since = account.now() - timedelta(hours=1)
    assert list(gateway.list_calls(since))
    assert list(gateway.list_events(since))
    assert list(gateway.listing.changed_pages(since, ()))
    assert not gateway.check_permissions()
    disputed = account.paid(card="pm_card_createDispute", capture_method="automatic")
    account.flag(disputed)
    gateway.read_payment("A-1", disputed)
    account.behave(refund_releases=True)
    partial = account.paid()
    account.post(f"payment_intents/{partial}/capture", {"amount_to_capture": 700})
    gateway.read_payment("A-1", partial)
    item = {"line_items[0][price_data][currency]": "eur", "line_items[0][price_data][unit_amount]": 1000}
    unpaid = account.post("checkout/sessions", {**item, "mode": "payment"})["id"]
    gateway.authorize(authorization(unpaid))
    gateway.void(void(unpaid))
    subscription = account.post("checkout/sessions", {**item, "mode": "subscription"})["id"]
    account.complete_customer_action(subscription)
    gateway.authorize(authorization(subscription))


def test_the_sdk_knows_every_parameter_that_the_adapter_sends(stripe_account, monkeypatch):
    sent = []
    handle = stripe_account.handler.handle

    def record(request):
        if request.headers["authorization"].endswith("sk_test_adapter"):
            path = re.sub(r"/((pi|cs|pm|prv|txn)_\w+|nobody)", "/*", request.path.removeprefix("/v1/"))
            sent.append((f"{request.method} {path}", decode(request.form)))
        return handle(request)

    monkeypatch.setattr(stripe_account.handler, "handle", record)
    stripe_account.behave(multicapture=True)
    use_every_endpoint(stripe_account, stripe_account.gateway("sk_test_adapter"))
    assert {route for route, _ in sent} == set(REQUESTS)
    assert not [(route, form) for route, form in sent if not has_parameters(REQUESTS[route], form)]


@pytest.mark.parametrize("model", RESPONSES)
def test_the_adapter_accepts_every_value_that_the_sdk_allows(model):
    assert not list(field_mismatches(model, RESPONSES[model]))


def test_the_sdk_has_the_pinned_release_and_its_event_types():
    assert stripe.api_version.split(".")[1] == VERSION.split(".")[1]
    assert has_parameters(params.WebhookEndpointCreateParams, {"enabled_events": list(webhook_events.EVENT_TYPES)})


@pytest.mark.parametrize("form", ["amont=1", "amount=x", "payment_method_options[card][request_multicapture]=always"])
def test_the_comparison_finds_a_wrong_parameter(form):
    assert not has_parameters(params.PaymentIntentCreateParams, decode(form))


def test_the_comparison_finds_a_wrong_field():
    class Refund(BaseModel):
        status: str
        total: int

    expected = ["Refund.status rejects None", "Refund.total does not exist"]
    assert list(field_mismatches(Refund, stripe.Refund)) == expected
