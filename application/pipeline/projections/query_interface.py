"""The interface for querying read models, with its filter and row types."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from decimal import Decimal
from typing import Any, Literal, NamedTuple, Protocol, TypeVar

from orderwright.application.pipeline.ports.open_amounts import OpenAmount
from orderwright.application.pipeline.projections.attention_rows import AttentionRows
from orderwright.application.pipeline.projections.order_summary import OrderSummary
from orderwright.domain.process.stock.promise_dates import Supplies

T = TypeVar("T")


@dataclass(frozen=True, slots=True, kw_only=True)
class OrderFilter:
    """Conditions that a listed order must meet. None matches every order.

    `prefix` (of the order ID), `order_ids` and `sku` are encoded IDs. `customers` are pseudonyms. `stuck` selects
    orders that need an operator, and `backordered` those with any backordered unit, whatever their stage. `revenue_in`
    selects the orders in that currency that were not cancelled completely. `awaits_payment` selects those whose
    balance has an `awaited` amount.
    """

    stage: str | None = None
    payment: str | None = None
    fulfillment: str | None = None
    hold: str | None = None
    prefix: str | None = None
    stuck: bool = False
    customers: Sequence[str] | None = None
    sku: str | None = None
    placed_from: datetime | None = None
    placed_before: datetime | None = None
    order_ids: Sequence[str] | None = None
    backordered: bool = False
    revenue_in: str | None = None
    awaits_payment: bool = False
    decline_code: str | None = None
    channel: str | None = None
    tag: str | None = None


class Problem(NamedTuple):
    """The short form of a needs-attention item. `name` is that of a hold, or the dependency of a failed `step`."""

    kind: str
    tag: str
    step: str
    name: str
    part: int
    ordinal: int


class ListedOrder(NamedTuple):
    """An order and the reasons, if any, why it needs an operator."""

    summary: OrderSummary
    problems: Sequence[Problem]

    @property
    def stuck(self) -> list[str]:
        return [problem.tag for problem in self.problems]


@dataclass(frozen=True, slots=True)
class StockRow:
    """One SKU at one warehouse.

    `transferred` is the net number of units that came from other warehouses. `in_transit` is the part of `incoming`
    that another warehouse has sent. `known` is false if the SKU was never received, adjusted or expected here.
    """

    warehouse: str
    sku: str
    on_hand: int
    allocated: int
    backordered: int
    available: int
    received: int
    shipped: int
    adjusted: int
    updated_at: datetime
    transferred: int = 0
    incoming: int = 0
    in_transit: int = 0
    known: bool = True
    reserved: int = 0
    sold: int = 0


@dataclass(frozen=True, slots=True)
class DeliveryRow:
    """One SKU of an incoming delivery with `outstanding` units. `origin` is the warehouse that sent a transfer."""

    warehouse: str
    sku: str
    delivery: str
    quantity: int
    outstanding: int
    expected_on: date | None
    origin: str
    announced_at: datetime


class PeriodTotal(NamedTuple):
    """A period's orders in one currency.

    `revenue` covers the orders without cancelled units, and is None if there are none. The read model lacks the price
    of cancelled units, so `partly_cancelled` lists the orders whose current total is still to be added.
    """

    currency: str
    orders: int
    revenue: int | None
    partly_cancelled: Sequence[str] = ()


class Rate(NamedTuple):
    """Accepted orders, closed orders and new dead letters in one minute."""

    minute: datetime
    accepted: int
    closed: int
    died: int


class Decision(NamedTuple):
    """An operator action. `kind` is the event type."""

    at: datetime
    who: str
    stream: str
    kind: str


@dataclass(frozen=True, slots=True)
class Total:
    """Order totals grouped by payment status, fulfillment status, outcome ("" while open) and currency."""

    payment: str
    fulfillment: str
    outcome: str
    currency: str
    orders: int
    total: int
    authorized: int
    captured: int
    voided: int
    refunded: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ProjectionStatus:
    """The progress of a projection.

    `position` is the checkpoint of the slowest partition. `lag_s` is the age of the oldest unapplied event, and
    `lag_events` counts the positions from that event on, including gaps. During repartitioning, `wanted` is the target number
    of partitions and no partition advances past `barrier`.
    """

    name: str
    position: int
    head: int
    lag_events: int
    lag_s: float
    state: Literal["running", "stopped", "rebuilding", "repartitioning"]
    reason: str
    rebuilds: int
    partitions: int
    wanted: int | None
    barrier: int | None
    positions: Sequence[int]
    stopped_at: int | None
    traceback: str
    version: int | None
    build_version: int | None
    build_position: int | None
    previous_version: int | None
    built_in: bool


class ExactNumber(Decimal):
    """A number with more digits than a float holds. JSON output has it as a number instead of a string."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Difference:
    """A row that exists only in the table (`stored`) or only in a replay of the events (`folded`)."""

    projection: str
    table: str
    side: Literal["stored", "folded", "unreadable"]
    row: dict[str, Any]


class ReadModels(Protocol):
    """Queries on one database server. IDs are encoded in both arguments and results."""

    def page(
        self, wanted: OrderFilter, *, limit: int, before: int | None = None, stalled: bool = False
    ) -> list[ListedOrder]: ...
    def search(self, number: str | None, tracking: Sequence[str], *, limit: int) -> list[tuple[str, str]]: ...
    def by_shop_number(self, text: str, order_id: str, *, limit: int) -> list[str]: ...
    def shop_numbers(self, order_ids: Sequence[str]) -> dict[str, str]: ...
    def match_sku_and_prefix(self, encoded: str) -> tuple[bool, bool]: ...
    def period_totals(self, start: datetime, end: datetime) -> list[PeriodTotal]: ...
    def open_amounts(self, criteria: OrderFilter) -> list[OpenAmount]: ...
    def count_backordered(self) -> int: ...
    def get_order(self, order_id: str) -> OrderSummary | None: ...
    def stock(
        self,
        *,
        sku: str | None = None,
        skus: Sequence[str] | None = None,
        warehouse: str | None = None,
        after: tuple[str, str] | None = None,
        limit: int = 1000,
    ) -> list[StockRow]: ...
    def deliveries(
        self,
        *,
        sku: str | None = None,
        skus: Sequence[str] | None = None,
        warehouse: str | None = None,
        delivery: str | None = None,
        after: tuple[str, str, str] | None = None,
        limit: int = 1000,
    ) -> list[DeliveryRow]: ...
    def products(self, skus: Sequence[str], language: str) -> list[tuple[str, str, int | None]]: ...
    def similar_skus(self, sku: str, spellings: Sequence[str], *, limit: int) -> list[str]: ...
    def skus_named(self, words: Mapping[str, str], *, limit: int) -> list[str]: ...
    def supplies(self, skus: Collection[str], order_ids: Collection[str]) -> Supplies: ...
    def picking(
        self, *, warehouse: str | None = None, after: tuple[int, int] = (0, 0), limit: int = 100, ready: bool = False
    ) -> list[tuple[str, int, int]]: ...
    def returns(self, status: str | None, *, before: int | None, limit: int) -> list[tuple[str, int, int]]: ...
    @property
    def attention(self) -> AttentionRows: ...
    def rates(self, minutes: int) -> list[Rate]: ...
    def decisions(self, limit: int) -> list[Decision]: ...
    def counts(self) -> dict[str, int]: ...
    def totals(self) -> list[Total]: ...


class ReadModelRouter(Protocol):
    """Chooses between the primary and a replica."""

    def on_primary(self) -> ReadModels: ...

    def query(self, question: Callable[[ReadModels], T], *, models: Sequence[str], at_least: int = 0) -> T:
        """Run a query, on the replica if it is current, once `models` have reached position `at_least`."""
