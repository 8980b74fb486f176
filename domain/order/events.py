"""What can happen to an order, as stored for ever: reshape an event only through an upcaster.

Apart from `domain.order`, which re-exports all of it, because the storage format should change for other reasons than the rules.
"""

from datetime import datetime
from enum import StrEnum
from typing import Literal

from msgspec import Struct

from orderwright.domain.amounts import money
from orderwright.domain.event import TimelineEvent
from orderwright.domain.formatting import format_count, format_origin, format_time, format_units
from orderwright.domain.keys import decode_id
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


class OrderPlaced(TimelineEvent, frozen=True, kw_only=True, omit_defaults=True):
    """`customer` is a pseudonym, the owner of what is sealed in `person`. Lines, shipping and fees make the total.

    `tax` and `discount` of the whole order are in these already and stand here to be shown. What is `settled` elsewhere is a part of the total.
    Before `not_before` the order is neither paid nor sent. `letters`: what its customer is told beside what everybody is.
    """

    SCHEMA = 3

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

    def summary(self) -> str:
        units = sum(line.quantity for line in self.lines)
        size = f"{format_count(len(self.lines), 'line')}, {format_count(units, 'unit')}"
        return f"{size}, {money(self.total)} to {self.country}, {self.policy}"


class RiskAssessed(TimelineEvent, frozen=True, kw_only=True):
    decision: Literal["approve", "review", "reject"]
    score: int
    reasons: tuple[str, ...]
    at: datetime

    def summary(self) -> str:
        verdict = f"{self.decision}, score {self.score}"
        return f"{verdict} ({', '.join(self.reasons)})" if self.reasons else verdict


class HoldPlaced(TimelineEvent, frozen=True, kw_only=True):
    """`until`: when the hold ends in a cancellation if nobody releases it; None waits for ever."""

    SCHEMA = 2

    reason: HoldReason
    note: Note
    by: str
    at: datetime
    until: datetime | None = None

    def summary(self) -> str:
        return f"{self.reason} until {format_time(self.until)}" if self.until else str(self.reason)


class HoldReleased(TimelineEvent, frozen=True, kw_only=True):
    SCHEMA = 2

    reason: HoldReason
    note: Note
    by: str
    at: datetime

    def summary(self) -> str:
        return f"{self.reason} released"


class FulfillmentPlanned(TimelineEvent, frozen=True, kw_only=True):
    """The plan for all units that were not assigned before; `backorders` replaces the former backorders."""

    assignments: tuple[Assignment, ...]
    backorders: tuple[Backorder, ...]
    at: datetime

    def summary(self) -> str:
        sent = [
            f"{format_units(assignment.units)} {format_origin(assignment.warehouse)}" for assignment in self.assignments
        ]
        late = [f"{format_units([b.units])} backordered at {b.warehouse}" for b in self.backorders if b.units.quantity]
        return "; ".join(sent + late) or ("lets others pass in the queue" if self.backorders else "nothing to send")


class CancellationRequested(TimelineEvent, frozen=True, kw_only=True, omit_defaults=True):
    """Of these `units`; without any, of everything that the carrier does not have."""

    SCHEMA = 2

    reason: CancelReason
    note: Note
    by: str
    at: datetime
    units: tuple[Units, ...] = ()

    def summary(self) -> str:
        what = f"cancellation of {format_units(self.units)}" if self.units else "cancellation"
        return f"{what} asked for, reason {self.reason}"


class CancellationRefused(TimelineEvent, frozen=True, kw_only=True):
    reason: CancelReason
    why: str
    offered: Literal["return"]
    by: str
    at: datetime

    def summary(self) -> str:
        return f"cancellation refused, a {self.offered} is offered instead"


class LinesCancelled(TimelineEvent, frozen=True, kw_only=True, omit_defaults=True):
    """`reduced` are the assignments that go on with fewer units; `backorders` replaces the former backorders."""

    SCHEMA = 2

    units: tuple[Units, ...]
    stood_down: tuple[str, ...]
    reason: CancelReason
    at: datetime
    reduced: tuple[Assignment, ...] = ()
    backorders: tuple[Backorder, ...] = ()

    def summary(self) -> str:
        return f"{format_units(self.units)} cancelled, reason {self.reason}"


class PaymentTokenChanged(TimelineEvent, frozen=True, kw_only=True):
    """The next authorization is asked of another means of payment."""

    token: str
    by: str
    at: datetime

    def summary(self) -> str:
        return "another means of payment"


class ShippingAddressChanged(TimelineEvent, frozen=True, kw_only=True):
    """`person` is all that the order says of its people from now on; who it is risked with is judged anew, and labels are bought anew."""

    SCHEMA = 2

    person: Sealed
    country: str
    by: str
    at: datetime
    note: Note = ""

    def summary(self) -> str:
        return f"another address, in {self.country}"


class AssignmentReduced(TimelineEvent, frozen=True, kw_only=True):
    """These units are not in the fulfillment any more: they are planned anew."""

    fulfillment_id: str
    units: tuple[Units, ...]
    at: datetime

    def summary(self) -> str:
        return f"{format_units(self.units)} taken out of {decode_id(self.fulfillment_id)}, to be planned anew"


class OrderClosed(TimelineEvent, frozen=True, kw_only=True):
    outcome: Outcome
    at: datetime

    def summary(self) -> str:
        return f"closed: {self.outcome.replace('_', ' ')}"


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
