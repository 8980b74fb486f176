"""Routing table of the fake Stripe server."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from orderwright.infrastructure.simulator.stripe import checkout, customers, disputes, intents, refunds, request_bodies
from orderwright.infrastructure.simulator.stripe.behavior import Behavior
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, StripeObject

_ID = re.compile(r"(?:pi|ch|re|evt|cus|pm|cs|dp)_")


@dataclass(frozen=True, slots=True)
class Route:
    """A parameter model and its handler. `perform` receives the object ID from the path, or an empty string."""

    body: type[request_bodies.Body]
    perform: Callable[[ObjectStore, Behavior, str, Any], StripeObject]


def find(method: str, path: str) -> tuple[Route, str] | None:
    """Return the route and object ID for a path under `/v1/`, or None if no route matches."""
    parts = path.split("/")
    object_id = next((part for part in parts if _ID.match(part)), "")
    route = (_GET_ROUTES if method == "GET" else _POST_ROUTES).get(
        "/".join("*" if part == object_id else part for part in parts)
    )
    return (route, object_id) if route else None


def _retrieve_route(kind: str) -> Route:
    return Route(request_bodies.NoParameters, lambda store, _, object_id, __: store.get(kind, object_id))


def _list_route(kind: str, body: type[request_bodies.Page], filter_field: str) -> Route:
    """Build a list route with an optional filter on one field."""

    def perform(store: ObjectStore, _: Behavior, __: str, page: request_bodies.Page) -> StripeObject:
        value = getattr(page, filter_field)
        matches = [obj for obj in store.all(kind) if value is None or obj[filter_field] == value]
        return store.page(matches, page, f"/v1/{kind}s")

    return Route(body, perform)


_GET_ROUTES: Mapping[str, Route] = {
    "payment_intents": _list_route("payment_intent", request_bodies.ListIntents, "customer"),
    "payment_intents/*": _retrieve_route("payment_intent"),
    "refunds": _list_route("refund", request_bodies.ListRefunds, "payment_intent"),
    "refunds/*": _retrieve_route("refund"),
    "events": _list_route("event", request_bodies.ListEvents, "type"),
    "events/*": _retrieve_route("event"),
    "charges/*": _retrieve_route("charge"),
    "disputes": _list_route("dispute", request_bodies.ListDisputes, "payment_intent"),
    "disputes/*": _retrieve_route("dispute"),
    "customers/*": _retrieve_route("customer"),
    "checkout/sessions/*": _retrieve_route("checkout.session"),
}

_POST_ROUTES: Mapping[str, Route] = {
    "payment_intents": Route(
        request_bodies.CreateIntent, lambda store, behavior, _, body: intents.create(store, behavior, body)
    ),
    "payment_intents/*": Route(request_bodies.UpdateIntent, lambda store, _, pi, body: intents.update(store, pi, body)),
    "payment_intents/*/confirm": Route(request_bodies.ConfirmIntent, intents.confirm),
    "payment_intents/*/capture": Route(
        request_bodies.CaptureIntent, lambda store, _, pi, body: intents.capture(store, pi, body)
    ),
    "payment_intents/*/cancel": Route(
        request_bodies.CancelIntent, lambda store, _, pi, body: intents.cancel(store, pi, body)
    ),
    "refunds": Route(request_bodies.CreateRefund, lambda store, _, __, body: refunds.create(store, body)),
    "disputes/*": Route(
        request_bodies.UpdateDispute, lambda store, _, dp, body: disputes.submit_evidence(store, dp, body)
    ),
    "checkout/sessions": Route(request_bodies.CreateSession, lambda store, _, __, body: checkout.create(store, body)),
    "checkout/sessions/*": Route(
        request_bodies.UpdateSession, lambda store, _, cs, body: checkout.update(store, cs, body)
    ),
    "customers": Route(request_bodies.CreateCustomer, lambda store, _, __, body: customers.create(store, body)),
    "payment_methods/*/attach": Route(
        request_bodies.Attach, lambda store, _, pm, body: customers.attach(store, pm, body)
    ),
}
