"""Describe a database restore or failover, after which the providers may know of calls that the events lack."""

from collections.abc import Mapping
from datetime import datetime, timedelta

from msgspec import Struct, field

from orderwright.domain.order import OrderPlaced
from orderwright.domain.outside import ListedCall
from orderwright.domain.process.core.processing_settings import Policy

RESUBMISSION_PERIOD = timedelta(days=30)
"""For this long after a restore, any new order may be a lost order that the shop has submitted again."""


class Restore(Struct, frozen=True, kw_only=True):
    """The latest restore or failover. Commits between `since` and `at` may be lost.

    - `confirmed`: an operator ran `orderwright recover`. Otherwise only a new PostgreSQL timeline was detected, which
      also follows a failover that lost nothing.
    - `listed`: the unrecorded calls that the command found in the providers' lists, by order ID.
    - `payments_listed`: the payment gateway provided such a list.
    - `controls`: the idempotency key of the last call that each service executed before `since`, by service. A service
      that no longer finds this key may have forgotten lost calls too.
    """

    at: datetime
    since: datetime
    confirmed: bool = False
    listed: Mapping[str, tuple[ListedCall, ...]] = field(default_factory=dict)
    payments_listed: bool = False
    controls: Mapping[str, str] = field(default_factory=dict)

    def may_affect(self, placed: OrderPlaced) -> bool:
        """Return whether the order may have lost calls."""
        return placed.placed_at < self.at + RESUBMISSION_PERIOD or placed.order_id in self.listed

    def outlasts_keys(self, policy: Policy) -> bool:
        """Return whether the lost period is so long that a service may have forgotten its earliest keys."""
        return policy.may_act_for(self.since, self.at) <= timedelta(0)

    def is_later_than_order(self, placed: OrderPlaced) -> bool:
        """Return whether the customer is known to have ordered before the restore."""
        return was_ordered_before(placed, self.at) or placed.order_id in self.listed


def was_ordered_before(placed: OrderPlaced, time: datetime) -> bool:
    """Return whether the order is older. A lost order that the shop submits again shows that only by `ordered_at`."""
    return min(placed.ordered_at or placed.placed_at, placed.placed_at) < time


def expects_resubmissions(restore: Restore | None, now: datetime) -> bool:
    """Return whether the shop may still submit orders again that the restore has lost."""
    return restore is not None and now < restore.at + RESUBMISSION_PERIOD
