"""Which method and path means which operation, and the parameters that it takes."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from orderwright.infrastructure.simulator.stripe import checkout, customers, disputes, intents, refunds, request_bodies
from orderwright.infrastructure.simulator.stripe.behaviour import Behaviour
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, Thing

_ID = re.compile(r"(?:pi|ch|re|evt|cus|pm|cs|dp)_")


@dataclass(frozen=True, slots=True)
class Route:
    """`perform` is given the id that the path names, or an empty one."""

    body: type[request_bodies.Body]
    perform: Callable[[ObjectStore, Behaviour, str, Any], Thing]


def find(method: str, path: str) -> tuple[Route, str] | None:
    """The route of a path below `/v1/`, and the id in it."""
    parts = path.split("/")
    identity = next((part for part in parts if _ID.match(part)), "")
    route = (_READS if method == "GET" else _ACTS).get("/".join("*" if part == identity else part for part in parts))
    return (route, identity) if route else None


def _one(kind: str) -> Route:
    return Route(request_bodies.Nothing, lambda books, _, identity, __: books.get(kind, identity))


def _several(kind: str, body: type[request_bodies.Page], by: str) -> Route:
    """All of a kind, or those with the wanted value in one field."""

    def perform(books: ObjectStore, _: Behaviour, __: str, page: request_bodies.Page) -> Thing:
        wanted = getattr(page, by)
        found = [thing for thing in books.all(kind) if wanted is None or thing[by] == wanted]
        return books.page(found, page, f"/v1/{kind}s")

    return Route(body, perform)


_READS: Mapping[str, Route] = {
    "payment_intents": _several("payment_intent", request_bodies.ListIntents, "customer"),
    "payment_intents/*": _one("payment_intent"),
    "refunds": _several("refund", request_bodies.ListRefunds, "payment_intent"),
    "refunds/*": _one("refund"),
    "events": _several("event", request_bodies.ListEvents, "type"),
    "events/*": _one("event"),
    "charges/*": _one("charge"),
    "disputes": _several("dispute", request_bodies.ListDisputes, "payment_intent"),
    "disputes/*": _one("dispute"),
    "customers/*": _one("customer"),
    "checkout/sessions/*": _one("checkout.session"),
}

_ACTS: Mapping[str, Route] = {
    "payment_intents": Route(
        request_bodies.CreateIntent, lambda books, behaviour, _, body: intents.create(books, behaviour, body)
    ),
    "payment_intents/*": Route(request_bodies.UpdateIntent, lambda books, _, pi, body: intents.update(books, pi, body)),
    "payment_intents/*/confirm": Route(request_bodies.ConfirmIntent, intents.confirm),
    "payment_intents/*/capture": Route(
        request_bodies.CaptureIntent, lambda books, _, pi, body: intents.capture(books, pi, body)
    ),
    "payment_intents/*/cancel": Route(
        request_bodies.CancelIntent, lambda books, _, pi, body: intents.cancel(books, pi, body)
    ),
    "refunds": Route(request_bodies.CreateRefund, lambda books, _, __, body: refunds.create(books, body)),
    "disputes/*": Route(request_bodies.Answer, lambda books, _, dp, body: disputes.answer(books, dp, body)),
    "checkout/sessions": Route(request_bodies.CreateSession, lambda books, _, __, body: checkout.create(books, body)),
    "checkout/sessions/*": Route(
        request_bodies.UpdateSession, lambda books, _, cs, body: checkout.update(books, cs, body)
    ),
    "customers": Route(request_bodies.CreateCustomer, lambda books, _, __, body: customers.create(books, body)),
    "payment_methods/*/attach": Route(
        request_bodies.Attach, lambda books, _, pm, body: customers.attach(books, pm, body)
    ),
}
