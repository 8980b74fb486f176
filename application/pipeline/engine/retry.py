"""Decide whether and when to retry a failed job.

This module is the only place that schedules automatic job retries. The database stores each job's attempt count. The
delay between attempts grows exponentially and is randomized (full jitter), so jobs that fail together are not retried
together. If an external service sends a Retry-After value, the job waits that long, but at most five minutes. A service
that still needs a longer pause says so again, and a circuit breaker can then hold all of its calls.

A failure does not count toward the job's retry limit in these cases:

- The service was unreachable.
- The worker lacks the code of the custom step.
- The service rejected the call because of a rate limit or insufficient funds.
- The service asked for a longer delay than the job waits. This ends at the retry deadline.
- The worker is already retrying too many calls to the service, and therefore postpones this retry.
- The failure counts against the service (see `application/pipeline/breakers`), and the breaker is not closed or the job
  has no attempt left. With a closed breaker, this ends at the retry deadline or at an attempt limit that the operator
  has set.

In the last three cases, a job's first failure still counts, because it records since when the job has been failing.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from pathlib import PurePath
from traceback import walk_tb

from orderwright.application.pipeline.breakers.model import Breaker
from orderwright.domain import errors
from orderwright.domain.process import StepFailed
from orderwright.domain.process.core.jobs import Job, Step
from orderwright.domain.process.steps.definitions import DEPENDENCY
from orderwright.domain.process.steps.job_dependencies import dependency_of

MAX_CRASHES = 5
OVER_BUDGET_DELAY_S = 20.0  # approximate delay of retries over the budget; long enough for a circuit breaker to open
REASON_LIMIT = 500
_MAX_FRAMES = 5
_ORIGIN_PREFIX = " (raised at "
MIN_DELAY_S = 0.05
MAX_REQUESTED_DELAY_S = 300.0
MISSING_STEP_DELAY_S = 5.0  # average delay until any worker, with or without the step, can claim the job again


@dataclass(frozen=True, slots=True, kw_only=True)
class Retry:
    """Retry after `due_in`, or when the circuit breaker `parked_on` allows. The attempt counts if `keep_attempt`."""

    due_in: timedelta
    keep_attempt: bool
    unknown: bool
    reason: str
    parked_on: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class GiveUp:
    """Dead-letter the job. `StepFailed` defines `unknown` and `is_permanent`."""

    reason: str
    unknown: bool = False
    is_permanent: bool = False

    def to_event(self, job: Job, at: datetime) -> StepFailed:
        return StepFailed(
            step=job.key.step,
            part=job.key.part,
            ordinal=job.key.ordinal,
            attempts=job.attempts,
            reason=self.reason,
            at=at,
            unknown=self.unknown,
            is_permanent=self.is_permanent,
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class RetryPolicy:
    """Allow `attempts` tries within `deadline_s` of the first failure, backing off from `base_s` to `cap_s`.

    With `waits_for_recovery`, a job repeats its last attempt until the deadline while the worker suspects an outage.
    """

    attempts: int = 8
    base_s: float = 0.5
    cap_s: float = 60.0
    deadline_s: float = 86_400.0
    waits_for_recovery: bool = False

    def wait(self, attempts: int, random: Callable[[], float], at_least_s: float | None = None) -> timedelta:
        """Return the delay after `attempts` tries. `random` returns a value in [0, 1)."""
        ceiling = min(self.cap_s, self.base_s * 2 ** min(attempts, 30))
        backoff = ceiling * random()
        requested = min((at_least_s or 0.0) + backoff, MAX_REQUESTED_DELAY_S)
        return timedelta(seconds=max(requested, MIN_DELAY_S + backoff))

    def is_exhausted(self, job: Job, now: datetime) -> bool:
        """Return whether the job has exhausted its attempts or passed its deadline."""
        return job.attempts >= self.attempts or self.is_past_deadline(job, now)

    def is_past_deadline(self, job: Job, now: datetime) -> bool:
        return job.failing_since is not None and (now - job.failing_since).total_seconds() > self.deadline_s


@dataclass(frozen=True, slots=True, kw_only=True)
class RetryTable:
    """A default retry policy with overrides by step or external service."""

    default: RetryPolicy = field(default_factory=RetryPolicy)
    overrides: Mapping[str, RetryPolicy] = field(default_factory=dict)

    def of(self, step: Step) -> RetryPolicy:
        """Return the step's policy, falling back to its service's policy and then to the default."""
        return self.overrides.get(step) or self.overrides.get(DEPENDENCY.get(step, ""), self.default)


@dataclass(frozen=True, slots=True, kw_only=True)
class RetryDecider:
    """Decide whether to retry or dead-letter a failed job.

    `breaker` returns a service's circuit breaker. `may_retry` checks the retry budget.
    """

    retries: RetryTable
    random: Callable[[], float]
    breaker: Callable[[str], Breaker] = lambda dependency: Breaker(dependency=dependency)
    may_retry: Callable[[str], bool] = lambda _dependency: True

    def decide(self, error: Exception, job: Job, now: datetime) -> Retry | GiveUp:
        """Return when to retry the job, or `GiveUp` if it needs an operator."""
        if isinstance(error, (errors.Poison, errors.CommandRefused)):
            is_unknown = isinstance(error, (errors.KeyExpired, errors.Incident))
            return GiveUp(reason=_describe(error), unknown=is_unknown, is_permanent=True)
        if isinstance(error, (errors.BreakerOpen, errors.InsufficientFunds, errors.RateLimited, errors.StepPaused)):
            return self._postpone(error, job)
        if isinstance(error, errors.StepMissing):
            wait = timedelta(seconds=MISSING_STEP_DELAY_S * (0.5 + self.random()))
            return Retry(due_in=wait, keep_attempt=False, unknown=False, reason=_describe(error))
        if job.failing_since:  # the retry deadline excludes the wait for the breaker
            now -= self.breaker(dependency_of(job)).outage_time(job.failing_since, now)
        if isinstance(error, errors.OutcomeUnknown) and error.may_duplicate:
            return self._repeat_once(error, job, now)
        return self._decide_on_failure(error, job, now)

    def crashed(self, job: Job) -> GiveUp | None:
        """Give up on a job that has crashed too many workers. Its external call may have taken effect."""
        if job.crashes <= MAX_CRASHES:
            return None
        reason = f"workers crashed while processing this job, {job.crashes} times in a row"
        return GiveUp(reason=reason, unknown=job.key.step in DEPENDENCY)

    def _decide_on_failure(self, error: Exception, job: Job, now: datetime) -> Retry | GiveUp:
        """Count the attempt, unless an outage explains the failure."""
        dependency = dependency_of(job)
        remembered = isinstance(error, errors.OutcomeUnknown) and error.remembered
        may_be_outage = job.suspects_outage and not remembered
        if isinstance(error, errors.Unavailable) or (may_be_outage and self.breaker(dependency).is_limited()):
            return self._retry(error, job, counts=False)
        policy = self.retries.of(job.key.step)
        if not policy.is_exhausted(job, now):
            return self._retry(error, job, counts=True)
        may_wait = policy.waits_for_recovery and not policy.is_past_deadline(job, now)
        if may_wait and may_be_outage:
            return self._retry(error, job, counts=False)
        return GiveUp(reason=_describe(error), unknown=_may_have_happened(error), is_permanent=remembered)

    def _repeat_once(self, error: errors.OutcomeUnknown, job: Job, now: datetime) -> Retry | GiveUp:
        """Retry only a first attempt, and count it even during an outage: every attempt may deliver a copy."""
        policy = self.retries.of(job.key.step)
        if job.attempts > 1 or policy.is_exhausted(job, now):
            return GiveUp(reason=_describe(error), unknown=True)
        return Retry(due_in=policy.wait(1, self.random), keep_attempt=True, unknown=True, reason=_describe(error))

    def _postpone(
        self, error: errors.BreakerOpen | errors.InsufficientFunds | errors.RateLimited | errors.StepPaused, job: Job
    ) -> Retry:
        """Delay the job without counting an attempt: nothing was executed, and the cause is not specific to it."""
        wait = timedelta(0)
        if isinstance(error, (errors.InsufficientFunds, errors.RateLimited)):
            wait = self.retries.of(job.key.step).wait(1, self.random, error.retry_after_s)
        parked_on = error.dependency if isinstance(error, errors.BreakerOpen) else ""
        return Retry(due_in=wait, keep_attempt=False, unknown=False, reason=_describe(error), parked_on=parked_on)

    def _retry(self, error: Exception, job: Job, *, counts: bool) -> Retry:
        policy, dependency = self.retries.of(job.key.step), dependency_of(job)
        attempts = min(job.attempts, 4) if isinstance(error, errors.Unavailable) else job.attempts
        requested_s = getattr(error, "retry_after_s", None) or 0.0
        wait = policy.wait(attempts, self.random, requested_s)
        if requested_s > MAX_REQUESTED_DELAY_S:
            counts = False
        if dependency and not self.breaker(dependency).is_limited() and not self.may_retry(dependency):
            counts = False
            wait = max(wait, timedelta(seconds=min(policy.cap_s, OVER_BUDGET_DELAY_S) * (0.5 + self.random() / 2)))
        if job.failing_since is None and not isinstance(error, errors.Unavailable):
            counts = True
        return Retry(due_in=wait, keep_attempt=counts, unknown=_may_have_happened(error), reason=_describe(error))


def is_unexpected(reason: str) -> bool:
    """Return whether a failure reason describes a bug, such as a `KeyError` in a custom adapter."""
    return _ORIGIN_PREFIX in reason


def _origin(error: Exception) -> str:
    """List the innermost stack frames, without source text or values."""
    frames = [
        f"{PurePath(frame.f_code.co_filename).name}:{line} in {frame.f_code.co_name}"
        for frame, line in walk_tb(error.__traceback__)
    ]
    stack = ", from ".join(reversed(frames[-_MAX_FRAMES:]))
    return f"{_ORIGIN_PREFIX}{stack[: REASON_LIMIT // 2]})" if stack else ""


def _may_have_happened(error: Exception) -> bool:
    """Return whether the service may have executed the request. Assume so for unexpected errors."""
    return isinstance(error, errors.OutcomeUnknown) or not isinstance(error, errors.Transient)


def _describe(error: Exception) -> str:
    """Format an error as bounded, printable text that is safe to log and store."""
    origin = "" if isinstance(error, errors.OrderwrightError) else _origin(error)
    text = f"{type(error).__name__}: {error}"[: REASON_LIMIT - len(origin)] + origin
    return "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in text)
