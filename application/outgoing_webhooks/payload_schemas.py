"""The payload schemas of outgoing webhooks.

Users depend on these schemas, so never rename, remove or change an existing field. Adding a field is safe. Payloads are
stored unencrypted, so they must not contain personal data or free-text notes.
"""

from msgspec import Struct


class Line(Struct, frozen=True):
    """Units of one order line. `line` counts from 1, and `line_id` is the shop's own ID, if it submitted one."""

    line: int
    line_id: str | None
    sku: str
    quantity: int


class OrderPayload(Struct, frozen=True, kw_only=True):
    """The base of all payloads about an order. `MessageBuilder` sets `original_order_id` for a replacement order."""

    original_order_id: str | None = None


class AcceptedOrder(OrderPayload, frozen=True):
    """`total` is in minor units."""

    order_id: str
    total: int
    currency: str
    lines: list[Line]


class OrderHold(OrderPayload, frozen=True):
    """`reason` is a `HoldReason` value. `holds` lists the reasons of all holds that the order has after this event."""

    order_id: str
    reason: str
    holds: list[str]


class Cancellation(OrderPayload, frozen=True):
    """`reason` is a `CancelReason` value. `partial` is true if the order still has units that are not cancelled."""

    order_id: str
    reason: str
    lines: list[Line]
    partial: bool


class ClosedOrder(OrderPayload, frozen=True):
    """`outcome` is `delivered`, `partially_delivered`, `undelivered` or `cancelled`."""

    order_id: str
    outcome: str


class Parcel(OrderPayload, frozen=True):
    """`parcel` counts from 1. Digital goods have no warehouse. A parcel without tracking has no carrier or number."""

    order_id: str
    parcel: int
    warehouse: str | None
    carrier: str | None
    tracking_number: str | None
    lines: list[Line]


class PaymentChange(OrderPayload, frozen=True):
    """`amount` is in minor units. `reference` is the payment provider's ID, which several events can share."""

    order_id: str
    amount: int
    currency: str
    reference: str | None
    parcel: int | None


class Return(OrderPayload, frozen=True):
    """`number` counts from 1 within the order. `reason` is a `ReturnReason` value."""

    order_id: str
    number: int
    reason: str
    warehouse: str
    lines: list[Line]


class ReturnLabel(OrderPayload, frozen=True):
    """`number` identifies the return. Download the label file through the API."""

    order_id: str
    number: int
    carrier: str | None
    tracking_number: str


class ReturnReceipt(OrderPayload, frozen=True):
    """The units of this receipt only. `complete` is true if no more units of the return are expected."""

    order_id: str
    number: int
    warehouse: str
    restocked: list[Line]
    written_off: list[Line]
    complete: bool


class ReturnSettlement(OrderPayload, frozen=True):
    """`resolution` is `refund`, `replace` or `none`, and applies to `lines`.

    `refund` is the approved amount after `fee`, in minor units; `payment.refunded` reports its payment. For a claim,
    `reason` is `lost`, `damaged` or `returned` with a `parcel`, or `replacement_cancelled`.
    """

    order_id: str
    number: int
    reason: str
    parcel: int | None
    resolution: str
    lines: list[Line]
    refund: int
    fee: int
    currency: str
    replacement_id: str | None


class StockLevel(Struct, frozen=True):
    """`available` is `on_hand` minus `allocated` and `backordered`, but never below 0."""

    warehouse: str
    sku: str
    on_hand: int
    allocated: int
    backordered: int
    available: int
