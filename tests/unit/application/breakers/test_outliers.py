"""Tests of outlier detection, which distinguishes failing orders from a service outage."""

from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.breakers.outliers import (
    MAX_FAILING_ORDERS,
    OUTLIER_THRESHOLD,
    FailingOrder,
    after_failures,
    after_success,
    outliers,
)

ORDERS = st.sampled_from(["a", "b", "c"])


def record(*results: tuple[str, bool]) -> tuple[FailingOrder, ...]:
    """Return the failing orders after these (order ID, succeeded) results."""
    failing: tuple[FailingOrder, ...] = ()
    for order_id, succeeded in results:
        failing = after_success(failing, order_id) if succeeded else after_failures(failing, [order_id])
    return failing


def test_order_that_keeps_failing_while_others_succeed_is_an_outlier() -> None:
    failure_then_success = [("bad", False), ("good", True)]
    assert outliers(record(*failure_then_success * OUTLIER_THRESHOLD)) == frozenset()
    assert outliers(record(*failure_then_success * OUTLIER_THRESHOLD, ("bad", False))) == {"bad"}


def test_outage_produces_no_outliers() -> None:
    assert outliers(record(*[("a", False), ("b", False)] * 1000)) == frozenset()


def test_success_clears_outlier() -> None:
    failing = record(*[("bad", False), ("good", True)] * 9)
    assert outliers(failing) == {"bad"}
    assert after_success(failing, "bad") == ()


def test_number_of_tracked_orders_is_bounded() -> None:
    failing = after_failures((), [str(number) for number in range(10_000)])
    assert len(failing) == MAX_FAILING_ORDERS
    assert failing[-1].order_id == "9999"


@given(st.lists(st.tuples(ORDERS, st.booleans())))
def test_outliers_have_more_consecutive_failures_than_threshold(
    results: list[tuple[str, bool]],
) -> None:
    for order_id in outliers(record(*results)):
        own = [succeeded for other, succeeded in results if other == order_id]
        last_success = max((index for index, succeeded in enumerate(own) if succeeded), default=-1)
        assert len(own) - 1 - last_success > OUTLIER_THRESHOLD
