"""Orders that fail by themselves, told apart from an outage by what happens in between.

While a dependency is down everybody fails and no order is to blame. An order that fails, then sees others succeed, and fails again, time
after time, is an outlier: its failures count against its own runs and say nothing about the dependency. Without that, two such orders
would open the breaker of a quiet shop again and again, have their attempts given back each time, and never become dead letters.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace

TIMES = 3
KEPT = 50


@dataclass(frozen=True, slots=True, kw_only=True)
class FailingOrder:
    """An order whose last call failed. `passed`: others have succeeded since; `times`: how often it failed after that."""

    order_id: str
    passed: bool = False
    times: int = 0


def after_failures(failing: tuple[FailingOrder, ...], order_ids: Iterable[str]) -> tuple[FailingOrder, ...]:
    """These have failed now; the latest stand last, and so many are kept."""
    known = {one.order_id: one for one in failing}
    for order_id in order_ids:
        one = known.pop(order_id, FailingOrder(order_id=order_id))
        known[order_id] = replace(one, passed=False, times=one.times + one.passed)
    return tuple(known.values())[-KEPT:]


def after_success(failing: tuple[FailingOrder, ...], order_id: str) -> tuple[FailingOrder, ...]:
    """This one has succeeded now, and so passed all others."""
    return tuple(replace(one, passed=True) for one in failing if one.order_id != order_id)


def outliers(failing: Iterable[FailingOrder]) -> frozenset[str]:
    """The orders that fail by themselves."""
    return frozenset(one.order_id for one in failing if one.times >= TIMES)
