"""The HTTP endpoints that Orderwright calls on external services, such as the payment gateway and carrier.

The HTTP client and the OpenAPI generator both use these definitions.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Generic, NamedTuple, Protocol, TypeVar
from urllib.parse import quote, urlencode

import orjson
from pydantic import TypeAdapter

from orderwright.infrastructure.gateways import requests, responses
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.gateways.response_classification import parse, parse_status_lookup

B = TypeVar("B")
M = TypeVar("M")


class Transport(Protocol):
    """Carries requests to one service."""

    def post(self, path: str, *, key: str, body: bytes, headers: Mapping[str, str] | None = None) -> HttpResponse: ...

    def get(self, path: str) -> HttpResponse: ...


class ExpectedError(NamedTuple):
    """An error response with a defined meaning, identified by its status and the `error` field of its body."""

    status: int
    error: str
    description: str


UNKNOWN_KEY = ExpectedError(
    404, "unknown_key", "Unknown idempotency key. Only this error code allows Orderwright to resend the request"
)
NO_HEALTH_CHECK = frozenset({*range(201, 401), 403, 404, 405, 501})
"""The statuses of a working service that lacks our `GET /healthz`. An API gateway may answer an unknown path with 403."""
NOT_OFFERED = frozenset({404, 405, 501})
"""Statuses which indicate that the service does not implement an operation."""
NOT_SCANNED = ExpectedError(409, "not_accepted", "The parcel has shipped, but the carrier has not scanned it yet")


@dataclass(frozen=True, slots=True)
class Mutation(Generic[B, M]):
    """A POST operation that changes state and carries an idempotency key."""

    description: str
    path: str
    body: type[B]
    response_type: TypeAdapter[M]

    def call(self, pool: Transport, key: str, body: B) -> M:
        """Send the request and return the parsed response. See `parse` for the errors raised."""
        return parse(self.send(pool, key, body), self.response_type)

    def send(self, pool: Transport, key: str, body: B, *, headers: Mapping[str, str] | None = None) -> HttpResponse:
        """Send the request and return the raw response. Empty headers are omitted.

        A value that a release adds to every request is a header, because a retry after the upgrade must keep its body.
        """
        present = {name: value for name, value in (headers or {}).items() if value}
        return pool.post(self.path, key=key, body=orjson.dumps(body), headers=present)


@dataclass(frozen=True, slots=True)
class Query(Generic[M]):
    """A GET operation whose path ends with one `{parameter}`. `query_parameters` describes the optional ones."""

    description: str
    path: str
    response_type: TypeAdapter[M]
    expected_error: ExpectedError | None = None
    query_parameters: tuple[tuple[str, str], ...] = ()

    def get(self, pool: Transport, name: str, query: Mapping[str, str] | None = None) -> HttpResponse:
        """Send the request and return the raw response."""
        path = self.path[: self.path.index("{")] + quote(name, safe="")
        return pool.get(f"{path}?{urlencode(query)}" if query else path)

    def call(self, pool: Transport, name: str) -> M:
        """Send the request and return the parsed response. See `parse` for the errors raised."""
        return parse(self.get(pool, name), self.response_type)


class StatusLookup(Query[M]):
    """A query for the outcome of an earlier request, by idempotency key."""

    __slots__ = ()

    def find(self, pool: Transport, key: str) -> M | None:
        """Return the outcome, or None if the service does not know the key."""
        return parse_status_lookup(self.get(pool, key), self.response_type)


ASSESS = Mutation("Assess the fraud risk of an order", "/risk/assessments", requests.Assess, responses.ASSESSED)

AUTHORIZE = Mutation("Authorize a payment", "/payments/authorizations", requests.Authorize, responses.AUTHORIZED)
CAPTURE = Mutation("Capture an authorized payment", "/payments/captures", requests.Capture, responses.CAPTURED)
VOID = Mutation("Void the uncaptured amount", "/payments/voids", requests.Void, responses.VOIDED)
REFUND = Mutation("Refund a captured payment", "/payments/refunds", requests.Refund, responses.MONEY_REFUNDED)
PAYMENT = StatusLookup("Look up a payment request", "/payments/operations/{key}", responses.PAYMENT, UNKNOWN_KEY)
PAYMENT_STATE = Query(
    "Get the current state of a payment; called only if `sync_payments` is set",
    "/payments/authorizations/{reference}",
    responses.PAYMENT_STATE,
    query_parameters=(
        (
            "order_id",
            (
                "Sent with a declared checkout token. Return 404 if the payment is unknown or another order's. "
                "Otherwise add the `reference` that an authorization returns, and `awaiting_customer` if it is unpaid"
            ),
        ),
    ),
)
MOVEMENTS = Query(
    "List ledger entries for `orderwright reconcile`; the first cursor is `start`",
    "/payments/movements/{cursor}",
    responses.MOVEMENTS,
    query_parameters=(
        ("since", "An RFC 3339 time, sent with every page. Omit only entries added before it, whatever their `at`"),
    ),
)

BUY_LABEL = Mutation("Buy a shipping label", "/carrier/labels", requests.BuyLabel, responses.BOUGHT)
BUY_RETURN_LABEL = Mutation(
    "Buy a label from `ship_to` back to the warehouse; optional",
    "/carrier/return-labels",
    requests.BuyLabel,
    responses.BOUGHT,
)
REFUND_LABEL = Mutation("Refund an unused label", "/carrier/label-refunds", requests.RefundLabel, responses.REFUNDED)
HAND_OVER = Mutation(
    "Hand a parcel over to the carrier; called only if `warehouse_service` is not set",
    "/carrier/handovers",
    requests.HandOver,
    responses.ACCEPTED,
)
TRACK = Query("Track a parcel", "/carrier/parcels/{tracking}", responses.TRACKED, NOT_SCANNED)
PARCEL = StatusLookup("Look up a carrier request", "/carrier/operations/{key}", responses.PARCEL, UNKNOWN_KEY)

PICK = Mutation("Pick, pack and ship a parcel", "/warehouse/picks", requests.Pick, responses.PICK_REQUESTED)
STAND_DOWN = Mutation(
    "Cancel the unshipped units of a pick", "/warehouse/stand-downs", requests.StandDown, responses.STOOD_DOWN
)
FOLLOW = Query("Get the shipped boxes and the status of a pick", "/warehouse/picks/{reference}", responses.PICK_STATUS)
PICKING = StatusLookup("Look up a warehouse request", "/warehouse/operations/{key}", responses.PICK, UNKNOWN_KEY)

NOTIFY = Mutation("Send an email to a customer", "/mail/messages", requests.Notify, responses.SENT)

Operation = Mutation[Any, Any] | Query[Any]
OPERATIONS: Mapping[str, Sequence[Operation]] = {
    "payment": (AUTHORIZE, CAPTURE, VOID, REFUND, PAYMENT, PAYMENT_STATE, MOVEMENTS),
    "carrier": (BUY_LABEL, BUY_RETURN_LABEL, REFUND_LABEL, HAND_OVER, TRACK, PARCEL),
    "warehouse": (PICK, FOLLOW, STAND_DOWN, PICKING),
    "mail": (NOTIFY,),
    "risk": (ASSESS,),
}
"""The operations of each service, keyed by its name in the settings."""
