"""The interface that each source of needs-attention items implements, and the items that it returns."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, tzinfo
from typing import ClassVar, Self

from orderwright.application.pipeline.breakers.operator_actions import BreakerControl
from orderwright.application.pipeline.ports.health_queries import Stall
from orderwright.application.pipeline.ports.shop_store import ShopHealth
from orderwright.application.pipeline.ports.store import EventReader
from orderwright.application.pipeline.projections.attention_rows import AttentionRows, PageRequest, Position
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.attention_item import Action, ActionName, Advice, Item, Kind
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.values import Money


@dataclass(frozen=True, slots=True, kw_only=True)
class AttentionItem:
    """A problem, the next step in words (`action`) and as values (`actions`), and the CLI command to start with.

    `order_id` is the shop's ID. For a circuit breaker, `key` is the service name, and `detail` describes its state.
    """

    kind: Kind
    key: str
    problem: str
    action: str
    actions: tuple[Action, ...]
    command: str
    since: datetime | None
    order_id: str | None = None
    amount: Money | None = None
    dead_letter_id: int | None = None
    detail: str = ""

    @classmethod
    def of(cls, item: Item, order_id: str, since: datetime) -> Self:
        """Return the list's entry for an item of the order with this encoded ID."""
        return cls(
            kind=item.kind,
            key=item.key,
            problem=item.problem,
            action=item.action,
            actions=item.actions,
            command=item.command,
            since=since,
            order_id=decode_id(order_id),
            amount=item.amount,
        )

    def position(self) -> Position:
        """Return the item's sort key. Only the items of a pinned source may lack a time."""
        if self.since is None:
            raise TypeError(f"the item {self.key} has no time")
        return Position(self.since.astimezone(UTC), encode_id(self.order_id) if self.order_id else "", self.key)


@dataclass(frozen=True, slots=True, kw_only=True)
class SourceContext:
    """The queries and settings that the sources use."""

    open_rows: Callable[[], AttentionRows]
    store: EventReader
    breakers: Callable[[], BreakerControl]
    lagging_shops: Callable[[], Sequence[ShopHealth]]
    configured_shops: frozenset[str]
    stall: Callable[[], Stall | None]  # why stock allocation has stalled, if it has
    blocked_steps: Callable[[], Mapping[Step, Sequence[str]]]  # the names that each step's workers lack
    now: Callable[[], datetime]
    zone: tzinfo
    suppliers: Mapping[str, str]  # by SKU, a warehouse without tracked stock that supplies it
    is_erased: Callable[[str], bool]  # takes the owner of an order's personal data
    is_unknown_sku: Callable[[str], bool]  # whether a backordered SKU gets the unknown-SKU item
    known_skus: Callable[[Iterable[str]], Iterable[str]]  # returns those that the product catalog has
    payment_url: str

    @property
    def rows(self) -> AttentionRows:
        """The read models' queries. They connect on first use, because most orders' pages need none."""
        return self.open_rows()


class Source(ABC):
    """Finds one group of problems, and describes each as a complete item."""

    kinds: ClassVar[frozenset[Kind]]
    is_pinned: ClassVar[bool] = False
    """Whether all its items precede the first page, instead of being sorted by time."""

    def __init__(self, context: SourceContext) -> None:
        self.context = context

    @abstractmethod
    def page(self, request: PageRequest, /) -> Iterable[AttentionItem]:
        """Return the requested items by descending position. The caller may stop reading early."""

    @abstractmethod
    def counts(self) -> Mapping[Kind, int]:
        """Return the number of items by kind."""

    def of_order(self, _view: OrderView, /) -> Iterable[Item]:
        """Return the items that the order's page lists."""
        return ()

    @staticmethod
    def dismissible_keys(_view: OrderView, /) -> Iterable[str]:
        """Return the keys that `DismissItem` accepts. A command reads only the order, so this runs no query."""
        return ()


def page_of(items: Iterable[AttentionItem], request: PageRequest) -> list[AttentionItem]:
    """Select a page from all items of a source whose query cannot do so."""
    wanted = (item for item in items if request.kind in {None, item.kind})
    older = (item for item in wanted if request.after is None or item.position() < request.after)
    return sorted(older, key=AttentionItem.position, reverse=True)[: request.limit]


def damaged_order_advice(order_id: str) -> Advice:
    """Return the advice of an item whose own advice needs the events of a damaged order."""
    return "Ask an administrator to repair the order's data first.", (Action(ActionName.SHOW_ORDER, order_id),)
