"""Tests of the sliding-window rules that trip a circuit breaker."""

from orderwright.application.pipeline.breakers.local_state import CallWindow, TripReason
from orderwright.application.pipeline.breakers.model import Limits

LIMITS = Limits(slow_s=4.0)


def feed(
    window: CallWindow, pattern: str, *, start: float = 0.0, every: float = 0.01, orders: int = 50
) -> TripReason | None:
    """Record calls (`.` success, `x` failure, `s` slow success). Return the first trip reason, if any."""
    for number, sign in enumerate(pattern):
        tripped = window.add(
            start + number * every, order_id=f"o-{number % orders}", failed=sign == "x", slow=sign == "s"
        )
        if tripped:
            return tripped
    return None


def window() -> CallWindow:
    return CallWindow(LIMITS, 0.0)


def test_trips_at_50_percent_failures() -> None:
    tripped = feed(window(), ".x" * 10)
    assert tripped is not None
    assert (tripped.reason, tripped.failure_rate) == ("10 of the last 20 calls failed", 0.5)


def test_does_not_trip_below_minimum_calls() -> None:
    assert feed(window(), "x" * 19) is None


def test_does_not_trip_at_one_third_failures() -> None:
    assert feed(window(), "..x" * 200) is None


def test_failures_are_evicted_by_age() -> None:
    calls = window()
    feed(calls, "x" * 19)
    assert feed(calls, ".x", start=100.0) is None


def test_failures_are_evicted_by_count() -> None:
    calls = window()
    assert feed(calls, "." * 60 + "x" * 49 + "." * 60 + "x" * 49) is None


def test_trips_on_slow_calls() -> None:
    tripped = feed(window(), "s" * 20)
    assert tripped is not None
    assert tripped.reason == "20 of the last 20 calls took 4 s or more"


def test_trips_on_few_failures_under_low_traffic() -> None:
    assert feed(window(), "xxxx", every=4.0) is None
    tripped = feed(window(), "xxxxx", every=4.0)
    assert tripped is not None
    assert tripped.reason == "5 of the last 5 calls failed"


def test_does_not_trip_on_a_single_failing_order() -> None:
    assert feed(window(), "x" * 15, every=4.0, orders=1) is None
    assert feed(window(), "x" * 200, orders=1) is None


def test_success_resets_consecutive_failures() -> None:
    assert feed(window(), "xxxx.xxxx", every=2.0) is None


def test_does_not_trip_on_short_failure_burst_under_high_traffic() -> None:
    assert feed(window(), "." * 50 + "xxxxxx" + "." * 50) is None


def test_clear_discards_recorded_calls() -> None:
    calls = window()
    feed(calls, "x" * 19)
    calls.clear(1.0)
    assert feed(calls, "x" * 19, start=1.0) is None
