"""Tests for exponential backoff with jitter and a deadline."""

from itertools import pairwise
from random import Random

import pytest

from orderwright.application.support.concurrency.backoff import Backoff


def almost_one() -> float:
    return 1.0 - 2**-53


def test_delay_doubles_up_to_the_maximum() -> None:
    backoff = Backoff(0.1, 0.5, random=almost_one)
    assert [backoff.next_delay() for _ in range(5)] == pytest.approx([0.1, 0.2, 0.4, 0.5, 0.5])


def test_long_outage_does_not_overflow_the_delay() -> None:
    backoff = Backoff(random=almost_one)
    assert max(backoff.next_delay() for _ in range(5_000)) <= 2.0
    assert backoff.failures == 5_000


def test_reset_restores_the_initial_delay() -> None:
    backoff = Backoff(0.1, random=almost_one)
    before = [backoff.next_delay() for _ in range(3)]
    backoff.reset()
    assert backoff.failures == 0
    assert [backoff.next_delay() for _ in range(3)] == before


def test_jitter_spreads_simultaneous_retries() -> None:
    fleet = [Backoff(1.0, random=Random(seed).random) for seed in range(200)]
    delays = sorted(member.next_delay() for member in fleet)
    assert delays[10] < 0.2
    assert delays[-10] > 0.8
    assert max(after - before for before, after in pairwise(delays)) < 0.1


def test_last_attempt_happens_at_the_deadline() -> None:
    attempts = [100.0]
    backoff = Backoff(1.0, 4.0, within_s=10.0, random=almost_one, clock=lambda: attempts[-1])
    while not backoff.is_expired():
        attempts.append(attempts[-1] + backoff.next_delay())
    assert attempts == pytest.approx([100.0, 101.0, 103.0, 107.0, 110.0])


def test_zero_deadline_allows_no_retry() -> None:
    assert Backoff(within_s=0.0).is_expired()
    assert not Backoff().is_expired()
