"""Outlier detection: distinguish failures caused by one order from a service outage.

During an outage, calls to an external service fail for every order. An outlier is an order whose calls keep failing
while calls for other orders succeed. The circuit breaker ignores an outlier's failures. Those failures still count
toward the retry limit of the outlier's job.

Without outlier detection, two failing orders could look like an outage in a low-traffic shop and keep opening the
breaker. Retries are unlimited during an outage, so workers would retry those two orders forever.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace

OUTLIER_THRESHOLD = 3
MAX_FAILING_ORDERS = 50


@dataclass(frozen=True, slots=True, kw_only=True)
class FailingOrder:
    """An order whose last call failed.

    `passed` is true if another order has succeeded since. `times` counts the failures that followed such a success.
    """

    order_id: str
    passed: bool = False
    times: int = 0


def after_failures(failing: tuple[FailingOrder, ...], order_ids: Iterable[str]) -> tuple[FailingOrder, ...]:
    """Record a failure for each order. Return the most recently failed orders, newest last."""
    by_id = {order.order_id: order for order in failing}
    for order_id in order_ids:
        order = by_id.pop(order_id, FailingOrder(order_id=order_id))
        by_id[order_id] = replace(order, passed=False, times=order.times + order.passed)
    return tuple(by_id.values())[-MAX_FAILING_ORDERS:]


def after_success(failing: tuple[FailingOrder, ...], order_id: str) -> tuple[FailingOrder, ...]:
    """Remove the successful order, and mark on the others that a call has succeeded since they failed."""
    return tuple(replace(order, passed=True) for order in failing if order.order_id != order_id)


def outliers(failing: Iterable[FailingOrder]) -> frozenset[str]:
    """Return the IDs of the orders that keep failing while others succeed."""
    return frozenset(order.order_id for order in failing if order.times >= OUTLIER_THRESHOLD)
