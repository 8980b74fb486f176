"""Tests of operator actions on circuit breakers: status, history and manual overrides."""

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

import pytest

from orderwright.application.pipeline.breakers.model import Limits, State
from orderwright.application.pipeline.breakers.operator_actions import BreakerControl, BreakerView
from orderwright.application.pipeline.breakers.shared_breakers import SharedBreakers
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.core.jobs import Job, JobKey, Step
from tests.kit.memory.breakers import MemoryBreakers

START = datetime(2026, 1, 31, 12, 0, tzinfo=UTC)
LIMITS = Limits()


class Harness:
    """A `BreakerControl` and one worker's breakers, sharing a store and a fake clock."""

    def __init__(self) -> None:
        self.seconds = 0.0
        self.store = MemoryBreakers(lambda: START + timedelta(seconds=self.seconds), self.waiting)
        self.control = BreakerControl(self.store, LIMITS, process="cli")
        self.breakers = SharedBreakers(
            self.store, process="w1", clock=lambda: self.seconds, random=lambda: 0.5, refresh_interval_s=0.0
        )

    @staticmethod
    def waiting(steps: Sequence[Step], limit: int) -> int:
        return min(limit, 12 if Step.CAPTURE in steps else 0)

    def view(self, name: str = "payment") -> BreakerView:
        return next(view for view in self.control.view() if view.dependency == name)

    def force(self, to: State | None, lasting: timedelta | None = None) -> int:
        return len(self.control.force("payment", to, duration=lasting, who="cli:ann", why="fraud"))

    def advance(self, seconds: float) -> None:
        self.seconds += seconds
        self.breakers.refresh()

    def fail(self) -> None:
        for number in range(LIMITS.minimum_calls):
            self.breakers.report("payment", run(number), ConnectionError("refused"), 0.0)


def run(number: int) -> Job:
    return Job(JobKey(f"o-{number}", Step.CAPTURE), 1, number)


@pytest.fixture
def harness() -> Harness:
    return Harness()


def test_view_includes_breakers_that_never_opened(harness: Harness) -> None:
    assert [view.dependency for view in harness.control.view()] == ["carrier", "mail", "payment", "risk", "warehouse"]
    view = harness.view("mail")
    assert (view.state, view.since, view.waiting, view.next_probe) == (State.CLOSED, None, 0, None)


def test_open_breaker_shows_reason_and_next_probe(harness: Harness) -> None:
    harness.fail()
    view = harness.view()
    assert (view.state, view.since, view.why) == (State.OPEN, START, "20 of the last 20 calls failed")
    assert (view.failure_rate, view.waiting, view.permits_out) == (1.0, 12, 0)
    assert view.next_probe == START + timedelta(seconds=LIMITS.open_s)


def test_issued_permits_are_counted_until_they_expire(harness: Harness) -> None:
    harness.fail()
    harness.advance(3)
    harness.breakers.grant("payment", 2)
    assert (harness.view().state, harness.view().permits_out) == (State.HALF_OPEN, 2)
    harness.advance(LIMITS.permit_s + 1)
    assert harness.view().permits_out == 0


def test_forced_open_applies_to_workers_until_cleared(harness: Harness) -> None:
    assert harness.force(State.OPEN) == 1
    harness.advance(1e6)
    assert harness.breakers.limited() == {"payment"}
    assert harness.breakers.grant("payment", 10) == 0
    assert harness.view().forced
    harness.force(None)
    harness.advance(1)
    assert harness.breakers.grant("payment", 10) == LIMITS.permits


def test_forced_closed_ignores_failures(harness: Harness) -> None:
    harness.force(State.CLOSED)
    harness.advance(1)
    harness.fail()
    harness.fail()
    assert harness.breakers.limited() == frozenset()
    assert harness.view().state is State.CLOSED


def test_timed_override_expires(harness: Harness) -> None:
    harness.force(State.OPEN, timedelta(minutes=10))
    assert harness.view().next_probe == START + timedelta(minutes=10)
    harness.advance(601)
    assert not harness.view().forced
    assert harness.breakers.grant("payment", 10) == LIMITS.permits


def test_breaker_can_open_after_forced_closed_expires(harness: Harness) -> None:
    harness.force(State.CLOSED, timedelta(minutes=10))
    harness.advance(601)
    harness.fail()
    assert harness.view().state is State.OPEN


def test_history_records_operator_and_reason(harness: Harness) -> None:
    harness.force(State.OPEN)
    harness.force(None)
    last, first = harness.control.history("payment", 10)
    assert (first.after, first.who, first.why, first.process) == (State.OPEN, "cli:ann", "fraud", "cli")
    assert (last.before, last.after, last.who) == (State.OPEN, State.OPEN, "cli:ann")


def test_clearing_a_nonexistent_override_changes_nothing(harness: Harness) -> None:
    assert harness.force(None) == 0
    assert harness.control.history(None, 10) == []


def test_unknown_service_error_lists_valid_names(harness: Harness) -> None:
    with pytest.raises(CommandRefused, match="carrier, mail, payment, risk"):
        harness.control.force("paypal", State.OPEN, duration=None, who="x", why="x")
    with pytest.raises(CommandRefused):
        harness.control.history("paypal", 1)


def test_manual_close_excludes_outage_from_retry_deadlines(harness: Harness) -> None:
    harness.fail()
    harness.advance(3600.0)
    harness.force(State.OPEN)
    harness.force(State.CLOSED)
    harness.advance(60.0)
    now, breakers = harness.store.read()
    assert breakers["payment"].outage_time(START, now) == timedelta(hours=1)
