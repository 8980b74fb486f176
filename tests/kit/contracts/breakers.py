"""Contract tests for circuit breaker stores. Subclasses provide a `breaker_store` fixture."""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from threading import Barrier

import pytest

from orderwright.application.pipeline.breakers.model import Breaker, BreakerStore, Changed, Force, Limits, Permit, State
from orderwright.application.pipeline.breakers.service_health import ServiceHealth
from orderwright.application.pipeline.breakers.shared_breakers import SharedBreakers
from orderwright.application.pipeline.breakers.state_machine import apply
from orderwright.domain.process.core.jobs import Job, JobKey, Step

AT = datetime(2026, 1, 31, 12, 0, 0, 123456, tzinfo=UTC)
OPENED = Changed(before=State.CLOSED, after=State.OPEN, why="20 of the last 20 calls failed")
FORCED = Changed(before=State.OPEN, after=State.OPEN, why="fraud", who="ann")
FULL_BREAKER = Breaker(
    dependency="payment",
    state=State.HALF_OPEN,
    since=AT,
    why="its time is over \x1b[31m",
    forced=True,
    forced_until=AT + timedelta(hours=1),
    failure_rate=0.75,
    troubled_since=AT - timedelta(hours=1),
    opened_at=AT - timedelta(minutes=1),
    openings=3,
    probe_at=AT,
    hold_until=AT,
    permits=(Permit(id=7, holder="w1", expires_at=AT), Permit(id=8, holder="w2", expires_at=AT)),
    issued=8,
    spare_permits=7,
    failed=1,
    normal_rate=12.5,
    release_rate=16.25,
    used_rate=14.5,
    steady_until=AT,
    tokens=0.5,
    tokens_at=AT,
)
TIMEOUT_S = 20.0


def run(number: int = 1) -> Job:
    return Job(JobKey(f"o-{number}", Step.AUTHORIZE), 1, number)


@contextmanager
def concurrent_runner(count: int) -> Iterator[Callable[[Callable[[int], int]], list[int]]]:
    """Yield a function that runs a callable in `count` threads, all starting together."""
    barrier = Barrier(count)

    def begin(function: Callable[[int], int], number: int) -> int:
        barrier.wait(TIMEOUT_S)
        return function(number)

    with ThreadPoolExecutor(count) as threads:
        yield lambda function: list(threads.map(lambda number: begin(function, number), range(count)))


class BreakerStoreContract:
    """Persistence and optimistic concurrency control of circuit breaker state."""

    def test_health_keeps_the_latest_success_and_the_first_failure_after_it(self, breaker_store: BreakerStore) -> None:
        def merge(**minutes: int) -> ServiceHealth:
            return breaker_store.merge_health({"carrier": health(**minutes)})["carrier"]

        def health(**minutes: int) -> ServiceHealth:
            return ServiceHealth(**{name: AT + timedelta(minutes=value) for name, value in minutes.items()})

        assert merge(failing_since=3) == health(failing_since=3)
        assert merge(failing_since=4) == health(failing_since=3)
        assert merge(succeeded_at=2) == health(succeeded_at=2, failing_since=3)
        assert merge(succeeded_at=6) == health(succeeded_at=6)
        assert merge(succeeded_at=1, failing_since=5) == health(succeeded_at=6)

    def test_a_successful_retry_restarts_the_streak_of_successes(self, breaker_store: BreakerStore) -> None:
        observations = [ServiceHealth(streak=5), ServiceHealth(retried_at=AT, streak=1), ServiceHealth(streak=2)]
        merged = [breaker_store.merge_health({"carrier": observed})["carrier"] for observed in observations]
        assert [(health.retried_at, health.streak) for health in merged] == [(None, 5), (AT, 1), (AT, 3)]

    def test_store_is_initially_empty(self, breaker_store: BreakerStore) -> None:
        now, breakers = breaker_store.read()
        assert breakers == {}
        assert now.tzinfo is not None

    def test_all_fields_round_trip(self, breaker_store: BreakerStore) -> None:
        assert breaker_store.compare_and_set(FULL_BREAKER, [], process="w1")
        stored = breaker_store.read()[1]["payment"]
        assert replace(stored, version=0, why=FULL_BREAKER.why) == FULL_BREAKER
        assert stored.version == 1

    def test_each_change_increments_the_version(self, breaker_store: BreakerStore) -> None:
        breaker_store.compare_and_set(FULL_BREAKER, [], process="w1")
        assert breaker_store.compare_and_set(
            replace(FULL_BREAKER, version=1, state=State.OPEN, permits=()), [], process="w1"
        )
        stored = breaker_store.read()[1]["payment"]
        assert (stored.version, stored.state, stored.permits) == (2, State.OPEN, ())

    @pytest.mark.parametrize("version", [0, 2])
    def test_change_with_the_wrong_version_is_rejected(self, breaker_store: BreakerStore, version: int) -> None:
        breaker_store.compare_and_set(FULL_BREAKER, [], process="w1")
        assert not breaker_store.compare_and_set(
            replace(FULL_BREAKER, version=version, state=State.OPEN), [OPENED], process="w2"
        )
        assert breaker_store.read()[1]["payment"].state is State.HALF_OPEN
        assert breaker_store.transitions() == []

    def test_update_of_a_missing_breaker_is_rejected(self, breaker_store: BreakerStore) -> None:
        assert not breaker_store.compare_and_set(replace(FULL_BREAKER, version=3), [OPENED], process="w2")
        assert breaker_store.read()[1] == {}

    def test_transitions_record_actor_time_and_reason(self, breaker_store: BreakerStore) -> None:
        before, _ = breaker_store.read()
        breaker_store.compare_and_set(FULL_BREAKER, [OPENED, FORCED], process="w1")
        forced, opened = breaker_store.transitions("payment")
        assert (opened.before, opened.after, opened.why, opened.who) == ("closed", "open", OPENED.why, "")
        assert (forced.why, forced.who, forced.process) == ("fraud", "ann", "w1")
        assert before <= opened.at <= forced.at

    def test_transitions_can_be_filtered_by_service(self, breaker_store: BreakerStore) -> None:
        breaker_store.compare_and_set(FULL_BREAKER, [OPENED], process="w1")
        breaker_store.compare_and_set(replace(FULL_BREAKER, dependency="mail"), [OPENED, FORCED], process="w1")
        assert [entry.dependency for entry in breaker_store.transitions(limit=2)] == ["mail", "mail"]
        assert [entry.dependency for entry in breaker_store.transitions("payment")] == ["payment"]

    def test_normal_rate_ignores_dips_and_spikes(self, breaker_store: BreakerStore) -> None:
        slot = int(breaker_store.read()[0].timestamp() // 2)
        counts = [20, 200, 200, 900, 30, 200, 200, 210]
        for age, count in enumerate(counts, start=1):
            breaker_store.add_call_counts({("payment", slot - age): count // 2, ("mail", slot - age): 1}, slot_s=2.0)
            breaker_store.add_call_counts({("payment", slot - age): count - count // 2}, slot_s=2.0)
        assert breaker_store.normal_rate("payment", slot_s=2.0) == 100.0

    def test_normal_rate_requires_three_completed_slots(self, breaker_store: BreakerStore) -> None:
        slot = int(breaker_store.read()[0].timestamp() // 2)
        breaker_store.add_call_counts(
            {("payment", slot - 1): 500, ("payment", slot - 2): 500, ("payment", slot + 60): 500}, slot_s=2.0
        )
        assert breaker_store.normal_rate("payment", slot_s=2.0) == 0.0
        assert breaker_store.normal_rate("mail", slot_s=2.0) == 0.0


class SharedBreakerContract:
    """Circuit breaker behavior when several processes share one store."""

    def test_half_open_permit_limit_holds_across_processes(self, breaker_store: BreakerStore) -> None:
        fleet = [SharedBreakers(breaker_store, process=f"w{number}", limits=LIMITS) for number in range(20)]
        self.open(breaker_store)
        for breakers in fleet:
            breakers.refresh()
        with concurrent_runner(20) as run_concurrently:
            granted = run_concurrently(lambda number: fleet[number].grant("payment", 10))
        assert sum(granted) == LIMITS.permits
        stored = breaker_store.read()[1]["payment"]
        assert (stored.state, len(stored.permits)) == (State.HALF_OPEN, LIMITS.permits)

    def test_half_open_permit_limit_holds_across_threads(self, breaker_store: BreakerStore) -> None:
        breakers = SharedBreakers(breaker_store, process="w", limits=LIMITS)
        self.open(breaker_store)
        breakers.refresh()
        with concurrent_runner(20) as run_concurrently:
            assert sum(run_concurrently(lambda _: breakers.grant("payment", 10))) == LIMITS.permits

    def test_concurrent_failures_open_the_breaker_once(self, breaker_store: BreakerStore) -> None:
        fleet = [SharedBreakers(breaker_store, process=f"w{number}", limits=LIMITS) for number in range(10)]

        def fail(number: int) -> int:
            for order in range(LIMITS.minimum_calls):
                fleet[number].report("payment", run(order), ConnectionError("refused"), 0.0)
            return 0

        with concurrent_runner(10) as run_concurrently:
            run_concurrently(fail)
        assert [(entry.before, entry.after) for entry in breaker_store.transitions()] == [(State.CLOSED, State.OPEN)]

    def test_permits_of_a_crashed_process_expire(self, breaker_store: BreakerStore) -> None:
        crashed, survivor = (
            SharedBreakers(breaker_store, process=name, limits=SHORT_PERMITS, refresh_interval_s=0.0)
            for name in ("died", "lives")
        )
        self.open(breaker_store)
        crashed.refresh()
        assert crashed.grant("payment", 10) == SHORT_PERMITS.permits
        deadline = time.monotonic() + TIMEOUT_S
        granted = 0
        while not granted and time.monotonic() < deadline:
            survivor.refresh()
            granted = survivor.grant("payment", 10)
        assert granted == SHORT_PERMITS.permits

    def test_successful_probes_are_counted_across_processes(self, breaker_store: BreakerStore) -> None:
        first, second = (
            SharedBreakers(breaker_store, process=name, limits=LIMITS, refresh_interval_s=0.0)
            for name in ("one", "other")
        )
        self.open(breaker_store)
        for number, breakers in enumerate((first, second)):
            breakers.refresh()
            assert breakers.grant("payment", 1) == 1
            breakers.admit("payment", run(number))
        for number, breakers in enumerate((first, second)):
            breakers.report("payment", run(number), None, 0.0)
        assert breaker_store.read()[1]["payment"].state is State.RECOVERING

    def test_rate_limit_tokens_are_shared_across_processes(
        self, breaker_store: BreakerStore, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(breaker_store, "count_waiting", lambda _, limit: limit)
        now, _ = breaker_store.read()
        rate, skew_s = 200.0, 0.1  # each process estimates the store's clock from its last response
        state = Breaker(
            dependency="payment",
            state=State.RECOVERING,
            since=now,
            release_rate=rate,
            steady_until=now + timedelta(hours=1),
            tokens_at=now,
        )
        breaker_store.compare_and_set(state, [], process="w")
        fleet = [SharedBreakers(breaker_store, process=f"w{number}", refresh_interval_s=0.0) for number in range(8)]
        for breakers in fleet:
            breakers.refresh()
        with concurrent_runner(8) as run_concurrently:
            granted = sum(run_concurrently(lambda number: sum(fleet[number].grant("payment", 5) for _ in range(20))))
        elapsed_s = (breaker_store.read()[0] - now).total_seconds()
        assert granted <= rate * (elapsed_s + skew_s) + 1

    @staticmethod
    def open(breaker_store: BreakerStore) -> None:
        """Force the breaker open, then clear the override so that it can be probed immediately."""
        now, _ = breaker_store.read()
        breaker = Breaker(dependency="payment")
        for to in (State.OPEN, None):
            breaker, _ = apply(breaker, Force(to=to, until=None, who="ann", why="x"), now, SHORT_PERMITS)
        assert breaker_store.compare_and_set(breaker, [], process="test")


LIMITS = Limits()
SHORT_PERMITS = Limits(permit_s=0.3)
