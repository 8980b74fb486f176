"""Property-based tests of circuit breaker invariants under random input sequences."""

from datetime import UTC, datetime, timedelta

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule

from orderwright.application.pipeline.breakers.model import (
    BacklogMeasured,
    Breaker,
    Changed,
    Force,
    Granted,
    Input,
    Limits,
    PassTurn,
    Pause,
    Permit,
    ProbeFinished,
    RequestGrants,
    ReturnGrants,
    State,
    Trip,
)
from orderwright.application.pipeline.breakers.state_machine import apply

LIMITS = Limits()
AUTOMATIC_TRANSITIONS = {
    (State.CLOSED, State.OPEN),
    (State.CLOSED, State.RECOVERING),
    (State.OPEN, State.HALF_OPEN),
    (State.HALF_OPEN, State.OPEN),
    (State.HALF_OPEN, State.RECOVERING),
    (State.RECOVERING, State.OPEN),
    (State.RECOVERING, State.CLOSED),
    (State.OPEN, State.OPEN),  # a forced-open override expires
    (State.CLOSED, State.CLOSED),  # a forced-closed override expires
}
jitters = st.floats(0, 1, exclude_max=True)
rates = st.sampled_from([0.0, 0.1, 5.0, 200.0])


class BreakerMachine(RuleBasedStateMachine):
    """Interleave grant requests, probes, crashes, operator overrides and clock advances."""

    def __init__(self) -> None:
        super().__init__()
        self.now = datetime(2026, 1, 31, tzinfo=UTC)
        self.breaker = Breaker(dependency="payment")
        self.issued_permits: list[Permit] = []

    def feed(self, event: Input) -> int:
        before = self.breaker
        self.breaker, outputs = apply(before, event, self.now, LIMITS)
        count = 0
        for output in outputs:
            if isinstance(output, Changed):
                assert output.who or (output.before, output.after) in AUTOMATIC_TRANSITIONS
            else:
                assert isinstance(output, Granted)
                self.issued_permits += output.permits
                count += output.count
        assert self.breaker == before or outputs or not isinstance(event, (Trip, Force))
        return count

    @rule(seconds=st.sampled_from([0.01, 0.5, 2.0, 20.0, 600.0]))
    def time_passes(self, seconds: float) -> None:
        self.now += timedelta(seconds=seconds)

    @rule(chance=jitters, rate=rates)
    def trip(self, chance: float, rate: float) -> None:
        self.feed(Trip(why="failures", failure_rate=0.9, normal_rate=rate, jitter=chance))

    @rule(wanted=st.integers(0, 200))
    def request_grants(self, wanted: int) -> None:
        paused, forced_open = self.breaker.is_paused(self.now), self._is_forced_open()
        before = self.now - self.breaker.tokens_at
        count = self.feed(RequestGrants(count=wanted, holder="w"))
        assert count <= wanted
        assert not (count and (forced_open or (paused and self.breaker.state is not State.CLOSED)))
        if self.breaker.state is State.RECOVERING and count:
            rate = self.breaker.rate(self.now, LIMITS)
            assert count <= max(1.0, rate * LIMITS.burst_s)
            assert before >= timedelta(0)

    @precondition(lambda self: self.issued_permits)
    @rule(succeeded=st.booleans(), chance=jitters)
    def finish_probe(self, succeeded: bool, chance: float) -> None:
        self.feed(ProbeFinished(permit=self.issued_permits.pop().id, succeeded=succeeded, why="x", jitter=chance))

    @precondition(lambda self: self.issued_permits)
    @rule()
    def crash_during_probe(self) -> None:
        self.issued_permits.pop()

    @precondition(lambda self: self.issued_permits)
    @rule()
    def return_permit(self) -> None:
        self.feed(ReturnGrants(permits=frozenset({self.issued_permits.pop().id})))

    @rule(seconds=st.none() | st.floats(0, 86_400), rate=rates)
    def request_pause(self, seconds: float | None, rate: float) -> None:
        self.feed(Pause(seconds=seconds, why="429", normal_rate=rate))

    @rule()
    def pass_turn(self) -> None:
        spare = self.breaker.spare_permits
        assert spare - self.feed(PassTurn()) == self.breaker.spare_permits >= 0

    @rule(backlog=st.integers(0, 100))
    def measure_backlog(self, backlog: int) -> None:
        self.feed(BacklogMeasured(backlog=backlog))

    @rule(to=st.sampled_from([State.OPEN, State.CLOSED, None]), minutes=st.none() | st.integers(1, 60))
    def override(self, to: State | None, minutes: int | None) -> None:
        until = None if minutes is None or to is None else self.now + timedelta(minutes=minutes)
        self.feed(Force(to=to, until=until, who="ann", why="x"))

    @invariant()
    def permits_stay_within_limit(self) -> None:
        breaker = self.breaker
        live = [permit for permit in breaker.permits if permit.expires_at > self.now]
        assert len(live) + breaker.failed <= LIMITS.permits
        assert not (breaker.permits and breaker.state is not State.HALF_OPEN)

    def teardown(self) -> None:
        """Check that time and successful calls close the breaker from any reachable state."""
        breaker, now = self.breaker, self.now
        if breaker.forced and breaker.forced_until is None:
            return
        for _ in range(20):
            now = max(now + timedelta(days=2), breaker.hold_until, breaker.probe_at, breaker.forced_until or now)
            breaker, outputs = apply(breaker, RequestGrants(count=10, holder="v"), now, LIMITS)
            for permit in [permit for output in outputs if isinstance(output, Granted) for permit in output.permits]:
                probed = ProbeFinished(permit=permit.id, succeeded=True, why="", jitter=0.0)
                breaker, _ = apply(breaker, probed, now, LIMITS)
            breaker, _ = apply(breaker, BacklogMeasured(backlog=10), now, LIMITS)
            if breaker.state is State.CLOSED:
                return
        raise AssertionError(f"stuck in {self.breaker}")

    def _is_forced_open(self) -> bool:
        breaker = self.breaker
        lasts = breaker.forced_until is None or self.now < breaker.forced_until
        return breaker.state is State.OPEN and breaker.forced and lasts


TestBreakerMachine = BreakerMachine.TestCase
