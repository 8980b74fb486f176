"""Tests of circuit breakers shared between processes, using a fake clock."""

from datetime import timedelta
from itertools import pairwise
from typing import Any

import pytest

from orderwright.application.pipeline.breakers.model import Limits, State
from orderwright.application.pipeline.breakers.shared_breakers import SharedBreakers
from orderwright.domain.errors import (
    BreakerOpen,
    CommandRefused,
    InsufficientFunds,
    KeyExpired,
    Poison,
    RateLimited,
    Transient,
    Unavailable,
)
from tests.kit.breaker_fleet import (
    LIMITS,
    REPLAYED_ERROR,
    SERVER_ERROR,
    UNREACHABLE,
    Fleet,
    calls,
    half_open,
    open_breaker,
    run,
)
from tests.kit.logs import capture_logs


@pytest.fixture
def fleet() -> Fleet:
    return Fleet()


def test_closed_breaker_needs_no_round_trips(fleet: Fleet) -> None:
    breakers = fleet.process()
    before = fleet.round_trips
    calls(breakers, 500)
    assert fleet.round_trips == before
    assert breakers.limited() == frozenset()


def test_breaker_opens_for_all_processes(fleet: Fleet) -> None:
    first, second = fleet.process("one"), fleet.process("other")
    open_breaker(fleet, first)
    fleet.seconds += 0.5
    second.refresh()
    for breakers in (first, second):
        assert breakers.limited() == {"payment"}
        assert breakers.grant("payment", 10) == 0
        with pytest.raises(BreakerOpen) as caught:
            breakers.admit("payment", run())
        assert caught.value.dependency == "payment"
        breakers.admit("carrier", run())


def test_failed_call_triggers_early_refresh(fleet: Fleet) -> None:
    first, second = fleet.process("one"), fleet.process("other")
    open_breaker(fleet, first)
    second.report("payment", run(), SERVER_ERROR, 0.0)
    fleet.seconds += 0.06
    second.refresh()
    assert second.limited() == {"payment"}


@pytest.mark.parametrize(
    "error", [SERVER_ERROR, Unavailable("x"), Transient("x"), Poison("garbage"), ValueError("a slip")]
)
def test_errors_count_as_failures(fleet: Fleet, error: Exception) -> None:
    calls(fleet.process(), LIMITS.minimum_calls, error)
    assert fleet.state() is State.OPEN


@pytest.mark.parametrize("error", [CommandRefused("no"), KeyExpired("x"), None])
def test_rejections_count_as_successes(fleet: Fleet, error: Exception | None) -> None:
    calls(fleet.process(), 200, error)
    assert fleet.state() is State.CLOSED


def test_an_empty_wallet_does_not_open_the_breaker(fleet: Fleet) -> None:
    calls(fleet.process(), 200, InsufficientFunds("empty", retry_after_s=300))
    assert fleet.state() is State.CLOSED


def test_replayed_error_does_not_affect_breaker(fleet: Fleet) -> None:
    breakers = fleet.process()
    calls(breakers, 200, REPLAYED_ERROR)
    assert fleet.state() is State.CLOSED
    open_breaker(fleet, breakers)
    half_open(fleet, breakers)
    calls(breakers, LIMITS.permits, REPLAYED_ERROR)
    assert fleet.state() is State.HALF_OPEN
    assert breakers.grant("payment", 10) == LIMITS.permits, "the permits were used up"


def test_slow_responses_open_breaker(fleet: Fleet) -> None:
    breakers = fleet.process(limits=Limits(slow_s=4.0))
    fleet.seconds += 10
    calls(breakers, LIMITS.minimum_calls, elapsed_s=4.0)
    assert fleet.state() is State.OPEN


def test_closing_excludes_outage_from_retry_deadlines(fleet: Fleet) -> None:
    breakers = fleet.process()
    open_breaker(fleet, breakers)
    began = fleet.now()
    half_open(fleet, breakers)
    calls(breakers, 1)
    fleet.seconds += 100
    breakers.refresh()
    assert fleet.state() is State.CLOSED
    assert breakers.cached("payment").outage_time(began, fleet.now() + timedelta(days=1)) == fleet.now() - began


def test_half_open_admits_only_jobs_with_permits(fleet: Fleet) -> None:
    breakers = fleet.process()
    open_breaker(fleet, breakers)
    assert half_open(fleet, breakers) == LIMITS.permits
    for number in range(LIMITS.permits):
        breakers.admit("payment", run(number))
    with pytest.raises(BreakerOpen):
        breakers.admit("payment", run(99))


def start_slow_probes(fleet: Fleet) -> tuple[SharedBreakers, SharedBreakers]:
    """Return a process that runs all probes, each with a time limit of 600 seconds, and another process."""
    limits = Limits(slow_services={"payment": 600.0})
    holder = fleet.process(limits=limits)
    open_breaker(fleet, holder)
    for number in range(half_open(fleet, holder)):
        holder.admit("payment", run(number))
    return holder, fleet.process(limits=limits)


def grants_during(fleet: Fleet, seconds: int, *processes: SharedBreakers) -> int:
    """Let these processes ask for grants every second, and return how many they get."""
    granted = 0
    for _ in range(seconds):
        fleet.seconds += 1
        for breakers in processes:
            breakers.refresh()
            granted += breakers.grant("payment", 10)
    return granted


@pytest.mark.parametrize("stops_after_s", [0, 200])
@pytest.mark.parametrize("has_failed_probe", [False, True])
def test_probes_resume_soon_after_their_process_stops(fleet: Fleet, stops_after_s: int, has_failed_probe: bool) -> None:
    holder, other = start_slow_probes(fleet)
    if has_failed_probe:
        holder.report("payment", run(0), UNREACHABLE, 0.0)
    assert grants_during(fleet, stops_after_s, holder, other) == 0
    assert grants_during(fleet, 35, other) == LIMITS.permits


def test_a_slow_probe_can_succeed_long_after_another_has_failed(fleet: Fleet) -> None:
    holder, other = start_slow_probes(fleet)
    holder.report("payment", run(0), UNREACHABLE, 0.0)
    assert grants_during(fleet, 500, holder, other) == 0
    holder.report("payment", run(1), None, 500.0)
    assert fleet.state() is State.RECOVERING


def test_a_process_renews_its_permits_with_few_writes_until_the_time_limit(fleet: Fleet) -> None:
    holder, other = start_slow_probes(fleet)
    assert grants_during(fleet, 599, holder, other) == 0
    assert other.cached("payment").version < 50
    assert grants_during(fleet, 2, holder, other) == LIMITS.permits


def test_successful_probes_release_backlog_at_limited_rate(fleet: Fleet) -> None:
    breakers = fleet.process()
    fleet.backlog = 1000
    open_breaker(fleet, breakers)
    half_open(fleet, breakers)
    calls(breakers, 1)
    assert fleet.state() is State.RECOVERING
    fleet.seconds += 1.0
    assert breakers.grant("payment", 100) == 1
    breakers.admit("payment", run(7))
    with pytest.raises(BreakerOpen):
        breakers.admit("payment", run(8))


def test_failed_probes_reopen_breaker(fleet: Fleet) -> None:
    breakers = fleet.process()
    open_breaker(fleet, breakers)
    half_open(fleet, breakers)
    calls(breakers, 3, UNREACHABLE)
    assert fleet.state() is State.OPEN
    assert breakers.grant("payment", 10) == 0


def test_only_a_limited_number_of_new_jobs_pass_on_their_permits(fleet: Fleet) -> None:
    breakers = fleet.process()
    open_breaker(fleet, breakers)
    granted = half_open(fleet, breakers, wanted=1)
    probes = 0
    while granted:
        calls(breakers, 1, SERVER_ERROR)
        probes += 1
        granted = breakers.grant("payment", 1)
    assert (probes, fleet.state()) == (LIMITS.spare_permits + 1, State.OPEN)


def test_a_slow_probe_is_a_failed_probe(fleet: Fleet) -> None:
    breakers = fleet.process(limits=Limits(slow_s=4.0))
    open_breaker(fleet, breakers)
    half_open(fleet, breakers)
    calls(breakers, 3, elapsed_s=5.0)
    assert fleet.state() is State.OPEN


def test_service_with_its_own_timeout_recovers_through_slow_probes(fleet: Fleet) -> None:
    breakers = fleet.process(limits=Limits(slow_s=4.0, slow_services={"payment": 65.0}))
    open_breaker(fleet, breakers)
    half_open(fleet, breakers)
    calls(breakers, 1, elapsed_s=30.0)
    assert fleet.state() in {State.RECOVERING, State.CLOSED}


def test_calls_started_before_state_change_are_ignored(fleet: Fleet) -> None:
    breakers = fleet.process()
    fleet.backlog = 1000
    open_breaker(fleet, breakers)
    half_open(fleet, breakers)
    calls(breakers, 1)
    fleet.seconds += 1.0
    for number in range(100):
        breakers.report("payment", run(number), UNREACHABLE, 1.5)
    assert fleet.state() is State.RECOVERING


def test_unused_permits_are_available_to_other_processes(fleet: Fleet) -> None:
    first, second = fleet.process("one"), fleet.process("other")
    open_breaker(fleet, first)
    assert half_open(fleet, first) == 3
    first.return_unused("payment", 2)
    second.refresh()
    assert second.grant("payment", 10) == 2


def test_breaker_closes_when_backlog_is_empty(fleet: Fleet) -> None:
    breakers = fleet.process()
    fleet.backlog = 1000
    open_breaker(fleet, breakers)
    half_open(fleet, breakers)
    calls(breakers, 1)
    fleet.seconds += 1.0
    breakers.refresh()
    assert fleet.state() is State.RECOVERING
    fleet.backlog = 0
    fleet.seconds += 1.0
    breakers.refresh()
    assert breakers.limited() == frozenset()


def test_retry_after_pauses_all_processes(fleet: Fleet) -> None:
    first, second = fleet.process("one"), fleet.process("other")
    fleet.backlog = 100
    for _ in range(2):  # two concurrent calls
        first.report("payment", run(), RateLimited("status 429", retry_after_s=120.0), 0.1)
    fleet.seconds += 119.0
    second.refresh()
    assert second.limited() == {"payment"}
    assert second.grant("payment", 10) == 0
    with pytest.raises(BreakerOpen):
        second.admit("payment", run())
    fleet.seconds += 2.0
    second.refresh()
    assert second.grant("payment", 10) == 1


def test_rate_limited_probe_returns_its_permit(fleet: Fleet) -> None:
    breakers = fleet.process()
    open_breaker(fleet, breakers)
    assert half_open(fleet, breakers) == 3
    calls(breakers, 1, RateLimited("status 429", retry_after_s=60.0))
    fleet.seconds += 61.0
    breakers.refresh()
    assert breakers.grant("payment", 10) == 3


def test_normal_rate_is_measured_while_closed(fleet: Fleet) -> None:
    breakers = fleet.process()
    fleet.backlog = 10_000
    for _ in range(200):
        calls(breakers, 10)
        fleet.seconds += 0.1
        breakers.refresh()
    open_breaker(fleet, breakers)
    half_open(fleet, breakers)
    calls(breakers, 1)
    fleet.seconds += 1.0
    assert breakers.grant("payment", 1000) == pytest.approx(100 * LIMITS.release_factor * LIMITS.burst_s, abs=1)


def test_call_with_status_lookup_uses_two_tokens(fleet: Fleet) -> None:
    breakers = fleet.process()
    fleet.backlog = 1000
    open_breaker(fleet, breakers)
    half_open(fleet, breakers)
    calls(breakers, 1)
    admitted = 0
    for number in range(100):
        fleet.seconds += 1.0
        if breakers.grant("payment", 10):
            breakers.admit("payment", run(number), 2)
            admitted += 1
        if fleet.seconds > 1000 + 15:
            break
    assert admitted == pytest.approx(6, abs=1)


def test_breaker_uses_local_state_while_store_is_down(fleet: Fleet) -> None:
    breakers = fleet.process()
    fleet.store_down = True
    fleet.seconds += 1.0
    breakers.refresh()
    calls(breakers, LIMITS.minimum_calls, SERVER_ERROR)
    with pytest.raises(BreakerOpen):
        breakers.admit("payment", run())
    assert half_open(fleet, breakers) == LIMITS.permits


def test_local_trip_is_stored_when_store_recovers(fleet: Fleet) -> None:
    breakers = fleet.process()
    fleet.store_down = True
    for number in range(LIMITS.minimum_calls):
        breakers.report("payment", run(number), SERVER_ERROR, 0.0)
    fleet.store_down = False
    fleet.seconds += 0.5
    breakers.refresh()
    assert fleet.state() is State.OPEN


def test_stored_state_overrides_local_pause(fleet: Fleet) -> None:
    breakers = fleet.process()
    fleet.store_down = True
    calls(breakers, 1, RateLimited("status 429", retry_after_s=600.0))
    assert breakers.limited() == {"payment"}
    fleet.store_down = False
    fleet.seconds += 0.5
    breakers.refresh()
    assert breakers.limited() == frozenset()


def test_state_lost_in_failover_is_dropped_from_cache(fleet: Fleet) -> None:
    breakers = fleet.process()
    open_breaker(fleet, breakers)
    fleet.store.lose_everything()
    fleet.seconds += 1
    breakers.refresh()
    assert breakers.limited() == frozenset()
    open_breaker(fleet, breakers)


def test_stale_read_does_not_overwrite_newer_state(fleet: Fleet) -> None:
    breakers = fleet.process()
    open_breaker(fleet, breakers)
    fleet.seconds += LIMITS.open_s + 1
    fleet.store.after_read = lambda: breakers.grant("payment", 1)
    breakers.refresh()
    breakers.admit("payment", run())


def test_every_process_logs_transitions(fleet: Fleet) -> None:
    first, second = fleet.process("one"), fleet.process("other")
    for breakers in (first, second):
        with capture_logs() as logs:
            if breakers is first:
                open_breaker(fleet, first)
            fleet.seconds += 0.5
            breakers.refresh()
        (entry,) = [entry for entry in logs if entry["event"] == "breaker"]
        fields: dict[str, Any] = {key: entry[key] for key in ("dependency", "before", "after", "reason")}
        assert fields == {
            "dependency": "payment",
            "before": "closed",
            "after": "open",
            "reason": "20 of the last 20 calls failed",
        }


@pytest.mark.parametrize("refreshes_first", [False, True])
def test_the_history_has_no_gap_after_a_change_during_a_store_outage(fleet: Fleet, refreshes_first: bool) -> None:
    breakers = fleet.process()
    open_breaker(fleet, breakers)
    half_open(fleet, breakers)
    fleet.store_down, fleet.backlog = True, 1000
    calls(breakers, 1)
    fleet.store_down = False
    for _ in range(2):
        fleet.seconds += 1
        if refreshes_first:
            breakers.refresh()
        assert bool(breakers.grant("payment", 1)) is not refreshes_first

    history = [(row.before, row.after) for row in reversed(fleet.store.transitions())]
    states = [State.CLOSED, State.OPEN, State.HALF_OPEN, *([] if refreshes_first else [State.RECOVERING])]
    assert (history, fleet.state()) == (list(pairwise(states)), states[-1])


def test_store_outage_is_logged_once(fleet: Fleet) -> None:
    breakers = fleet.process()
    fleet.store_down = True
    with capture_logs() as logs:
        for _ in range(5):
            fleet.seconds += 1.0
            breakers.refresh()
    assert [entry["event"] for entry in logs] == ["database unavailable; circuit breakers are using local state"]


def test_service_without_breaker_is_never_limited(fleet: Fleet) -> None:
    breakers = fleet.process()
    for number in range(100):
        breakers.report("nobody", run(number), SERVER_ERROR, 0.0)
    breakers.admit("nobody", run())
    assert breakers.grant("nobody", 7) == 7
