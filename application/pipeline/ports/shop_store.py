"""The interface of the store for the progress of connected shops. It holds no personal data."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import NamedTuple, Protocol

from msgspec import Struct

from orderwright.application.pipeline.ports.event_feed import Guard


class ShopCursor(NamedTuple):
    """Orders from `start` on are imported. `position` and `swept_at` are the shop's times of the last listings."""

    start: datetime
    connected_at: datetime
    position: datetime
    swept_at: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class ShopOrderRow:
    """What the connector knows about one of a shop's orders. `order_id` is encoded, and empty unless it was imported.

    - `due_at`: when to read the order again, if ever.
    - `failures`: the number of consecutive attempts that failed.
    - `writing`: the parcel whose report may still be in progress at the shop, until `writing_until`.
    - `uncounted`: the units by SKU that the shop has reserved and no order in Orderwright includes.
    - `included`: the reserved units by SKU, if the shop's stock figures include them.
    - `problem`: why the order needs attention, or empty.
    - `decision`: for an order from before the start date, `pending` once it was listed, then `import` or `ignore`.
    - `number`: the number by which the shop knows an imported order, if that is not its ID.
    - `listed_restock`: the time of the latest return that the shop has restocked, if `problem` asks to confirm it.
    - `confirmed_restock`: an operator has confirmed the returns up to this time. `save` never changes it.
    """

    shop_order_id: str
    order_id: str = ""
    due_at: datetime | None = None
    failures: int = 0
    writing: int = 0
    writing_until: datetime | None = None
    uncounted: Mapping[str, int] = field(default_factory=dict)
    included: Mapping[str, int] = field(default_factory=dict)
    problem: str = ""
    decision: str = ""
    number: str = ""
    listed_restock: datetime | None = None
    confirmed_restock: datetime | None = None


class ShopStockRow(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What the connector knows about a product's stock figure in the shop. The SKUs are encoded.

    - `is_counted`: the shop has a figure. `is_new`: the figure appeared after the connector began to follow the stock.
    - `product_id`: the product that has the figure, if several have had this SKU.
    - `expected`: the figure that orders and our writes explain. It is known from the shop's time `since` on.
    - `moves`: what each order has added to the figure since it was last as expected, or absent.
    - `possible`: the differences that orders from before `since` may have caused.
    - `seen`: a figure that has awaited its confirmation since `seen_at`.
    - `writing`: the change of a write without a reply, which the shop may execute until `writing_until`.
    - `unbooked`: a change that staff typed and that is still to be booked at `warehouse`, under the key `booking`.
    - `history`: the `ShopStore.history` when the two last agreed.
    - `checked_version`: for a variation without its own stock, the last stock event that was checked for shipments.
    - `problem`: why staff must count `count_sku` at `warehouse`, or at any warehouse if that is empty.
    """

    sku: str
    product_id: str = ""
    weight_g: int = 0
    is_counted: bool = False
    is_new: bool = False
    expected: int | None = None
    since: datetime | None = None
    moves: tuple[int, ...] = ()
    possible: tuple[int, ...] = ()
    seen: int | None = None
    seen_at: datetime | None = None
    writing: int = 0
    writing_until: datetime | None = None
    unbooked: int = 0
    booking: str = ""
    history: str = ""
    checked_version: int = 0
    problem: str = ""
    problem_since: datetime | None = None
    count_sku: str = ""
    warehouse: str = ""


class ShopProductRow(NamedTuple):
    """A product's `sku` in Orderwright, and the valid `shop_sku` that it last had in the shop, if any. Neither is encoded.

    `shop_sku` is `product_skus.REPLACED` once another product has inherited `sku`.
    """

    shop: str
    product_id: str
    sku: str
    shop_sku: str


Deductions = Mapping[str, Mapping[str, int]]
"""The units that each order has taken from the shop's stock figures, by the shop's order ID and the encoded SKU."""


class ShopHealth(NamedTuple):
    """A shop's progress. `lag_s` is the age of the last complete listing or of the oldest overdue read."""

    name: str
    lag_s: float
    backlog: int
    problems: int
    error: str
    stock_error: str
    stock_published_at: datetime | None


class ShopStore(Protocol):
    """Every method may raise `StoreUnavailable`, and those with a `guard` also `LeaseLost`."""

    def cursor(self, shop: str) -> ShopCursor | None:
        """Return the cursor, or None before the first connection."""

    def save_cursor(self, shop: str, cursor: ShopCursor, guard: Guard, *, is_current: bool) -> None:
        """Store the cursor. `is_current` means that a listing has reached its end."""

    def save_error(self, shop: str, error: str, *, publishes_stock: bool = True) -> None:
        """Store or clear the error of the last pass. Without `publishes_stock`, also clear the stock's error."""

    def save_stock_error(self, shop: str, error: str) -> None:
        """Store the error of an attempt to publish stock, or else the time of its success."""

    def enqueue(self, shop: str, modified: Mapping[str, datetime], final_before: datetime) -> None:
        """Make the listed orders due, except those that were already listed with this time once it was final."""

    def wake(self, shop: str, shop_order_id: str) -> None:
        """Make one order due, because a webhook named it."""

    def wake_orders(self, shop: str, order_ids: Sequence[str]) -> None:
        """Make the imported orders with these encoded IDs due."""

    def wake_problems(self, shop: str) -> None:
        """Make the orders due that have a problem or a failure."""

    def decide(
        self, shop: str, ids: Sequence[str] | None, decision: str, *, earlier: Sequence[str], actor: str
    ) -> Sequence[str]:
        """Store the decision in those of these rows that are not imported and have an `earlier` one. Return their IDs.

        The rows lose their problem and become due. Without `ids`, this concerns all rows that have a problem.
        The audit log gets an entry for each.
        """

    def confirm_restock(self, shop: str, shop_order_id: str, *, actor: str) -> bool:
        """Confirm a row's `listed_restock`, and return whether it had one.

        The row loses its problem and becomes due, and the audit log gets an entry.
        """

    def due(self, shop: str, limit: int, *, only_changed: bool = False) -> Sequence[ShopOrderRow]:
        """Return due rows: imported orders first, then the oldest.

        With `only_changed`, return those without failures that are not imported or have a listed change to read.
        """

    def pending(self, shop: str, order_ids: Sequence[str]) -> Sequence[str]:
        """Return the shop's IDs of the rows that are due, have a problem or belong to one of these orders."""

    def rows(self, shop: str, ids: Sequence[str]) -> Sequence[ShopOrderRow]:
        """Return the existing rows of these orders."""

    def latest_imports(self, shop: str, limit: int) -> Sequence[ShopOrderRow]:
        """Return the rows of the imported orders that have the highest IDs in the shop."""

    def save(self, shop: str, rows: Sequence[tuple[ShopOrderRow, timedelta | None]], guard: Guard) -> None:
        """Store each row with the delay until its next read. A row that was woken since its `due_at` stays due.

        A stored decision other than `pending` stays, because an operator may have made it since the row was read.
        """

    def has_unread(self, shop: str) -> bool:
        """Return whether a listed change has not been read, or a report may be in progress."""

    def units(self) -> Iterator[tuple[str, ShopOrderRow]]:
        """Yield the rows of all shops that have `uncounted` or `included` units, each with its shop."""

    def unshipped_orders(self) -> Sequence[str]:
        """Return the encoded IDs of all orders with unshipped goods, from any source, and perhaps of some others."""

    def products(self, shop: str, ids: Collection[str]) -> Sequence[ShopProductRow]:
        """Return the existing rows of these products."""

    def all_products(self) -> Sequence[ShopProductRow]:
        """Return the products of all shops."""

    def save_products(self, rows: Collection[ShopProductRow]) -> None:
        """Store the rows in one transaction, also before the shop has a cursor."""

    def stock_rows(self, shop: str, skus: Collection[str] | None = None) -> dict[str, ShopStockRow]:
        """Return the existing rows of these SKUs, or of all."""

    def weights(self, skus: Collection[str]) -> Mapping[str, int]:
        """Return the grams per unit of those encoded SKUs whose weight any shop has stated."""

    def deductions(self, shop: str, ids: Collection[str]) -> Deductions:
        """Return the stored deductions of these orders."""

    def latest_order(self, shop: str) -> str | None:
        """Return the highest of the shop's order IDs that have stored deductions."""

    def save_stock(self, shop: str, rows: Collection[ShopStockRow], deductions: Deductions, guard: Guard) -> None:
        """Store both in one transaction."""

    def forget_stock(self, shop: str) -> None:
        """Delete a shop's stock rows and deductions."""

    def history(self) -> str:
        """Return a text that changes when the database is restored or fails over."""

    def health(self) -> Sequence[ShopHealth]:
        """Return the progress of every shop that has been connected."""

    def forget(self, shop: str) -> bool:
        """Delete a shop's cursor and rows, and return whether it was connected."""
