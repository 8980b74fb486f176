"""Interface for reading filtered events from the event log and for saving how far each subscriber has read."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Protocol

from orderwright.application.pipeline.damaged_orders import DamagedOrder, IncompleteRead
from orderwright.application.pipeline.ports.store import RecordedEvent

MAX_LAG_S = 60.0
MAX_SCHEDULED_LAG_S = 25 * 3600.0  # allows a daily job

Guard = Callable[[Any], None]
"""`Lease.guard`, which fences the transaction that it receives."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EventFilter:
    """The events to read. Empty `types` means all types, `order_id` is encoded, and both times are inclusive.

    `with_unknown` adds the events of orders whose type is unknown, because it may be one of `types` that was damaged.
    """

    types: frozenset[str] = frozenset()
    with_unknown: bool = False
    order_id: str | None = None
    since: datetime | None = None
    until: datetime | None = None


@dataclass(frozen=True, slots=True)
class FeedPage:
    """All matching events up to `position`, after which the next read starts.

    `damaged` has a failure for each of them that cannot be decoded. The reader must not ignore it.
    """

    events: Sequence[RecordedEvent]
    position: int
    damaged: Sequence[DamagedOrder] = ()

    @classmethod
    def of(cls, read: Callable[[], Sequence[RecordedEvent]]) -> "FeedPage":
        """Return the result of a read of the log, with the position of its last event, or 0 if it has none."""
        try:
            events = read()
        except IncompleteRead as error:
            return cls(
                error.events, max(each.position or 0 for each in [*error.events, *error.failures]), error.failures
            )
        return cls(events, events[-1].position if events else 0)


@dataclass(frozen=True, slots=True)
class SubscriptionStatus:
    """A subscription's progress. `lag` (in positions) and `oldest_unread` include the types that it filters out.

    `next_position` and `lag_s` are the position and the age of the oldest unread event. `is_scheduled` is true if the
    latest consumer only caught up, as a scheduled job does.
    """

    name: str
    position: int
    lag: int
    oldest_unread: datetime | None
    error: str | None
    next_position: int | None
    lag_s: float
    is_scheduled: bool

    @property
    def is_internal(self) -> bool:
        """Whether it belongs to a shop or a webhook endpoint, which have their own health checks."""
        return ":" in self.name

    @property
    def max_lag_s(self) -> float:
        return MAX_SCHEDULED_LAG_S if self.is_scheduled else MAX_LAG_S


class CheckpointMoved(Exception):
    """An operator has moved the checkpoint since the consumer last read or saved it."""


class EventFeed(Protocol):
    """The event log and the checkpoints of one database timeline.

    After a failover or restore, the positions of lost events can be reused. Every method then raises
    `StoreUnavailable`; the caller must open a new feed and reload its checkpoint.
    """

    def head(self) -> int:
        """Return the highest visible position. Lower positions may still be uncommitted."""

    def read(self, matching: EventFilter, after: int, up_to: int | None) -> FeedPage:
        """Return the next page, which never passes the low-water mark. A page can be empty although more follow."""

    def create_subscription(self, name: str, position: int) -> None:
        """Create a subscription, unless it exists."""

    def checkpoint(self, name: str) -> int | None:
        """Return a subscription's position, or None if it does not exist."""

    def save_checkpoint(
        self, name: str, position: int, guard: Guard, *, error: str | None = None, expected: int | None = None
    ) -> None:
        """Store the position and set or clear the handler's error.

        Raises `LeaseLost`, or `CheckpointMoved` if `expected` is given and is not the stored position.
        """

    def move_checkpoint(self, name: str, position: int, *, expected: range, actor: str, entry: str) -> bool:
        """Store the position and an audit entry, and clear the error. Return False unless the old one is `expected`."""

    def set_scheduled(self, name: str, *, is_scheduled: bool) -> None:
        """Record whether the consumer is a scheduled job."""

    def delete_subscription(self, name: str, guard: Guard) -> None:
        """Delete a subscription. Raises `LeaseLost`."""

    def subscriptions(self) -> Sequence[SubscriptionStatus]:
        """Return all subscriptions, sorted by name."""
