"""A loop pauses only under sustained load, and never for longer than one interval."""

import random
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.support.concurrency.pace import Pace


def pauses(batches):
    """Return the pause after each batch, which is given as (seconds since the previous batch, items)."""
    time = SimpleNamespace(now=0.0)
    pace = Pace(items_per_s=40, interval_s=0.1, clock=lambda: time.now)
    result = []
    for elapsed_s, items in batches:
        time.now += elapsed_s
        pace.record(items)
        result.append(pace.pause_s())
    return result


def test_irregular_work_below_the_rate_never_waits():
    arrivals = random.Random(1)
    assert not any(pauses((arrivals.expovariate(20), 1) for _ in range(1000)))


def test_work_above_the_rate_runs_once_per_interval():
    assert pauses([(0.1, 10)] * 20)[5:] == pytest.approx([0.1] * 15)


@given(st.lists(st.tuples(st.floats(0, 1), st.integers(0, 10_000))))
def test_no_pause_exceeds_the_interval_or_outlasts_the_load(load):
    *during, after = pauses([*load, (0.2, 1)])
    assert max(during, default=0) < 0.1001
    assert after == 0
