"""Test retry decisions, backoff and the retry budget."""

from collections.abc import Callable
from datetime import datetime, timedelta
from math import inf
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.pipeline.breakers.model import Breaker, State
from orderwright.application.pipeline.engine.retry import (
    GiveUp,
    Retry,
    RetryDecider,
    RetryPolicy,
    RetryTable,
    is_unexpected,
)
from orderwright.domain.errors import (
    BreakerOpen,
    CommandRefused,
    KeyExpired,
    OrderwrightError,
    OutcomeUnknown,
    Poison,
    RateLimited,
    Transient,
    Unavailable,
    UnknownEvent,
)
from orderwright.domain.process.core.jobs import Job, JobKey, Step
from orderwright.workers.step_worker.retry_budget import RetryBudget
from tests.kit.orders import NOON

POLICY = RetryPolicy(attempts=5, base_s=1.0, cap_s=10.0)


def half() -> float:
    return 0.5


def decide(error: Exception, attempts: int = 1, random: Callable[[], float] = half) -> Retry | GiveUp:
    run = Job(JobKey("o1", Step.RISK), attempts, 1)
    return RetryDecider(retries=RetryTable(default=POLICY), random=random).decide(error, run, NOON)


def expect_retry(error: Exception, attempts: int = 1, random: Callable[[], float] = half) -> Retry:
    decision = decide(error, attempts, random)
    assert isinstance(decision, Retry)
    return decision


def test_unreachable_service_uses_no_attempt() -> None:
    decision = expect_retry(Unavailable("no route"))
    assert (decision.keep_attempt, decision.unknown) == (False, False)


@given(attempts=st.integers(1, 10_000))
def test_unreachable_service_is_retried_indefinitely(attempts: int) -> None:
    assert isinstance(decide(Unavailable("no route"), attempts), Retry)


def test_transient_error_uses_an_attempt() -> None:
    decision = expect_retry(Transient("busy"))
    assert (decision.keep_attempt, decision.unknown) == (True, False)


@pytest.mark.parametrize("error", [OutcomeUnknown("lost"), ZeroDivisionError("anything")])
def test_unknown_outcome_is_recorded_on_retry_and_on_giving_up(error: Exception) -> None:
    assert expect_retry(error).unknown
    assert decide(error, 5) == GiveUp(reason=f"{type(error).__name__}: {error}", unknown=True)


@pytest.mark.parametrize("error", [Transient("x"), OutcomeUnknown("x"), ZeroDivisionError("x")])
@pytest.mark.parametrize(("attempts", "decision"), [(4, Retry), (5, GiveUp), (6, GiveUp)])
def test_retries_stop_at_the_attempt_limit(error: Exception, attempts: int, decision: type) -> None:
    assert isinstance(decide(error, attempts), decision)


@pytest.mark.parametrize("error", [Poison("x"), CommandRefused("x"), UnknownEvent(type="t", schema=1)])
def test_permanent_error_is_not_retried(error: OrderwrightError) -> None:
    assert decide(error) == GiveUp(reason=f"{type(error).__name__}: {error}", is_permanent=True)


@pytest.mark.slow
def test_backoff_grows_up_to_the_cap() -> None:
    waits = [expect_retry(Transient("x"), attempts).due_in for attempts in (1, 2, 3, 4)]
    assert waits == [timedelta(seconds=0.05 + half) for half in (1.0, 2.0, 4.0, 5.0)]


@given(attempts=st.integers(1, 4), jitter=st.floats(0, 1, exclude_max=True))
def test_backoff_uses_full_jitter(attempts: int, jitter: float) -> None:
    decision = expect_retry(Transient("x"), attempts, lambda: jitter)
    assert decision.due_in == timedelta(seconds=0.05 + min(10.0, 2.0**attempts) * jitter)


@given(attempts=st.integers(1, 4), jitter=st.floats(0, 1, exclude_max=True), retry_after=st.floats(0, 10_000))
def test_retry_after_is_the_minimum_delay_up_to_five_minutes(attempts: int, jitter: float, retry_after: float) -> None:
    decision = expect_retry(Transient("x", retry_after_s=retry_after), attempts, lambda: jitter)
    assert timedelta(seconds=min(retry_after, 300)) <= decision.due_in <= timedelta(minutes=5)


@pytest.mark.parametrize("kind", [RateLimited, Transient, OutcomeUnknown])
def test_a_retry_before_the_requested_time_uses_no_attempt(kind: type[Transient]) -> None:
    decision = decider().decide(kind("later", retry_after_s=86_400), make_run(4, since=NOON), NOON)
    assert isinstance(decision, Retry)
    assert (decision.due_in, decision.keep_attempt) == (timedelta(minutes=5), False)


def test_a_long_retry_after_ends_at_the_retry_deadline_unless_it_is_a_rate_limit() -> None:
    job = make_run(2, since=NOON - timedelta(days=2))
    assert isinstance(decider().decide(Transient("later", retry_after_s=3600), job, NOON), GiveUp)
    assert isinstance(decider().decide(RateLimited("later", retry_after_s=3600), job, NOON), Retry)


@pytest.mark.parametrize("retry_after", [inf, 1e300, -5.0])
def test_extreme_retry_after_is_clamped(retry_after: float) -> None:
    assert timedelta(0) < expect_retry(Transient("x", retry_after_s=retry_after)).due_in < timedelta(days=2)


@given(text=st.text(max_size=2_000))
def test_reason_is_printable_and_encodable(text: str) -> None:
    reason = expect_retry(Transient(text + "\x00\ud800\n")).reason
    assert reason.isprintable()
    reason.encode()


def recovering(dependency: str) -> Breaker:
    return Breaker(dependency=dependency, state=State.RECOVERING, troubled_since=NOON - timedelta(days=2))


def decider(**rules: Any) -> RetryDecider:
    return RetryDecider(**{"retries": RetryTable(default=POLICY), "random": half, **rules})


def make_run(attempts: int = 1, step: Step = Step.CAPTURE, *, since: datetime | None = None, crashes: int = 0) -> Job:
    return Job(JobKey("o1", step), attempts, 1, crashes, since)


def test_policy_falls_back_from_step_to_service_to_default() -> None:
    by_step, by_service, common = RetryPolicy(attempts=1), RetryPolicy(attempts=2), RetryPolicy(attempts=3)
    table = RetryTable(default=common, overrides={"capture": by_step, "payment": by_service})
    assert [table.of(step) for step in (Step.CAPTURE, Step.VOID, Step.LABEL, Step.ALLOCATE)] == [
        by_step,
        by_service,
        common,
        common,
    ]


@pytest.mark.parametrize(("age_s", "decision"), [(59, Retry), (61, GiveUp)])
def test_retries_stop_at_the_deadline(age_s: int, decision: type) -> None:
    policy = RetryPolicy(attempts=100, deadline_s=60.0)
    run = make_run(2, since=NOON - timedelta(seconds=age_s))
    assert isinstance(decider(retries=RetryTable(default=policy)).decide(Transient("x"), run, NOON), decision)


@pytest.mark.parametrize("error", [Transient("x"), OutcomeUnknown("x"), ZeroDivisionError("x")])
def test_failure_uses_no_attempt_while_the_breaker_is_not_closed(error: Exception) -> None:
    decision = decider(breaker=recovering).decide(
        error, make_run(99, since=NOON - timedelta(days=99))._replace(suspects_outage=True), NOON
    )
    assert isinstance(decision, Retry)
    assert not decision.keep_attempt


@pytest.mark.parametrize(("age_hours", "decision"), [(71, Retry), (73, GiveUp)])
def test_the_deadline_excludes_an_outage(age_hours: int, decision: type) -> None:
    run = make_run(2, since=NOON - timedelta(hours=age_hours))
    assert isinstance(decider(breaker=recovering).decide(Transient("x"), run, NOON), decision)


def test_a_job_that_is_at_fault_uses_attempts_regardless_of_the_breaker() -> None:
    in_recovery = decider(breaker=recovering)
    decision = in_recovery.decide(OutcomeUnknown("x"), make_run(), NOON)
    assert isinstance(decision, Retry)
    assert decision.keep_attempt
    assert isinstance(in_recovery.decide(OutcomeUnknown("x"), make_run(99), NOON), GiveUp)
    assert isinstance(in_recovery.decide(Unavailable("nobody there"), make_run(99), NOON), Retry)


def test_replayed_error_response_uses_an_attempt_regardless_of_the_breaker() -> None:
    """Otherwise a shop with no other payments would retry forever."""
    error = OutcomeUnknown("x", remembered=True)
    decision = decider(breaker=recovering).decide(error, make_run(), NOON)
    assert isinstance(decision, Retry)
    assert decision.keep_attempt
    assert isinstance(
        decider(breaker=recovering).decide(error, make_run(99)._replace(suspects_outage=True), NOON), GiveUp
    )


def test_permanent_error_is_not_retried_regardless_of_the_breaker() -> None:
    assert decider(breaker=recovering).decide(Poison("x"), make_run(), NOON) == GiveUp(
        reason="Poison: x", is_permanent=True
    )


def test_open_breaker_parks_the_job_without_backoff() -> None:
    decision = decider().decide(BreakerOpen("payment"), make_run(99), NOON)
    assert isinstance(decision, Retry)
    assert (decision.parked_on, decision.keep_attempt, decision.due_in) == ("payment", False, timedelta(0))


def test_rate_limited_job_is_delayed_without_using_an_attempt() -> None:
    decision = decider().decide(RateLimited("429", retry_after_s=30.0), make_run(99), NOON)
    assert isinstance(decision, Retry)
    assert (decision.keep_attempt, decision.due_in >= timedelta(seconds=30)) == (False, True)


def test_retry_over_budget_waits_longer_without_using_an_attempt() -> None:
    within = decider().decide(Transient("x"), make_run(), NOON)
    beyond = decider(may_retry=lambda _dependency: False).decide(Transient("x"), make_run(since=NOON), NOON)
    assert isinstance(within, Retry)
    assert isinstance(beyond, Retry)
    assert (within.keep_attempt, beyond.keep_attempt) == (True, False)
    assert beyond.due_in >= timedelta(seconds=POLICY.cap_s / 2) > within.due_in


def test_retry_budget_is_ignored_while_the_breaker_is_not_closed() -> None:
    outage: dict[str, Any] = {"may_retry": lambda _dependency: False, "breaker": recovering}
    decision = decider(**outage).decide(Unavailable("refused"), make_run(), NOON)
    assert isinstance(decision, Retry)
    assert (decision.keep_attempt, decision.due_in < timedelta(seconds=POLICY.cap_s / 2)) == (False, True)


def test_expired_idempotency_key_means_an_unknown_outcome() -> None:
    decision = decider().decide(KeyExpired("forgotten"), make_run(), NOON)
    assert isinstance(decision, GiveUp)
    assert decision.unknown


@pytest.mark.parametrize(
    ("crashes", "step", "unknown"), [(5, Step.RISK, None), (6, Step.RISK, True), (6, Step.CLOSE, False)]
)
def test_job_is_dead_lettered_after_more_than_five_crashes(crashes: int, step: Step, unknown: bool | None) -> None:
    decision = decider().crashed(make_run(step=step, crashes=crashes))
    assert (decision.unknown if decision else None) == unknown


class Clock:
    now = 0.0

    def __call__(self) -> float:
        return self.now


def test_retry_budget_is_a_fraction_of_calls_plus_a_minimum() -> None:
    budget = RetryBudget(Clock(), share=0.1, floor=2)
    for _ in range(50):
        budget.record_call("payment")
    assert [budget.may_retry("payment") for _ in range(8)] == [True] * 7 + [False]
    assert [budget.may_retry("carrier") for _ in range(3)] == [True, True, False]


def test_retry_budget_keeps_only_the_last_minute_even_if_no_job_retries() -> None:
    clock = Clock()
    budget = RetryBudget(clock, share=0.1, floor=0)
    for second in range(3600):
        clock.now = second
        budget.record_call("payment")
    assert budget._calls["payment"].total() == 60


def test_retry_budget_recovers_after_a_minute() -> None:
    clock = Clock()
    budget = RetryBudget(clock, share=0.0, floor=1)
    assert budget.may_retry("mail")
    clock.now = 49.0
    assert not budget.may_retry("mail")
    clock.now = 61.0
    assert budget.may_retry("mail")


def test_unexpected_error_names_its_frames_without_values() -> None:
    def buy_label(customs: dict[str, str]) -> str:
        return customs["tariff"]

    with pytest.raises(KeyError) as caught:
        buy_label({"name": "Ada"})
    reason, line = decide(caught.value).reason, buy_label.__code__.co_firstlineno + 1
    assert reason.startswith(f"KeyError: 'tariff' (raised at test_retry.py:{line} in buy_label, from ")
    assert is_unexpected(reason)
    assert "Ada" not in reason
