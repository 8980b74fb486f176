"""Orders that fail by themselves, told apart from those that an outage strikes."""

from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.breakers.outliers import KEPT, TIMES, FailingOrder, after_failures, after_success, outliers

ORDERS = st.sampled_from(["a", "b", "c"])


def lived(*answers: tuple[str, bool]) -> tuple[FailingOrder, ...]:
    """What is known after these answers: order, and whether it succeeded."""
    failing: tuple[FailingOrder, ...] = ()
    for order_id, succeeded in answers:
        failing = after_success(failing, order_id) if succeeded else after_failures(failing, [order_id])
    return failing


def test_who_fails_time_after_time_while_others_succeed_is_an_outlier() -> None:
    round_of_two = [("bad", False), ("good", True)]
    assert outliers(lived(*round_of_two * TIMES)) == frozenset()
    assert outliers(lived(*round_of_two * TIMES, ("bad", False))) == {"bad"}


def test_in_an_outage_nobody_is_to_blame_however_long_it_lasts() -> None:
    assert outliers(lived(*[("a", False), ("b", False)] * 1000)) == frozenset()


def test_who_succeeds_is_forgotten() -> None:
    known = lived(*[("bad", False), ("good", True)] * 9)
    assert outliers(known) == {"bad"}
    assert after_success(known, "bad") == ()


def test_an_outage_of_thousands_of_orders_is_remembered_by_a_few() -> None:
    failing = after_failures((), [str(number) for number in range(10_000)])
    assert len(failing) == KEPT
    assert failing[-1].order_id == "9999"


@given(st.lists(st.tuples(ORDERS, st.booleans())))
def test_whoever_is_blamed_has_failed_at_least_so_often_after_a_success_of_others(
    answers: list[tuple[str, bool]],
) -> None:
    for order_id in outliers(lived(*answers)):
        own = [succeeded for other, succeeded in answers if other == order_id]
        last_success = max((place for place, succeeded in enumerate(own) if succeeded), default=-1)
        assert len(own) - 1 - last_success > TIMES
