"""Example-based tests of the circuit breaker state machine. See `test_state_machine.py` for property tests."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from orderwright.application.pipeline.breakers.model import (
    NEVER,
    BacklogMeasured,
    Breaker,
    Changed,
    Force,
    Granted,
    Limits,
    Pause,
    ProbeFinished,
    RequestGrants,
    ReturnGrants,
    State,
    Trip,
)
from orderwright.application.pipeline.breakers.state_machine import apply

NOW = datetime(2026, 1, 31, 12, 0, tzinfo=UTC)
LIMITS = Limits()
TRIP = Trip(why="20 of the last 20 calls failed", failure_rate=1.0, normal_rate=100.0, jitter=0.5)


def later(seconds: float) -> datetime:
    return NOW + timedelta(seconds=seconds)


def after(breaker: Breaker, *inputs: tuple[float, Any]) -> Breaker:
    for seconds, event in inputs:
        breaker, _ = apply(breaker, event, later(seconds), LIMITS)
    return breaker


def granted(breaker: Breaker, wanted: int, seconds: float) -> int:
    _, outputs = apply(breaker, RequestGrants(count=wanted, holder="w"), later(seconds), LIMITS)
    return sum(output.count for output in outputs if isinstance(output, Granted))


CLOSED = Breaker(dependency="payment")
OPEN = after(CLOSED, (0, TRIP))
HALF_OPEN = after(OPEN, (10, RequestGrants(count=3, holder="w")))


def probed(permit: int, *, succeeded: bool) -> ProbeFinished:
    return ProbeFinished(permit=permit, succeeded=succeeded, why="status 503", jitter=0.5)


def recovering(normal_rate: float = 100.0) -> Breaker:
    opened = after(CLOSED, (0, replace(TRIP, normal_rate=normal_rate)), (10, RequestGrants(count=3, holder="w")))
    return after(opened, (11, probed(1, succeeded=True)), (11, probed(2, succeeded=True)))


def test_closed_breaker_grants_all_requests() -> None:
    assert granted(CLOSED, 1000, 0) == 1000


def test_open_breaker_grants_nothing_before_timeout() -> None:
    assert OPEN.state is State.OPEN
    assert granted(OPEN, 5, 1.9) == 0


def test_first_request_after_timeout_enters_half_open() -> None:
    assert granted(OPEN, 100, 10) == LIMITS.permits
    assert HALF_OPEN.state is State.HALF_OPEN
    assert granted(HALF_OPEN, 100, 11) == 0


def test_transition_includes_reason() -> None:
    _, outputs = apply(CLOSED, TRIP, NOW, LIMITS)
    assert outputs == (Changed(before=State.CLOSED, after=State.OPEN, why=TRIP.why),)


def test_permit_of_crashed_process_expires() -> None:
    assert granted(HALF_OPEN, 100, 10 + LIMITS.permit_s - 1) == 0
    assert granted(HALF_OPEN, 100, 10 + LIMITS.permit_s + 1) == 3


def test_a_failed_probe_reopens_the_breaker_when_the_other_permits_have_expired() -> None:
    once = after(HALF_OPEN, (11, probed(1, succeeded=False)))
    assert granted(once, 100, 12) == 0
    assert after(once, (10 + LIMITS.permit_s + 1, RequestGrants(count=1, holder="w"))).state is State.OPEN


def test_returned_permit_is_reissued() -> None:
    assert granted(after(HALF_OPEN, (11, ReturnGrants(permits=frozenset({2})))), 100, 11) == 1


def test_one_successful_probe_outweighs_earlier_failures() -> None:
    two_failed = after(HALF_OPEN, (11, probed(1, succeeded=False)), (11, probed(2, succeeded=False)))
    assert after(two_failed, (14, probed(3, succeeded=True))).state is State.RECOVERING
    assert after(two_failed, (14, probed(3, succeeded=False))).state is State.OPEN


def test_empty_backlog_alone_does_not_start_recovery() -> None:
    untried = after(HALF_OPEN, (11, ReturnGrants(permits=frozenset({1, 2, 3}))))
    failed = after(HALF_OPEN, (11, probed(1, succeeded=False)), (11, ReturnGrants(permits=frozenset({2, 3}))))
    for breaker in (OPEN, untried, failed):
        assert after(breaker, (12, BacklogMeasured(backlog=0))) == breaker


def test_probe_result_from_earlier_phase_is_ignored() -> None:
    again = after(HALF_OPEN, (11, probed(1, succeeded=False)), (30, probed(2, succeeded=False)))
    later_on = after(again, (60, RequestGrants(count=3, holder="w")), (61, probed(3, succeeded=True)))
    assert later_on.state is State.HALF_OPEN
    assert len(later_on.permits) == 3


def test_open_timeout_grows_up_to_cap() -> None:
    breaker, at, waits = OPEN, 0.0, []
    for _ in range(12):
        waits.append((breaker.probe_at - breaker.since).total_seconds())
        at += 1000
        breaker = after(breaker, (at, RequestGrants(count=2, holder="w")))
        first, second = (permit.id for permit in breaker.permits)
        breaker = after(breaker, (at, probed(first, succeeded=False)), (at, probed(second, succeeded=False)))
    assert waits == sorted(waits)
    assert waits[0] == LIMITS.open_s
    assert waits[-1] == LIMITS.open_cap_s


def test_recovery_rate_is_slightly_above_normal() -> None:
    breaker, total = recovering(100.0), 0
    for tick in range(1, 101):
        breaker, outputs = apply(breaker, RequestGrants(count=1000, holder="w"), later(11 + tick / 10), LIMITS)
        total += sum(output.count for output in outputs if isinstance(output, Granted))
    assert total == pytest.approx(1250, abs=2)


def test_tokens_are_capped_at_burst_size() -> None:
    assert granted(recovering(100.0), 1000, 11 + 30) == pytest.approx(125 * LIMITS.burst_s, abs=1)


def test_unused_tokens_are_returned() -> None:
    used, _ = apply(recovering(100.0), RequestGrants(count=10, holder="w"), later(12), LIMITS)
    assert after(used, (12, ReturnGrants(tokens=10))).tokens == pytest.approx(used.tokens + 10)


def test_the_last_retries_of_a_recovery_cause_no_spike() -> None:
    breaker = recovering(normal_rate=100.0)
    released = max(jobs for jobs in range(100) if not after(breaker, (12, BacklogMeasured(backlog=jobs))).is_limited())
    assert breaker.release_rate + 2 * released <= 150  # a retry makes a status lookup and a request


def test_recovery_ends_when_backlog_is_empty() -> None:
    assert after(recovering(), (12, BacklogMeasured(backlog=500))).state is State.RECOVERING
    closed = after(recovering(), (12, BacklogMeasured(backlog=0)))
    assert (closed.state, closed.openings) == (State.CLOSED, 0)


def test_unknown_normal_rate_starts_at_floor_and_doubles() -> None:
    breaker = recovering(0.0)
    assert breaker.rate(later(11), LIMITS) == LIMITS.release_floor
    assert breaker.rate(later(11 + 2 * LIMITS.doubling_s), LIMITS) == 4 * LIMITS.release_floor


def test_recovery_rate_is_constant_for_expected_recovery_time() -> None:
    breaker = recovering(100.0)
    assert breaker.rate(later(11 + 40), LIMITS) == pytest.approx(125)
    assert breaker.rate(later(11 + 11 * LIMITS.recovery_time_factor + 100), LIMITS) > 500


def test_failures_during_recovery_reopen_breaker() -> None:
    again = after(recovering(), (12, TRIP))
    assert (again.state, again.openings) == (State.OPEN, 1)


def test_retry_after_pauses_closed_breaker_then_limits_rate() -> None:
    pause = Pause(seconds=120.0, why="status 429", normal_rate=100.0)
    paused = after(CLOSED, (0, pause), (0, pause))
    assert granted(paused, 10, 119.9) == 0
    assert granted(paused, 1000, 121) == pytest.approx(100 * LIMITS.burst_s, abs=1)


def test_single_long_retry_after_pauses_other_calls_only_briefly() -> None:
    pause = Pause(seconds=3600.0, why="status 429", normal_rate=100.0)
    paused = after(CLOSED, (0, pause))
    assert granted(paused, 10, LIMITS.open_cap_s - 1) == 0
    assert granted(paused, 10, LIMITS.open_cap_s + 1) > 0
    again = after(paused, (LIMITS.open_cap_s + 1, pause))
    assert again.hold_until == later(LIMITS.open_cap_s + 1 + 3600), "a second rate limit applies to the whole service"
    paused_later = after(paused, (100, pause))
    assert paused_later.hold_until == later(100 + LIMITS.open_cap_s), "other calls have succeeded since"


def test_pause_applies_while_open_and_half_open() -> None:
    pause = Pause(seconds=120.0, why="status 429", normal_rate=100.0)
    assert granted(after(OPEN, (1, pause)), 10, 100) == 0
    freed = after(HALF_OPEN, (11, ReturnGrants(permits=frozenset({1, 2, 3}))), (11, pause))
    assert granted(freed, 10, 130) == 0
    assert granted(freed, 10, 132) == 3


def test_longer_of_two_pauses_applies() -> None:
    pause = Pause(seconds=120.0, why="x", normal_rate=1.0)
    paused = after(CLOSED, (0, pause), (0, pause))
    assert after(paused, (1, Pause(seconds=5.0, why="x", normal_rate=1.0))).hold_until == later(120)
    assert after(paused, (1, Pause(seconds=200.0, why="x", normal_rate=1.0))).hold_until == later(201)


def test_only_the_first_request_for_a_pause_lowers_the_rate() -> None:
    paused = after(recovering(100.0), (12, Pause(seconds=2.0, why="x", normal_rate=0.0)))
    assert paused.release_rate == pytest.approx(87.5)
    assert after(paused, (13, Pause(seconds=2.0, why="x", normal_rate=0.0))).release_rate == pytest.approx(87.5)


def test_forced_open_lasts_until_cleared() -> None:
    forced = after(CLOSED, (0, Force(to=State.OPEN, until=None, who="ann", why="fraud")))
    assert granted(forced, 10, 1e6) == 0
    freed = after(forced, (1e6, Force(to=None, until=None, who="ann", why="over")))
    assert granted(freed, 10, 1e6) == 3


def test_breaker_is_probed_after_override_expires() -> None:
    forced = after(CLOSED, (0, Force(to=State.OPEN, until=later(600), who="ann", why="fraud")))
    assert granted(forced, 10, 599) == 0
    _, outputs = apply(forced, RequestGrants(count=10, holder="w"), later(601), LIMITS)
    assert [type(output) for output in outputs] == [Changed, Changed, Granted]


def test_forced_closed_ignores_failures_and_pauses() -> None:
    forced = after(OPEN, (1, Force(to=State.CLOSED, until=None, who="ann", why="we know better")))
    assert after(forced, (2, TRIP), (3, Pause(seconds=60.0, why="x", normal_rate=0.0))) == forced


def test_override_records_operator() -> None:
    _, outputs = apply(CLOSED, Force(to=State.OPEN, until=None, who="ann", why="fraud"), NOW, LIMITS)
    assert outputs == (Changed(before=State.CLOSED, after=State.OPEN, why="fraud", who="ann"),)


def test_tokens_are_issued_after_pause_is_cancelled() -> None:
    paused = after(recovering(), (20, Pause(seconds=60.0, why="429", normal_rate=0.0)))
    freed = after(paused, (30, Force(to=None, until=None, who="ann", why="they are back")))
    assert granted(freed, 1, 31) == 1


def test_the_rate_grows_after_a_long_pause_is_cancelled() -> None:
    pause = Pause(seconds=86_400.0, why="429", normal_rate=1.0)
    freed = after(CLOSED, (0, pause), (1, pause), (30, Force(to=None, until=None, who="ann", why="they are back")))
    assert freed.rate(later(30 + LIMITS.doubling_s), LIMITS) == pytest.approx(2 * freed.release_rate)


def test_automatic_mode_on_closed_breaker_changes_nothing() -> None:
    assert apply(CLOSED, Force(to=None, until=None, who="ann", why="x"), NOW, LIMITS) == (CLOSED, ())


def test_next_probe_time() -> None:
    assert CLOSED.next_probe() is None
    assert OPEN.next_probe() == later(2)
    assert after(OPEN, (1, Pause(seconds=60.0, why="x", normal_rate=0.0))).next_probe() == later(61)
    assert after(OPEN, (1, Force(to=State.OPEN, until=None, who="a", why="x"))).next_probe() is None


def test_lagging_clock_does_not_issue_tokens_twice() -> None:
    used, _ = apply(recovering(100.0), RequestGrants(count=1000, holder="w"), later(20), LIMITS)
    assert granted(after(used, (15, RequestGrants(count=1000, holder="v"))), 1000, 20) == 0
    assert used.tokens_at > NEVER


def test_repeated_pauses_lower_rate_to_a_quarter_at_most() -> None:
    breaker, at = recovering(100.0), 12.0
    for _ in range(20):
        breaker = after(breaker, (at, Pause(seconds=1.0, why="x", normal_rate=0.0)))
        at += 2.0
    assert breaker.release_rate == 25.0


@pytest.mark.parametrize("back_s", [3600.0, 86_400.0])
def test_setting_clock_back_does_not_block_calls(back_s: float) -> None:
    assert granted(OPEN, 10, -back_s) == LIMITS.permits
    assert granted(HALF_OPEN, 10, -back_s) == LIMITS.permits
    assert granted(recovering(100.0), 10, -back_s) > 0


def outage(breaker: Breaker, start: float, end: float) -> Breaker:
    """Open the breaker of a service whose normal rate is 3, and let a probe succeed at `end`."""
    half_open = after(breaker, (start, replace(TRIP, normal_rate=3.0)), (end, RequestGrants(count=1, holder="w")))
    return after(half_open, (end, probed(half_open.permits[0].id, succeeded=True)))


def drain(breaker: Breaker, start: int, end: int) -> Breaker:
    """Work on a backlog with workers that can make 100 calls per second, and that return their other grants."""
    for tick in range(start * 10 + 1, end * 10 + 1):
        breaker, outputs = apply(breaker, RequestGrants(count=30, holder="w"), later(tick / 10), LIMITS)
        count = sum(output.count for output in outputs if isinstance(output, Granted))
        breaker = after(breaker, (tick / 10, ReturnGrants(tokens=count - 10)))
    return breaker


def test_the_healthy_time_between_outages_does_not_prolong_the_recovery() -> None:
    second = outage(drain(outage(CLOSED, 0, 4), 4, 210), 210, 216)
    third = outage(drain(second, 216, 378), 378, 384)
    assert (second.steady_until, third.steady_until) == (later(216 + 30), later(384 + 30))


def test_two_outages_in_a_row_recover_like_one_of_their_total_length() -> None:
    assert outage(outage(CLOSED, 0, 4), 4, 10).steady_until == outage(CLOSED, 0, 10).steady_until == later(10 + 50)


@pytest.mark.parametrize("interruption", [TRIP, Force(to=State.OPEN, until=later(211), who="ann", why="maintenance")])
def test_a_recovery_resumes_near_the_rate_that_the_workers_reached(interruption: Trip | Force) -> None:
    draining = drain(outage(CLOSED, 0, 4), 4, 210)
    assert draining.rate(later(210), LIMITS) > 2000
    assert outage(after(draining, (210, interruption)), 210, 216).release_rate == pytest.approx(70, rel=0.02)


def test_each_failed_recovery_lowers_the_rate_until_it_is_that_of_a_first_recovery() -> None:
    breaker = drain(outage(CLOSED, 0, 4), 4, 210)
    rates = []
    for start in range(210, 250, 4):
        breaker = drain(outage(breaker, start, start + 3), start + 3, start + 4)
        rates.append(breaker.release_rate)
    assert rates == pytest.approx([max(3.75, 100 * 0.7**number) for number in range(1, 11)], rel=0.05)


def test_a_rate_that_was_still_growing_is_at_least_halved() -> None:
    growing = drain(outage(CLOSED, 0, 4), 4, 104)
    assert growing.rate(later(104), LIMITS) == pytest.approx(60)
    assert 20 < outage(growing, 104, 107).release_rate < 30


def test_a_closed_breaker_forgets_its_last_recovery() -> None:
    closed = after(drain(outage(recovering(), 12, 1000), 1000, 1060), (1060, BacklogMeasured(backlog=0)))
    again = outage(closed, 1100, 1110)
    assert (again.release_rate, again.steady_until) == (3.75, later(1110 + 50))
