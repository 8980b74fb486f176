"""Data types for circuit breakers: states, thresholds, state machine events and the storage interface."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from typing import Protocol

from orderwright.application.pipeline.breakers.service_health import ServiceHealth
from orderwright.domain.process.core.jobs import Step

NEVER = datetime(1970, 1, 1, tzinfo=UTC)


class State(StrEnum):
    CLOSED = "closed"
    OPEN = "open"
    HALF_OPEN = "half_open"
    RECOVERING = "recovering"


@dataclass(frozen=True, slots=True, kw_only=True)
class Limits:
    """Breaker thresholds. The first group configures `CallWindow`, the second the state machine."""

    window_calls: int = 100
    window_s: float = 30.0
    minimum_calls: int = 20
    failure_rate: float = 0.5
    slow_s: float | None = None
    slow_rate: float = 0.8
    few_calls: int = 5
    quiet_s: float = 5.0

    open_s: float = 2.0
    open_cap_s: float = 15.0
    open_growth: float = 1.6
    permits: int = 3
    spare_permits: int = 100
    replaying_services: frozenset[str] = frozenset()
    """Services that replay a server error on each retry. They get no spare permits, which would cause dead letters."""
    permit_s: float = 15.0
    slow_services: Mapping[str, float] = field(default_factory=dict)
    """Timeouts of services that are slow even when healthy. They replace `slow_s` and `permit_s`."""
    release_factor: float = 1.25
    release_floor: float = 2.0
    slowdown_factor: float = 0.7
    least_factor: float = 0.25
    burst_s: float = 0.15
    idle_s: float = 0.1
    """Recovery ends when the backlog is down to this many seconds of jobs, which arrive between two grants anyway.

    Those jobs then start at once. The last ones are retries of two requests each, so more would cause a spike.
    """
    recovery_time_factor: float = 5.0
    doubling_s: float = 20.0
    pause_s: float = 1.0
    pause_cap_s: float = 86_400.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Permit:
    """Permission to make one probe call while the breaker is half-open.

    The holder's copy expires at the call's time limit. The stored copy is a lease, which the holder renews until then.
    """

    id: int
    holder: str
    expires_at: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class Breaker:
    """The stored state of one circuit breaker.

    - `version`: the row version for compare-and-set. The state machine never changes it.
    - `since`, `why`: when and why the current state was entered.
    - `troubled_since`: when the breaker last left the closed state.
    - `opened_at`: when it last stopped the calls. A failed probe does not change this.
    - `openings`: how often it has opened since the last successful probe.
    - `failed`: the failed probes of this half-open phase.
    - `spare_permits`: how many more jobs may pass on their turn in this outage.
    - `normal_rate`: calls per second while closed, or 0 if unknown.
    - `release_rate`, `tokens`: the token bucket that limits calls during recovery.
    - `steady_until`: when that rate begins to double.
    - `used_rate`: a moving average of the tokens that workers use per second. The allowed rate can be far higher.
    """

    dependency: str
    version: int = 0
    state: State = State.CLOSED
    since: datetime = NEVER
    why: str = ""
    forced: bool = False
    forced_until: datetime | None = None
    failure_rate: float = 0.0
    troubled_since: datetime = NEVER
    opened_at: datetime = NEVER
    openings: int = 0
    probe_at: datetime = NEVER
    hold_until: datetime = NEVER
    permits: tuple[Permit, ...] = ()
    issued: int = 0
    failed: int = 0
    spare_permits: int = 0
    normal_rate: float = 0.0
    release_rate: float = 0.0
    used_rate: float = 0.0
    steady_until: datetime = NEVER
    tokens: float = 0.0
    tokens_at: datetime = NEVER

    def is_limited(self) -> bool:
        """Return whether a worker needs the breaker's permission (a grant) for each call."""
        return self.state is not State.CLOSED

    def has_opened(self) -> bool:
        """Return whether it opened since it last left the closed state. Opening sets `probe_at`; a pause does not."""
        return self.probe_at >= self.troubled_since > NEVER

    def outage_end(self, now: datetime) -> datetime:
        """Return when it closed after opening: `now` until it closes, and `NEVER` unless it has opened."""
        if not self.has_opened():
            return NEVER
        return now if self.is_limited() else self.since

    def is_paused(self, now: datetime) -> bool:
        """Return whether a pause requested by the service is in effect."""
        return now < self.hold_until

    def is_draining(self, now: datetime) -> bool:
        """Return whether workers are draining the backlog at a limited rate. The breaker closes once it is empty."""
        return self.state is State.RECOVERING and not self.is_paused(now)

    def is_override_expired(self, now: datetime) -> bool:
        """Return whether an operator's override has expired but is still stored."""
        return self.forced and self.forced_until is not None and now >= self.forced_until

    def outage_time(self, start: datetime, now: datetime) -> timedelta:
        """Return how much of the current or latest outage lies after `start`."""
        end = now if self.is_limited() else self.since
        return max(timedelta(0), end - max(start, self.troubled_since))

    def next_probe(self) -> datetime | None:
        """Return the earliest time of the next probe, or None if the breaker is not open or is forced indefinitely."""
        if self.state is not State.OPEN:
            return None
        return self.forced_until if self.forced else max(self.probe_at, self.hold_until)

    def rate(self, now: datetime, limits: Limits) -> float:
        """Return the calls per second allowed during recovery."""
        late_s = (now - self.steady_until).total_seconds()
        growth = 2.0 ** min(late_s / limits.doubling_s, 20.0) if late_s > 0 else 1.0
        return self.release_rate * growth


# --- inputs ---


@dataclass(frozen=True, slots=True, kw_only=True)
class Trip:
    """A process observed too many failures. `jitter` in [0, 1) adds jitter to the first probe."""

    why: str
    failure_rate: float
    normal_rate: float
    jitter: float


@dataclass(frozen=True, slots=True, kw_only=True)
class RequestGrants:
    """A process requests permission for `wanted` calls."""

    count: int
    holder: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ReturnGrants:
    """A process returns unused permits or tokens."""

    permits: frozenset[int] = frozenset()
    tokens: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class RenewPermits:
    """A process still holds these permits, as they were granted to it."""

    permits: tuple[Permit, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class ProbeFinished:
    """A probe call finished."""

    permit: int
    succeeded: bool
    why: str
    jitter: float


@dataclass(frozen=True, slots=True, kw_only=True)
class PassTurn:
    """A job failed for the first time, so its order may be the cause. If granted, another job takes its turn."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Pause:
    """The service requested a pause. `seconds` is None if it gave no duration."""

    seconds: float | None
    why: str
    normal_rate: float


@dataclass(frozen=True, slots=True, kw_only=True)
class BacklogMeasured:
    """A measurement of how many jobs are waiting for the service."""

    backlog: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Force:
    """An operator forces the breaker open or closed, or returns it to automatic mode (`to` is None)."""

    to: State | None
    until: datetime | None
    who: str
    why: str
    normal_rate: float = 0.0


Input = Trip | RequestGrants | ReturnGrants | RenewPermits | ProbeFinished | PassTurn | Pause | BacklogMeasured | Force

# --- outputs ---


@dataclass(frozen=True, slots=True, kw_only=True)
class Granted:
    """Permission to make `count` calls. While half-open, each call uses one of the `permits`."""

    count: int
    permits: tuple[Permit, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Changed:
    """A state transition to record. `who` names the operator, and is empty for automatic transitions."""

    before: State
    after: State
    why: str
    who: str = ""


Output = Granted | Changed

# --- storage ---


@dataclass(frozen=True, slots=True, kw_only=True)
class Transition:
    """A recorded transition, with the database time, the writing process and the operator (empty if automatic)."""

    dependency: str
    at: datetime
    before: State
    after: State
    why: str
    who: str
    process: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Outage:
    """No call to a service has succeeded after `since`, and `jobs` failed jobs wait for a retry.

    `order_id` (encoded) and `error` describe one of these jobs.
    """

    since: datetime
    jobs: int
    order_id: str
    error: str


class BreakerStore(Protocol):
    """Storage for the shared circuit breakers. Every method may raise `StoreUnavailable`."""

    def read(self) -> tuple[datetime, Mapping[str, Breaker]]:
        """Return the database time and every breaker that has ever changed."""

    def compare_and_set(self, after: Breaker, changes: Sequence[Changed], *, process: str) -> bool:
        """Write the breaker and its transitions if the stored version equals `after.version`.

        Return False otherwise.
        """

    def add_call_counts(self, calls: Mapping[tuple[str, int], int], *, slot_s: float) -> None:
        """Add counts of calls that succeeded while closed, keyed by service and time slot (Unix time // `slot_s`)."""

    def normal_rate(self, dependency: str, *, slot_s: float) -> float:
        """Return the median calls per second over the last hour's non-empty slots, or 0 if there is too little data."""

    def merge_health(self, observations: Mapping[str, ServiceHealth]) -> Mapping[str, ServiceHealth]:
        """Merge observations into the stored health of their services, and return the result."""

    def outages(self, began_before: datetime) -> Mapping[str, Outage]:
        """Return the current outages by service, regardless of the state of its breaker."""

    def count_waiting(self, steps: Sequence[Step], limit: int) -> int:
        """Count the due, unclaimed jobs of these steps, up to `limit`."""

    def expedite_rate_limited(self, steps: Sequence[Step]) -> None:
        """Make the jobs of these steps due now if they wait because of a rate-limit response."""

    def transitions(self, dependency: str | None = None, limit: int = 100) -> Sequence[Transition]:
        """Return the recorded transitions, newest first."""
