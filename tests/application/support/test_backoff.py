"""Waiting for what is away: ever longer, never alike, and not for ever."""

from itertools import pairwise
from random import Random

import pytest

from orderwright.application.support.backoff import Backoff


def almost_one() -> float:
    return 1.0 - 2**-53


def test_the_ceiling_doubles_up_to_the_longest_pause() -> None:
    backoff = Backoff(0.1, 0.5, random=almost_one)
    assert [backoff.next_pause() for _ in range(5)] == pytest.approx([0.1, 0.2, 0.4, 0.5, 0.5])


def test_an_outage_of_weeks_overflows_nothing() -> None:
    backoff = Backoff(random=almost_one)
    assert max(backoff.next_pause() for _ in range(5_000)) <= 2.0
    assert backoff.failures == 5_000


def test_a_success_begins_anew() -> None:
    backoff = Backoff(0.1, random=almost_one)
    before = [backoff.next_pause() for _ in range(3)]
    backoff.reset()
    assert backoff.failures == 0
    assert [backoff.next_pause() for _ in range(3)] == before


def test_those_who_failed_together_return_all_over_the_time() -> None:
    fleet = [Backoff(1.0, random=Random(seed).random) for seed in range(200)]
    returns = sorted(member.next_pause() for member in fleet)
    assert returns[10] < 0.2
    assert returns[-10] > 0.8
    assert max(after - before for before, after in pairwise(returns)) < 0.1


def test_the_last_try_is_made_when_the_time_is_over_and_none_after_it() -> None:
    tries = [100.0]
    backoff = Backoff(1.0, 4.0, within_s=10.0, random=almost_one, clock=lambda: tries[-1])
    while not backoff.is_over():
        tries.append(tries[-1] + backoff.next_pause())
    assert tries == pytest.approx([100.0, 101.0, 103.0, 107.0, 110.0])


def test_without_any_time_the_first_failure_is_the_last() -> None:
    assert Backoff(within_s=0.0).is_over()
    assert not Backoff().is_over()
