"""Our HTTP protocol, operation by operation. The client asks by this table, and the OpenAPI document is made of it."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Generic, NamedTuple, TypeVar
from urllib.parse import quote

import orjson
from pydantic import TypeAdapter

from orderwright.infrastructure.gateways import requests, responses
from orderwright.infrastructure.gateways.classify import parse, parse_inquiry
from orderwright.infrastructure.gateways.connection import HttpAnswer
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool

B = TypeVar("B")
M = TypeVar("M")


class Word(NamedTuple):
    """An error that means something: `error` in the body, under this status."""

    status: int
    error: str
    about: str


UNKNOWN_KEY = Word(
    404, "unknown_key", "You have never seen this key. Only this word allows us to ask for the thing again"
)
NOT_OFFERED = frozenset({404, 405, 501})
"""Statuses of services that have no such operation."""
NOT_SCANNED = Word(409, "not_accepted", "The parcel has left, and nobody at the carrier has scanned it yet")


@dataclass(frozen=True, slots=True)
class Mutation(Generic[B, M]):
    """Changes something outside, under an idempotency key."""

    about: str
    path: str
    body: type[B]
    answers: TypeAdapter[M]

    def ask(self, channel: ConnectionPool, key: str, body: B) -> M:
        """Raises what `classify` makes of an answer that is none."""
        return parse(self.send(channel, key, body), self.answers)

    def send(self, channel: ConnectionPool, key: str, body: B) -> HttpAnswer:
        """The answer as it came."""
        return channel.post(self.path, key=key, body=orjson.dumps(body))


@dataclass(frozen=True, slots=True)
class Query(Generic[M]):
    """Reads how things are; the path ends with a name in braces."""

    about: str
    path: str
    answers: TypeAdapter[M]
    word: Word | None = None

    def get(self, channel: ConnectionPool, name: str) -> HttpAnswer:
        """As it came."""
        return channel.get(self.path[: self.path.index("{")] + quote(name, safe=""))

    def ask(self, channel: ConnectionPool, name: str) -> M:
        """Raises what `classify` makes of an answer that is none."""
        return parse(self.get(channel, name), self.answers)


class Inquiry(Query[M]):
    """Asks what became of a key."""

    __slots__ = ()

    def find(self, channel: ConnectionPool, key: str) -> M | None:
        """None: the service has never seen it."""
        return parse_inquiry(self.get(channel, key), self.answers)


ASSESS = Mutation("Judge an order", "/risk/assessments", requests.Assess, responses.ASSESSED)

AUTHORIZE = Mutation("Hold money", "/payments/authorizations", requests.Authorize, responses.AUTHORIZED)
CAPTURE = Mutation("Take held money", "/payments/captures", requests.Capture, responses.CAPTURED)
VOID = Mutation("Set free what is still held", "/payments/voids", requests.Void, responses.VOIDED)
REFUND = Mutation("Give back taken money", "/payments/refunds", requests.Refund, responses.MONEY_REFUNDED)
PAYMENT = Inquiry("What became of a payment request", "/payments/operations/{key}", responses.PAYMENT, UNKNOWN_KEY)
MOVEMENTS = Query(
    "The books, page by page, for `orderwright reconcile`; the first cursor is `start`",
    "/payments/movements/{cursor}",
    responses.MOVEMENTS,
)

BUY_LABEL = Mutation("Sell a label", "/carrier/labels", requests.BuyLabel, responses.BOUGHT)
REFUND_LABEL = Mutation("Take a label back", "/carrier/label-refunds", requests.RefundLabel, responses.REFUNDED)
HAND_OVER = Mutation(
    "Accept a parcel; asked only without a `warehouse_service`",
    "/carrier/handovers",
    requests.HandOver,
    responses.ACCEPTED,
)
TRACK = Query("Where a parcel is", "/carrier/parcels/{tracking}", responses.TRACKED, NOT_SCANNED)
PARCEL = Inquiry("What became of a carrier request", "/carrier/operations/{key}", responses.PARCEL, UNKNOWN_KEY)

PICK = Mutation("Send a parcel", "/warehouse/picks", requests.Pick, responses.PICK_ASKED)
STAND_DOWN = Mutation(
    "Do not send a parcel, if it has not left", "/warehouse/stand-downs", requests.StandDown, responses.STOOD_DOWN
)
FOLLOW = Query("Whether a parcel has left", "/warehouse/picks/{reference}", responses.PICK_FOLLOWED)
PICKING = Inquiry("What became of a warehouse request", "/warehouse/operations/{key}", responses.PICK, UNKNOWN_KEY)

NOTIFY = Mutation("Write to a customer", "/mail/messages", requests.Notify, responses.SENT)

Operation = Mutation[Any, Any] | Query[Any]
OPERATIONS: Mapping[str, Sequence[Operation]] = {
    "payment": (AUTHORIZE, CAPTURE, VOID, REFUND, PAYMENT, MOVEMENTS),
    "carrier": (BUY_LABEL, REFUND_LABEL, HAND_OVER, TRACK, PARCEL),
    "warehouse": (PICK, FOLLOW, STAND_DOWN, PICKING),
    "mail": (NOTIFY,),
    "risk": (ASSESS,),
}
"""By the names that services have in the settings."""
