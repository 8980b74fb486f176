"""The `data` objects of outgoing webhooks.

These are public formats. A field may be added, but not renamed, removed or changed. Payloads are stored unencrypted, so
they must not contain personal data or notes.
"""

from msgspec import Struct


class Line(Struct, frozen=True):
    """Units of one order line. `line` counts from 1, and `line_id` is the shop's own ID, if it submitted one."""

    line: int
    line_id: str | None
    sku: str
    quantity: int


class AcceptedOrder(Struct, frozen=True):
    """`total` is in minor units."""

    order_id: str
    total: int
    currency: str
    lines: list[Line]


class OrderHold(Struct, frozen=True):
    """`reason` is a `HoldReason` value. `holds` lists the reasons of all holds that the order has after this event."""

    order_id: str
    reason: str
    holds: list[str]


class Cancellation(Struct, frozen=True):
    """`reason` is a `CancelReason` value. `partial` is true if the order still has units that are not cancelled."""

    order_id: str
    reason: str
    lines: list[Line]
    partial: bool


class ClosedOrder(Struct, frozen=True):
    """`outcome` is `delivered`, `partially_delivered`, `undelivered` or `cancelled`."""

    order_id: str
    outcome: str


class Parcel(Struct, frozen=True):
    """`parcel` counts from 1. Digital goods have no warehouse. A parcel without tracking has no carrier or number."""

    order_id: str
    parcel: int
    warehouse: str | None
    carrier: str | None
    tracking_number: str | None
    lines: list[Line]


class PaymentChange(Struct, frozen=True):
    """`amount` is in minor units. `reference` is the payment provider's ID, which several events can share."""

    order_id: str
    amount: int
    currency: str
    reference: str | None
    parcel: int | None


class StockLevel(Struct, frozen=True):
    """`available` is `on_hand` less `allocated` and `backordered`, and can be negative."""

    warehouse: str
    sku: str
    on_hand: int
    allocated: int
    backordered: int
    available: int
