"""The database queries of the needs-attention sources, with one row type each. Order IDs and SKUs are encoded."""

from collections.abc import Mapping, Sequence
from datetime import date, datetime
from typing import NamedTuple, Protocol, TypeVar

from orderwright.domain.process.core.attention_item import Action, Kind
from orderwright.domain.process.stock.attention import NeededTransfer
from orderwright.domain.values import Money

Row_co = TypeVar("Row_co", covariant=True)


class Position(NamedTuple):
    """The sort key of an item, which a page cursor stores. An item without an order has an empty `order_id`."""

    since: datetime
    order_id: str
    key: str


class PageRequest(NamedTuple):
    """Asks for the `limit` newest items below the position `after`. Without a `kind`, all kinds match.

    A damaged order has only the item of its damage, except `with_damaged`, which suits a list of parcels to act on.
    """

    kind: Kind | None
    limit: int
    after: Position | None = None
    with_damaged: bool = False


class OrderItemRow(NamedTuple):
    """An item that the `attention` read model has stored."""

    kind: Kind
    order_id: str
    key: str
    since: datetime
    problem: str
    action: str
    command: str
    actions: tuple[Action, ...]
    amount: Money | None


class DamagedOrderRow(NamedTuple):
    """An order whose event or customer key cannot be read."""

    order_id: str
    key: str
    since: datetime
    reason: str


class DeadLetterRow(NamedTuple):
    """A failed job, which has an order, a `step` and a `dependency`, or a rejected message, which has an `origin`."""

    kind: str
    order_id: str
    key: str
    since: datetime
    dead_letter_id: int
    step: str
    dependency: str
    origin: str
    part: int
    ordinal: int


class OverdueCallRow(NamedTuple):
    """A call to a custom step that the process `worker` is still running after its time limit."""

    order_id: str
    key: str
    since: datetime
    step: str
    dependency: str
    worker: str


class MissingStepRow(NamedTuple):
    """A job that waits for a worker with its custom step. `part` is its parcel, or 0 for the whole order."""

    order_id: str
    key: str
    since: datetime
    step: str
    dependency: str
    part: int
    ordinal: int


class UnallocatedRow(NamedTuple):
    """An order whose `allocate` job has been due for a minute."""

    order_id: str
    key: str
    since: datetime


class UnknownSkuRow(NamedTuple):
    """A backorder that no warehouse can fill."""

    order_id: str
    since: datetime
    sku: str


class ShopOrderRow(NamedTuple):
    """A connected shop's order with a problem. It has an `order_id` only if it was imported."""

    order_id: str
    key: str
    since: datetime
    problem: str
    shop: str
    shop_order_id: str
    awaits_import_decision: bool
    awaits_restock: bool


class TransferCountRow(NamedTuple):
    """A stock level that the transfer `delivery` may have raised twice."""

    key: str
    since: datetime
    warehouse: str
    sku: str
    delivery: str


class ShopCountRow(NamedTuple):
    """A stock level that a connected shop contradicts."""

    key: str
    since: datetime
    warehouse: str
    sku: str
    problem: str


class OverdueRow(NamedTuple):
    """The overdue SKUs of one delivery or transfer, with their earliest date and announcement."""

    delivery: str
    warehouses: Sequence[str]
    skus: int
    units: int
    expected_on: date | None
    announced_at: datetime
    is_transfer: bool


class LateParcelRow(NamedTuple):
    """A parcel that has been overdue `since` that time. Only one in transit has `tracking` and `shipped_at`."""

    order_id: str
    key: str
    since: datetime
    tag: str
    parcel: int
    tracking: str
    shipped_at: datetime | None


class PagedRows(Protocol[Row_co]):
    """The rows of a source that the database sorts, limits and counts."""

    def page(self, request: PageRequest) -> Sequence[Row_co]: ...
    def counts(self) -> Mapping[Kind, int]: ...


class AttentionRows(Protocol):
    def order_items(self) -> PagedRows[OrderItemRow]: ...
    def damaged_orders(self) -> PagedRows[DamagedOrderRow]: ...
    def dead_letters(self) -> PagedRows[DeadLetterRow]: ...
    def overdue_calls(self) -> PagedRows[OverdueCallRow]: ...

    def missing_steps(self) -> PagedRows[MissingStepRow]: ...
    def unallocated_orders(self) -> PagedRows[UnallocatedRow]: ...
    def unknown_skus(self) -> PagedRows[UnknownSkuRow]: ...
    def shop_orders(self) -> PagedRows[ShopOrderRow]: ...
    def transfer_counts(self) -> PagedRows[TransferCountRow]: ...
    def shop_counts(self) -> PagedRows[ShopCountRow]: ...
    def late_parcels(self) -> PagedRows[LateParcelRow]: ...
    def late_parcels_of(self, order_id: str) -> list[LateParcelRow]: ...
    def overdue_deliveries(self, today: date, sent_before: datetime) -> list[OverdueRow]: ...
    def needed_transfers(self) -> list[NeededTransfer]: ...
