"""A part of a batch, and the interface through which a feature adds to it what its steps need.

Steps are pure functions, so everything that they read must be loaded before they run.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date

from orderwright.application.pipeline.engine.loaded_order import LoadedOrder
from orderwright.application.pipeline.engine.order_runner import AdvanceResult, Inputs
from orderwright.application.pipeline.ports.store import (
    AppendRequest,
)
from orderwright.domain.process import OrderView
from orderwright.domain.process.steps import Context


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkedOrders:
    """Other orders that must change in the same commit as a part's only order."""

    order_ids: Sequence[str]
    requests: Callable[[AdvanceResult, Context], Sequence[AppendRequest]]
    """Return their changes, given that order's result.

    Each request must expect a stream version that the result produces. The store then accepts or rejects them together.
    """


@dataclass(slots=True, kw_only=True)
class Part:
    """The orders of a batch that share one commit, by ID, with the stock streams to lock and the data to supply."""

    inputs: Mapping[str, Inputs]
    orders: Mapping[str, LoadedOrder]
    stock_streams: set[str]
    promise_dates: dict[str, date | None] = field(default_factory=dict)
    linked: LinkedOrders | None = None


class BatchFeature(ABC):
    """A feature whose steps need more than their own order and its stock."""

    def needs_own_part(self, view: OrderView, inputs: Inputs) -> bool:
        """Return whether the order must be committed alone, before the rest of its batch."""
        return False

    @abstractmethod
    def prepare(self, part: Part) -> None:
        """Add what the feature needs to the part. No lock is held yet."""
