"""Tests for the polling helpers and their timeout messages."""

import pytest

from tests.kit.waiting import await_that, comes_true


def test_polls_until_the_condition_is_true() -> None:
    results = iter([False, False, True])
    await_that(lambda: next(results))
    assert not list(results)


def test_timeout_message_describes_the_condition() -> None:
    orders: list[str] = []
    with pytest.raises(AssertionError, match=r"not within 0 s: await_that\(lambda: len\(orders\) == 3"):
        await_that(lambda: len(orders) == 3, within_s=0)
    with pytest.raises(AssertionError, match="the third order"):
        await_that(lambda: len(orders) == 3, "the third order", within_s=0)
    with pytest.raises(AssertionError, match=r"\['A-1'\]"):
        await_that(lambda: orders.append("A-1"), lambda: orders, within_s=0)


def test_comes_true_returns_a_boolean_instead_of_raising() -> None:
    assert comes_true(lambda: True, within_s=0)
    assert not comes_true(lambda: False, within_s=0)
