"""The interface to the API of an online shop, in terms that all platforms share."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Literal, NamedTuple, Protocol

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.connectors.imports.order_conversion import ExportedOrder
from orderwright.domain.process.core.shop_connection import ShopLine, ShopStatus

WRITE_TIME = timedelta(minutes=5)
"""How long the shop may still execute a request whose reply never came."""


class ChangePage(NamedTuple):
    """The modification times of orders by their ID, and the shop's clock just before it listed them."""

    orders: Mapping[str, datetime]
    now: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class Shipment:
    """A shipment that is recorded in the shop, by Orderwright or by anyone else.

    `units` holds quantities by line ID, and is empty if they are unknown. `parcel` is the number that Orderwright
    reported, if the platform stores it.
    """

    id: str
    tracking: str = ""
    carrier: str = ""
    units: Mapping[str, int] = field(default_factory=dict)
    parcel: int = 0


class CounterMovement(NamedTuple):
    """Units that the shop sold at its counter, as a negative `quantity`, or put back into its stock.

    `id` is unique in the shop and never changes. `needs_count` marks a restock whose goods may not be back, such as the
    return of a parcel. The connector ignores such a restock if the order was imported. If it `can_be_undone` in the
    shop, only a stock count confirms it. Units with `reserved_at` are deducted only from an opening stock that was
    taken after that time. A count between that time and `at` may include them, so staff must count again.
    """

    id: str
    sku: str
    quantity: int
    at: datetime
    needs_count: bool = False
    can_be_undone: bool = False
    reserved_at: datetime | None = None


class RefundLine(NamedTuple):
    """Units that a refund names, and its amount for them with tax."""

    quantity: int
    amount: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Refund:
    """A refund in the shop. `lines` is by line ID. `amount` can differ from the total of `lines` and `shipping`."""

    amount: int
    lines: Mapping[str, RefundLine]
    shipping: int
    at: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class RefundRequest:
    """The order's request `number` to refund `amount`. Any part beyond `lines` and `shipping` is for the order's fees."""

    number: int
    amount: int
    lines: Mapping[str, RefundLine]
    shipping: int


@dataclass(frozen=True, slots=True, kw_only=True)
class OrderSnapshot:
    """An order as the shop has it now. Amounts are in minor units of `currency`, in which the customer paid.

    - `exported`: the order for conversion. Its `skip_reasons` are not used.
    - `number`: the number by which the shop and the customer know the order, if that is not `exported.number()`.
    - `paid_at`: when the first payment was made or authorized, if the shop shows one.
    - `completed_at`: when the shop completed the order, if the platform records that.
    - `is_completed_at_checkout`: that was so soon after the checkout or its online payment that a plugin may have done it.
      It matters only for a pickup.
    - `is_sold_in_person`: the order has no shipping method, and either staff entered it or it has no address. Its
      `counter_movements` apply only if it is not imported.
    - `as_counter_sale`: the movements that an earlier read may have booked, before staff added an address or a shipment.
    - `reason`: completes "the order is ..." for the statuses `unpaid`, `blocked` and `ignored`, such as "on hold in the
      shop". It contains no personal data.
    - `needs_attention`: the status is `blocked` or `unpaid`, and only a person can change that.
    - `payment_warnings`: why the shop may lose the payment, such as "the shop rates the risk of fraud as high", by a
      stored key. Each key holds the unshipped goods once, until an operator decides. They contain no personal data.
    - `changes_silently`: the order can change without a new modification time, so every poll reads it until it ships.
    - `lines_elsewhere`: the IDs of the physical lines that others ship or hand over. `lines` and `shipments` omit them,
      and `exported` has them as digital lines.
    - `collected`: the shop has received or authorized the payment, unlike with cash on delivery or after a void.
    - `is_paid_on_delivery`: the carrier collects the payment, so `collected` only assumes it.
    - `pays_later`: the setting `pay_later_methods` names the order's payment method.
    - `may_be_completed_by_us`: the order has been completed, and has a shipment, after which the connector does that.
    - `has_transaction`: a platform that does not record `received` has a payment provider's ID for the payment.
      With `has_gateway_refund`, that provider has also made a refund, which proves that the payment succeeded.
    - `awaits_payment`: the order has a status in which a gateway leaves a failed or unfinished transaction.
    - `is_paid_manually`: no gateway has made any of the payments that the shop shows.
    - `is_partly_paid`: the shop has `received` some money, and still expects more.
    - `payment_method`: the shop's name for the means of payment, or empty. It contains no personal data.
    - `received`: the total of all payments before refunds, or None if the platform does not record it.
    - `uncaptured`: the amount that was authorized and is not captured, also if the authorization has expired.
    - `refunded`: the total of all successful refunds. `itemized` is the part of it that pays for named units or for
      shipping. `pending_refunds` is the total of those that have neither succeeded nor failed.
    - `refunded_tax`: the tax that the shop states for `refunded`, or None if that is unknown.
    - `refunds`: the refunds, oldest first. `returned` has the shipped units that they name by line ID, unless
      `ShopLine.refunded` includes them.
    - `refundable`: the most that `ShopApi.refund` can pay. It is 0 unless the settings and the payment method allow that.
    - `last_request`: the number of the last refund request that the shop has stored. `paid_requests` are those that it
      has paid. The other fields omit the refund of a request until it is paid.
    - `restocked`: the refunded units by line ID that staff have put back into the shop's stock. Unshipped units count
      only if `ShopLine.refunded` includes them.
    - `reserved`: the units by SKU that the shop has taken from its available stock for this order and not put back. If
      `ShopApi.stock_includes_orders` is true, shipped units do not count.
    - `url`: the order's page in the shop's administration.
    - `deducted`: the units by SKU by which this order has lowered `Product.quantity` so far, less its restocks.
    - `detached`: the part of `reserved` whose product was deleted or replaced, so that no figure includes it. It has the
      SKU of each such line, or "" if that is unknown. `deducted` omits these lines.
    - `raw`: whatever the adapter needs in order to write to this order.
    """

    id: str
    created_at: datetime
    updated_at: datetime
    status: ShopStatus
    number: str = ""
    paid_at: datetime | None = None
    completed_at: datetime | None = None
    is_completed_at_checkout: bool = False
    is_sold_in_person: bool = False
    reason: str = ""
    needs_attention: bool = False
    payment_warnings: Mapping[str, str] = field(default_factory=dict)
    changes_silently: bool = False
    exported: ExportedOrder
    lines: Sequence[ShopLine]
    lines_elsewhere: Collection[str] = ()
    shipments: Sequence[Shipment] = ()
    counter_movements: Sequence[CounterMovement] = ()
    as_counter_sale: Sequence[CounterMovement] = ()
    currency: str
    collected: bool = True
    is_paid_on_delivery: bool = False
    pays_later: bool = False
    may_be_completed_by_us: bool = False
    has_transaction: bool = False
    has_gateway_refund: bool = False
    awaits_payment: bool = False
    is_paid_manually: bool = False
    is_partly_paid: bool = False
    payment_method: str = ""
    received: int | None = None
    uncaptured: int = 0
    refunded: int = 0
    itemized: int = 0
    refunded_tax: int | None = None
    pending_refunds: int = 0
    refunds: Sequence[Refund] = ()
    refundable: int = 0
    last_request: int = 0
    paid_requests: Collection[int] = ()
    returned: Mapping[str, int] = field(default_factory=dict)
    restocked: Mapping[str, int] = field(default_factory=dict)
    reserved: Mapping[str, int] = field(default_factory=dict)
    url: str = ""
    deducted: Mapping[str, int] = field(default_factory=dict)
    detached: Mapping[str, int] = field(default_factory=dict)
    raw: object = field(default=None, repr=False)

    def assumes_payment(self, *, was_assumed: bool = False) -> bool:
        """Return whether only a status change makes this order `collected`, given that it was unpaid before."""
        if not self.collected or self.received is not None:
            return False
        if self.pays_later or self.is_paid_on_delivery:
            return True
        has_succeeded = self.has_transaction and not self.awaits_payment  # a failed attempt can have an ID too
        return (was_assumed or self.may_be_completed_by_us) and not has_succeeded

    def committed(self) -> dict[str, int]:
        """Return the reserved units by SKU that the shop holds against a listed product."""
        return dict(Counter(self.reserved) - Counter(self.detached))


@dataclass(frozen=True, slots=True, kw_only=True)
class ParcelReport:
    """A shipped parcel. `units` holds quantities by the shop's line ID, and is never empty. `tracking` can be.

    `goods` holds the quantity and name of what has really shipped, which differs from the shop's lines after a swap in
    Orderwright. `is_last` means that no other parcel will be reported. If `shipment` is set, the shop already has the
    parcel under that ID, and only needs this tracking number. With `shop_sends_emails`, the shop tells the customer.
    """

    number: int
    units: Mapping[str, int]
    tracking: str
    carrier: str
    tracking_url: str
    is_pickup: bool = False
    goods: Sequence[tuple[int, str]] = ()
    is_last: bool = True
    shipment: str = ""
    shop_sends_emails: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class Product:
    """A physical product or variant on sale. `id` never changes, and `sku` is empty if it has none of its own.

    `ProductSkus` replaces `sku` with Orderwright's SKU, and keeps the shop's in `shop_sku`.
    `quantity` is None if the shop does not count its stock separately. `is_elsewhere` means that only other locations
    stock it. `weight_g` is 0 if it has no weight, and can be None unless the caller asked for weights.
    Without `is_sold`, new orders take the stock of its parent or its variations instead. `is_successor` means that
    another product of the shop has had its `sku`. `options` describes a variation, such as `Size: M`.
    `raw` is for the adapter.
    """

    id: str
    sku: str
    shop_sku: str = ""
    name: str
    quantity: int | None
    parent_id: str = ""
    options: str = ""
    is_sold: bool = True
    is_successor: bool = False
    is_elsewhere: bool = False
    weight_g: int | None = None
    raw: object = field(default=None, repr=False)

    def has_other_sku(self) -> bool:
        """Return whether the shop shows another SKU than Orderwright."""
        return self.shop_sku not in {"", self.sku}


class OrderedProduct(NamedTuple):
    """A physical line, with the `Product.id` and the shop's SKU of the product that holds its stock now.

    For a line without a product, `product_id` is `NO_PRODUCT` followed by the line's SKU. Of a variation and its parent,
    `other_id` is the one that does not hold the stock. If that is the variation, `other_sku` is its own SKU.
    """

    order_id: str
    line_id: str
    product_id: str
    sku: str
    other_id: str = ""
    other_sku: str = ""


class LineSku(NamedTuple):
    """A line's SKU in Orderwright, and its product. `is_detached` means that the SKU's figure is not that product's."""

    sku: str
    product_id: str
    is_detached: bool


SkuLookup = Callable[[Sequence[OrderedProduct]], Sequence[LineSku]]
NO_PRODUCT = "sku:"

StockResult = Literal["written", "changed"] | Exception  # `changed`: not written, because the quantity has changed


class ShopApi(Protocol):
    """One shop's API. An adapter waits as long as the platform's rate limit requires, and is not thread-safe.

    Every method may raise `RateLimited`, `Unavailable` (nothing was sent), `OutcomeUnknown` (the shop may have executed
    the request), `Transient` (such as rejected credentials) or `Poison` (the shop refused this request). A write raises
    `Incident` if it took effect, but an operator must check the result. No message contains a secret or personal data.
    """

    @property
    def stock_includes_orders(self) -> bool:
        """Whether `Product.quantity` includes the units of unshipped orders, which the shop then subtracts itself."""

    @property
    def listing_lag(self) -> timedelta:
        """How much later than the stock figures `changes` may show the order that changed them."""

    def changes(self, since: datetime) -> Iterator[ChangePage]:
        """Yield at least one page, and every order that was modified at `since` or later.

        An order can appear twice. One that changes during the listing must not hide another.
        """

    def open_orders(self) -> Iterator[ChangePage]:
        """Yield at least one page, and the orders of any age for which the shop reserves units."""

    def read(self, ids: Sequence[str], skus: SkuLookup | None = None) -> Mapping[str, OrderSnapshot]:
        """Return up to 100 orders by ID. Omit an order only if the shop says that it does not exist.

        If a webhook has named only a part of an order, the order of that part has another `id` than its key.
        With `skus`, the orders name each physical product that still exists by Orderwright's SKU.
        """

    def report(self, order: OrderSnapshot, parcel: ParcelReport, *, notify: bool) -> None:
        """Record a parcel in an order that was just read, so that `read` returns it as a shipment. Never repeat it."""

    def refund(self, order: OrderSnapshot, request: RefundRequest) -> None:
        """Store the request's number in an order that was just read, and then pay the refund.

        Pay nothing if the order has changed. Never repeat it. Only `read` tells whether it was paid, also after an error.
        """

    def complete(self, order: OrderSnapshot) -> None:
        """Mark an order as completed, unless it has changed since it was read."""

    def products(self, *, with_weights: bool = False) -> Iterator[Product]:
        """Yield the catalog. `with_weights` can take more requests."""

    def set_stock(self, quantities: Sequence[tuple[Product, int]]) -> Sequence[StockResult]:
        """Write up to 100 quantities. Leave a product alone if its quantity has changed since it was read."""

    def payment_methods(self) -> Mapping[str, str]:
        """Return the titles of the shop's payment methods, by the name that `pay_later_methods` takes."""
        ...

    def shipping_methods(self) -> Iterable[str]:
        """Return the names of the shipping methods that the shop offers or has recently used, except its own pickup."""

    def check(self) -> Iterable[Finding]:
        """Verify the credentials, permissions and shop settings, without changing anything. Raise nothing."""
