"""What can happen to an order, as stored for ever: reshape an event only through an upcaster.

Apart from `domain.order`, which re-exports all of it, because the storage format should change for other reasons than the rules.
"""

from datetime import datetime
from enum import StrEnum
from typing import Literal

from msgspec import Struct

from orderwright.domain.personal import Note, Sealed
from orderwright.domain.values import Money, OrderLine, Units

MoreLetters = Literal["placed", "delayed"]


class HoldReason(StrEnum):
    """Why an order waits for a person (the set that Shopify's fulfillment holds use)."""

    AWAITING_PAYMENT = "AWAITING_PAYMENT"
    HIGH_RISK_OF_FRAUD = "HIGH_RISK_OF_FRAUD"
    INCORRECT_ADDRESS = "INCORRECT_ADDRESS"
    INVENTORY_OUT_OF_STOCK = "INVENTORY_OUT_OF_STOCK"
    UNKNOWN_DELIVERY_DATE = "UNKNOWN_DELIVERY_DATE"
    OTHER = "OTHER"


class CancelReason(StrEnum):
    """Why an order, or what is left of it, is cancelled."""

    CUSTOMER = "customer"
    DECLINED = "declined"
    FRAUD = "fraud"
    INVENTORY = "inventory"
    STAFF = "staff"
    EXPIRED = "expired"
    OTHER = "other"


class ShippingPolicy(StrEnum):
    """What to do with what is not in stock."""

    PARTIAL = "ship-partial"
    COMPLETE = "ship-complete"
    CANCEL_REMAINDER = "cancel-remainder"


class Service(StrEnum):
    """How the customer wants the goods to come."""

    STANDARD = "standard"
    EXPRESS = "express"
    PICK_UP = "pick-up"


Outcome = Literal["delivered", "partially_delivered", "undelivered", "cancelled"]
"""How an order ended: all of it, a part or nothing has arrived; or nothing was sent."""


class Fee(Struct, frozen=True, kw_only=True, gc=False):
    """Something that is paid beside the goods and the shipping, such as a gift wrapping."""

    name: str
    amount: int


class SettledElsewhere(Struct, frozen=True, kw_only=True, gc=False):
    """A part of the total that somebody else collects: a marketplace, an invoice, a gift card, the carrier at the door."""

    by: str
    amount: int


class Assignment(Struct, frozen=True, kw_only=True, gc=False):
    """The units that one warehouse will send as one parcel; without a warehouse, those that are not shipped."""

    fulfillment_id: str
    warehouse: str
    units: tuple[Units, ...]


class Backorder(Struct, frozen=True, kw_only=True, gc=False):
    """Units that wait in the queue of one warehouse's stock; none of them keep the order's place there, while it cannot take any."""

    warehouse: str
    units: Units


# --- events: stored for ever; reshape only through an upcaster ---


class OrderPlaced(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """`customer` is a pseudonym, the owner of what is sealed in `person`. Lines, shipping and fees make the total.

    `tax` and `discount` of the whole order are in these already and stand here to be shown. What is `settled` elsewhere is a part of the total.
    Before `not_before` the order is neither paid nor sent. `letters`: what its customer is told beside what everybody is.
    """

    order_id: str
    customer: str
    person: Sealed
    country: str
    lines: tuple[OrderLine, ...]
    shipping: Money
    total: Money
    payment_token: str
    policy: ShippingPolicy
    content_hash: str
    placed_at: datetime
    tax: int = 0
    discount: int = 0
    fees: tuple[Fee, ...] = ()
    settled: tuple[SettledElsewhere, ...] = ()
    service: Service = Service.STANDARD
    not_before: datetime | None = None
    ordered_at: datetime | None = None
    channel: str = ""
    language: str = ""
    tags: tuple[str, ...] = ()
    letters: tuple[MoreLetters, ...] = ()

    def settled_elsewhere(self) -> int:
        """Minor units that the payment gateway does not collect."""
        return sum([part.amount for part in self.settled]) if self.settled else 0


class RiskAssessed(Struct, frozen=True, kw_only=True, gc=False):
    decision: Literal["approve", "review", "reject"]
    score: int
    reasons: tuple[str, ...]
    at: datetime


class HoldPlaced(Struct, frozen=True, kw_only=True, gc=False):
    """`until`: when the hold ends in a cancellation if nobody releases it; None waits for ever."""

    reason: HoldReason
    note: Note
    by: str
    at: datetime
    until: datetime | None = None


class HoldReleased(Struct, frozen=True, kw_only=True, gc=False):
    reason: HoldReason
    note: Note
    by: str
    at: datetime


class FulfillmentPlanned(Struct, frozen=True, kw_only=True, gc=False):
    """The plan for all units that were not assigned before; `backorders` replaces the former backorders."""

    assignments: tuple[Assignment, ...]
    backorders: tuple[Backorder, ...]
    at: datetime


class CancellationRequested(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """Of these `units`; without any, of everything that the carrier does not have."""

    reason: CancelReason
    note: Note
    by: str
    at: datetime
    units: tuple[Units, ...] = ()


class CancellationRefused(Struct, frozen=True, kw_only=True, gc=False):
    reason: CancelReason
    why: str
    offered: Literal["return"]
    by: str
    at: datetime


class LinesCancelled(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """`reduced` are the assignments that go on with fewer units; `backorders` replaces the former backorders."""

    units: tuple[Units, ...]
    stood_down: tuple[str, ...]
    reason: CancelReason
    at: datetime
    reduced: tuple[Assignment, ...] = ()
    backorders: tuple[Backorder, ...] = ()


class PaymentTokenChanged(Struct, frozen=True, kw_only=True, gc=False):
    """The next authorization is asked of another means of payment."""

    token: str
    by: str
    at: datetime


class ShippingAddressChanged(Struct, frozen=True, kw_only=True, gc=False):
    """`person` is all that the order says of its people from now on; who it is risked with is judged anew, and labels are bought anew."""

    person: Sealed
    country: str
    by: str
    at: datetime
    note: Note = ""


class AssignmentReduced(Struct, frozen=True, kw_only=True, gc=False):
    """These units are not in the fulfillment any more: they are planned anew."""

    fulfillment_id: str
    units: tuple[Units, ...]
    at: datetime


class OrderClosed(Struct, frozen=True, kw_only=True, gc=False):
    outcome: Outcome
    at: datetime


OrderEvent = (
    OrderPlaced
    | RiskAssessed
    | HoldPlaced
    | HoldReleased
    | FulfillmentPlanned
    | CancellationRequested
    | CancellationRefused
    | LinesCancelled
    | PaymentTokenChanged
    | ShippingAddressChanged
    | AssignmentReduced
    | OrderClosed
)
