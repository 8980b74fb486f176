"""Routing table of the fake Stripe server."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any

from orderwright.infrastructure.simulator.stripe import checkout, customers, intents, radar, request_bodies, reversals
from orderwright.infrastructure.simulator.stripe.errors import invalid_request
from orderwright.infrastructure.simulator.stripe.settings import DAY_S
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, StripeObject

_ID = re.compile(r"(?:pi|ch|re|evt|cus|pm|cs|dp|prv|txn)_")


@dataclass(frozen=True, slots=True)
class Route:
    """A parameter model and its handler. `perform` receives the object ID from the path, or an empty string."""

    body: type[request_bodies.Body]
    perform: Callable[[ObjectStore, str, Any], StripeObject]


def find(method: str, path: str) -> tuple[Route, str] | None:
    """Return the route and object ID for a path under `/v1/`, or None if no route matches."""
    parts = path.split("/")
    object_id = next((part for part in parts if _ID.match(part)), "")
    pattern = "/".join("*" if part == object_id else part for part in parts)
    route = (_GET_ROUTES if method == "GET" else _POST_ROUTES).get(pattern)
    return (route, object_id) if route else None


def _retrieve_route(kind: str) -> Route:
    return Route(request_bodies.Body, lambda store, object_id, _: store.get(kind, object_id))


def _create_route(model: type[request_bodies.Body], create: Callable[..., StripeObject]) -> Route:
    return Route(model, lambda store, _, body: create(store, body))


def _list_route(kind: str, body: type[request_bodies.Page]) -> Route:
    """Build a list route. Each parameter that `body` adds to `Page` filters on the field of that name."""

    def perform(store: ObjectStore, _: str, page: request_bodies.Page) -> StripeObject:
        filters = page.model_dump(exclude=set(request_bodies.Page.model_fields), exclude_none=True)
        matches = [obj for obj in store.all(kind) if filters.items() <= obj.items()]
        return store.page(matches, page, f"/v1/{kind.replace('.', '/')}s")

    return Route(body, perform)


def _list_events(store: ObjectStore, _: str, page: request_bodies.ListEvents) -> StripeObject:
    """List the events of the last 30 days. Only `type` accepts wildcards."""
    if page.type and page.types:
        raise invalid_request("Specify only one of type and types.")
    matches = [
        event
        for event in store.all("event")
        if (event["type"] in page.types if page.types else fnmatchcase(event["type"], page.type or "*"))
        and event["created"] >= store.now() - 30 * DAY_S
    ]
    return store.page(matches, page, "/v1/events")


def _confirm(store: ObjectStore, object_id: str, body: request_bodies.ConfirmIntent) -> StripeObject:
    if store.session_of(store.get("payment_intent", object_id)):
        raise invalid_request("A PaymentIntent created by Checkout cannot be confirmed through the API.")
    return intents.confirm(store, object_id, body)


_GET_ROUTES: Mapping[str, Route] = {
    "payment_intents": _list_route("payment_intent", request_bodies.ListIntents),
    "payment_intents/*": _retrieve_route("payment_intent"),
    "payment_methods/*": _retrieve_route("payment_method"),
    "refunds": _list_route("refund", request_bodies.ListRefundsOrDisputes),
    "refunds/*": _retrieve_route("refund"),
    "balance_transactions": _list_route("balance_transaction", request_bodies.Page),
    "balance_transactions/*": _retrieve_route("balance_transaction"),
    "events": Route(request_bodies.ListEvents, _list_events),
    "events/*": _retrieve_route("event"),
    "charges": _list_route("charge", request_bodies.ListChargesOrSessions),
    "charges/*": _retrieve_route("charge"),
    "checkout/sessions": _list_route("checkout.session", request_bodies.ListChargesOrSessions),
    "disputes": _list_route("dispute", request_bodies.ListRefundsOrDisputes),
    "disputes/*": _retrieve_route("dispute"),
    "reviews": _list_route("review", request_bodies.Page),
    "reviews/*": _retrieve_route("review"),
    "radar/early_fraud_warnings": _list_route(radar.WARNING, request_bodies.ListRefundsOrDisputes),
    "invoice_payments": _list_route("invoice_payment", request_bodies.ListInvoicePayments),
    "customers/*": _retrieve_route("customer"),
    "checkout/sessions/*": _retrieve_route("checkout.session"),
}

_POST_ROUTES: Mapping[str, Route] = {
    "payment_intents": _create_route(request_bodies.CreateIntent, intents.create),
    "payment_intents/*": Route(request_bodies.UpdateIntent, intents.update),
    "payment_intents/*/confirm": Route(request_bodies.ConfirmIntent, _confirm),
    "payment_intents/*/capture": Route(request_bodies.CaptureIntent, intents.capture),
    "payment_intents/*/cancel": Route(request_bodies.CancelIntent, intents.cancel),
    "refunds": _create_route(request_bodies.CreateRefund, reversals.create_refund),
    "disputes/*": Route(request_bodies.UpdateDispute, reversals.submit_evidence),
    "checkout/sessions": _create_route(request_bodies.CreateSession, checkout.create),
    "checkout/sessions/*": Route(request_bodies.UpdateSession, checkout.update),
    "checkout/sessions/*/expire": Route(request_bodies.Body, lambda store, cs, _: checkout.expire(store, cs)),
    "reviews/*/approve": Route(request_bodies.Body, lambda store, prv, _: radar.approve(store, prv)),
    "customers": _create_route(request_bodies.CreateCustomer, customers.create),
    "payment_methods/*/attach": Route(request_bodies.Attach, customers.attach),
}
