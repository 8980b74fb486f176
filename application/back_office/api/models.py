"""The response models of the Python client and the HTTP API, such as orders, parcels and stock levels.

Responses contain each ID exactly as the caller submitted it. Amounts are in minor currency units, such as cents.
"""

from dataclasses import dataclass, field
from datetime import date, datetime
from typing import Generic, Literal, TypeAlias, TypeVar

from orderwright.application.back_office.custom_steps.queries import OrderStep
from orderwright.application.back_office.returns.queries import ReturnEntry
from orderwright.application.pipeline.projections.order_stages import FulfillmentStatus, OrderStatus, PaymentStatus
from orderwright.application.pipeline.queries.customer import Customer
from orderwright.application.pipeline.queries.open_enum import OpenEnum
from orderwright.domain.order.events import Outcome
from orderwright.domain.public_model import PublicModel
from orderwright.domain.redaction import redact_repr
from orderwright.domain.values import Units

# Annotate a status with `OpenEnum`, so that a newer server can add values.

T = TypeVar("T")

ParcelStatus: TypeAlias = Literal[
    "planned", "labelled", "picking", "ready_for_pickup", "shipped", "delivered", "lost", "returned", "cancelled"
]


@dataclass(frozen=True, slots=True, kw_only=True)
class OmittedOrder(PublicModel):
    """A damaged order, which a list may lack because it cannot be read."""

    order_id: str
    reason: str


@dataclass(frozen=True, kw_only=True)
class Page(PublicModel, Generic[T]):
    """One page of a list."""

    items: tuple[T, ...]
    next_cursor: str | None
    """Pass it as `cursor`, with the same filters, to get the next page. It is None on the last page."""
    omitted_orders: tuple[OmittedOrder, ...] = ()
    """The damaged orders whose items this page may lack."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ComponentLine(PublicModel):
    """One product of an ordered bundle. `quantity` and `amount` cover all bundles of the order line."""

    number: int
    """Returns, refunds and short picks can name the component by this line number."""
    sku: str
    name: str
    quantity: int
    amount: int
    returnable: int = 0
    """The units that can be returned now, including those in the line's returnable bundles."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OrderLine(PublicModel):
    """An order line, with the number of its units that are shipped, cancelled or backordered."""

    number: int
    """The position in the order, from 1. Commands refer to lines by this number."""
    line_id: str | None
    """The shop's own ID of the line."""
    sku: str
    name: str
    quantity: int
    amount: int
    """The price of all units, as submitted."""
    shipped: int
    cancelled: int
    backordered: int
    components: tuple[ComponentLine, ...] = ()
    """The contents of a bundle, as its recipe was when the order was accepted."""
    expected_on: date | None = None
    """The day on which the line's backordered units are expected in stock, if deliveries cover them all."""
    returnable: int = 0
    """The units that `CreateReturn` accepts now: shipped, in no other return, and within the return window."""
    return_deadline: datetime | None = None
    """When the return window of the first of these units ends. None if there are none, or none is delivered yet."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Parcel(PublicModel):
    """The units of an order that one warehouse ships together."""

    order_id: str
    number: int
    status: OpenEnum[ParcelStatus]
    warehouse: str
    lines: tuple[Units, ...]
    carrier: str | None
    tracking: str | None
    tracking_url: str | None
    shipped_at: datetime | None
    pickup: bool = False
    """True if the customer collects the parcel at `warehouse`. After collection, its status is `delivered`."""
    ordered_lines: tuple[Units, ...] = ()
    """The same goods as `lines`, but with bundles instead of their components."""
    correction: str | None = None
    """What the packer must do because the parcel changed after it was printed or could have been packed."""
    reason_to_pull: str | None = None
    """Why the parcel must not ship although it is printed. `UnpackParcel` clears this and `correction`."""


@redact_repr("note")
@dataclass(frozen=True, slots=True, kw_only=True)
class Hold(PublicModel):
    """An active hold of an order."""

    name: str
    """The name with which to release the hold. For an unnamed hold, it is uppercase, such as `OTHER` or `OTHER-2`."""
    reason: str
    """A `HoldReason` value."""
    rule_reason: str | None
    """The text that the hold rule returned, if it placed the hold."""
    placed_at: datetime
    until: datetime | None
    note: str | None = None
    """The note of the hold. It is present only if personal data was requested."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OrderEdit(PublicModel):
    """An edit of an order, and its outcome."""

    number: int
    status: OpenEnum[Literal["pending", "applied", "refused"]]
    reason: str | None
    """Why the edit was refused: `too_late`, `payment_failed`, `payment_changed`, `out_of_stock`, or `lost` (restore)."""
    removed: tuple[Units, ...]
    added: tuple[Units, ...]
    requested_at: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class OrderBalance(PublicModel):
    """An order's money by all means of payment, in minor units of its currency."""

    paid: int
    """The money received, before refunds: the order's `captured`, plus `paid_elsewhere`."""
    paid_elsewhere: int
    """The part of `paid` that did not pass through the payment gateway, such as a gift card or a shop's own payment."""
    returned: int
    """What has gone back: refunds that the provider has accepted, repayments outside the gateway, and lost disputes."""
    owed: int
    """What the shop must still pay back."""
    due: int
    """What the customer must still pay, including `awaited` and an amount that is only authorized."""
    awaited: int = 0
    """The part of `due` that the customer pays outside the gateway, such as an open invoice or cash on delivery."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AttentionItem(PublicModel):
    """A problem of an order that needs attention."""

    item: str
    """The key that identifies the problem within the order."""
    kind: str
    """A kind of the needs-attention list, such as `money_owed` or `hold`. Later releases may add kinds."""
    amount: int | None
    """The money concerned, in minor units of `currency`. For `money_owed`, it is all that is still open."""
    currency: str | None
    problem: str
    """What has happened, in words for people."""
    action: str
    """What to do, in words for people."""
    operations: tuple[str, ...]
    """The advised operations that take the key: `settle_money_owed`, `decide_refund` or `dismiss_item`."""
    needs_review: bool
    """False only for money that is owed outside the gateway, and that the storefront is to repay now."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Decline(PublicModel):
    """One declined attempt to collect an order's payment."""

    code: str
    at: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class Order(PublicModel):
    """The state of an order. Amounts are in minor units of `currency`."""

    order_id: str
    status: OpenEnum[OrderStatus]
    """The stage of the units that are furthest behind."""
    payment_status: OpenEnum[PaymentStatus]
    fulfillment_status: OpenEnum[FulfillmentStatus]
    outcome: OpenEnum[Outcome] | None
    """None while the order is open."""
    holds: tuple[str, ...]
    """The distinct reasons of `hold_details`."""
    cancel_reason: str | None
    currency: str
    total: int
    """The price as placed or last edited. Unlike the dashboard's total, it does not fall when units are cancelled."""
    shipping: int
    captured: int
    """What the payment provider has collected, before refunds. Includes a payment that the checkout captured."""
    refunded: int
    """The completed refunds of `captured`. `balance` also has the money outside the payment gateway."""
    balance: OrderBalance
    lines: tuple[OrderLine, ...]
    parcels: tuple[Parcel, ...]
    returns: tuple[ReturnEntry, ...]
    replacement_for: str | None
    """The order that this one replaces, if Orderwright created it for an exchange or a reshipment."""
    placed_at: datetime
    updated_at: datetime
    position: int
    """The position of the order's latest event. Of two copies of an order, the one with the higher value is newer."""
    original_order_id: str | None = None
    """For a replacement, the order that the shop submitted, even if this order replaces another replacement."""
    customer: Customer | None = None
    """None unless the caller asked for personal data and it has not been erased."""
    hold_details: tuple[Hold, ...] = ()
    """The active holds, oldest first."""
    tags: tuple[str, ...] = ()
    steps: tuple[OrderStep, ...] = ()
    """The custom steps. One before `dispatch` appears once for each parcel, when that parcel exists."""
    edits: tuple[OrderEdit, ...] = ()
    """An applied edit counts its removed units as `cancelled`, appends its lines, and changes `total`."""
    revision: int = 0
    """Grows when the goods or the address change or a parcel ships. Pass it to `EditOrder` to detect a conflict."""
    expected_on: date | None = None
    """The day on which all backordered units are expected in stock. It can change while `position` stays the same."""
    return_deadline: datetime | None = None
    """The earliest `return_deadline` of the lines. Like `returnable`, it changes with time and not with `position`."""
    status_url: str | None = field(default=None, repr=False)
    """The signed link to the customer's page. None unless `customer` is set and the page is configured."""
    ordered_at: datetime | None = None
    """When the customer ordered, if the shop submitted that. `placed_at` is when Orderwright accepted the order."""
    channel: str | None = None
    """The sales channel, as submitted."""
    not_before: datetime | None = None
    """The release time of a preorder, as submitted."""
    decline_code: str | None = None
    """Why the payment was declined, such as `insufficient_funds`, if the order is held or was cancelled for that."""
    capture: OpenEnum[Literal["on-shipment", "immediate"]] = "on-shipment"
    """When the order is charged, as submitted in `payment.capture`."""
    retry_days: tuple[int, ...] = ()
    """The schedule for a soft decline, as submitted in `payment.retry_days`."""
    declines: tuple[Decline, ...] = ()
    """The declined attempts of the order's payment, oldest first."""
    next_retry_at: datetime | None = None
    """When a worker tries the declined payment again, unless the order has another hold."""
    reservation: str | None = None
    """The reference of the stock reservation that the submission named."""
    is_reserved: bool | None = None
    """Whether that reservation covered all goods of the order when it was accepted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StockLevel(PublicModel):
    """The stock of one SKU at one warehouse."""

    warehouse: str
    sku: str
    on_hand: int
    allocated: int
    backordered: int
    available: int
    """`on_hand` minus `allocated`, `reserved` and `backordered`, but never below 0."""
    updated_at: datetime
    incoming: int = 0
    """The outstanding units of incoming deliveries. They are not on hand or available."""
    in_transit: int = 0
    """The part of `incoming` that another warehouse has sent."""
    reserved: int = 0
    """The units of reservations, including those whose orders are not allocated yet."""


@dataclass(frozen=True, slots=True, kw_only=True)
class IncomingStock(PublicModel):
    """One SKU of an incoming delivery."""

    warehouse: str
    sku: str
    delivery: str
    quantity: int
    outstanding: int
    """The units of `quantity` that have not been received."""
    expected_on: date | None
    """Only a transfer can lack a date."""
    origin: str | None
    """The warehouse that sent a transfer. None for a supplier's delivery."""
    announced_at: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class Stock(PublicModel):
    """The stock of one SKU."""

    sku: str
    available: int
    """The unallocated units of all configured warehouses minus all their backorders, but never below 0."""
    warehouses: tuple[StockLevel, ...]
    untracked_warehouses: tuple[str, ...] = ()
    """The warehouses that supply the SKU from stock that is not tracked. `available` does not include them."""
    next_available_on: date | None = None
    """If `available` is 0, the first day on which an incoming delivery leaves a unit for a new order. None
    if that order would expire first, after `backorder_wait_s`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadLetter(PublicModel):
    """A job or message that failed permanently. A job has an `order_id` and a `step`; a message has a `queue`."""

    id: int
    state: OpenEnum[Literal["open", "retried", "discarded", "edited", "concluded", "obsolete"]]
    """`concluded` means that an operator resolved it."""
    order_id: str | None
    step: str | None
    queue: str | None
    attempts: int
    error: str
    failed_at: datetime
    body: str | None = field(default=None, repr=False)
    """The message. None unless the caller asked for personal data."""
    group: str = ""
    """The ID of its `DeadLetterGroup`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadLetterGroup(PublicModel):
    """Dead letters of one step or queue whose errors differ only in numbers, IDs and quoted text."""

    id: str
    count: int
    error: str
    """The error of the newest dead letter."""


@dataclass(frozen=True, slots=True)
class Document(PublicModel):
    """A file, such as a PDF. The HTTP API sends `content` as the response body."""

    content: bytes = field(repr=False)
    media_type: str
