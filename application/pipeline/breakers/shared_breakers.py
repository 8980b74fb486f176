"""Circuit breakers that all worker processes share through the database.

If the database is unavailable, each worker records state changes only in its cache. When the database is available
again, the worker reloads the rows. If the worker opened a breaker in the meantime, the worker then saves that change. If
the worker writes a row before it has reloaded, it adds the unsaved transitions to the history.
"""

import threading
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from orderwright.application.pipeline.breakers import model
from orderwright.application.pipeline.breakers.local_state import LocalBreakerState, TripReason
from orderwright.application.pipeline.breakers.service_health import ServiceHealth, ServiceHealthCache
from orderwright.application.pipeline.breakers.state_machine import apply
from orderwright.application.support.concurrency.greenlets import run_blocking
from orderwright.application.support.concurrency.randomness import default_rng
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain import errors
from orderwright.domain.process.core.jobs import Job, Step
from orderwright.domain.process.steps.job_dependencies import BUILT_IN_DEPENDENCIES, jobs_calling

log = get_logger()

SLOT_S = 2.0
MAX_CAS_ATTEMPTS = 50
URGENT_REFRESH_S = 0.05
UNTIMED_STEPS = frozenset({Step.RECOVER, Step.CUSTOM, Step.UNDO})
"""These steps may make many requests in one call, so a long call does not show that the service is slow."""


class SharedBreakers:
    """Database-backed implementation of `Breakers`. Thread-safe; blocks only on the store.

    Shared timestamps use the database clock, advanced by the monotonic clock. Call windows use only the monotonic
    clock.
    """

    def __init__(
        self,
        store: model.BreakerStore,
        *,
        process: str,
        limits: model.Limits | None = None,
        refresh_interval_s: float = 0.5,
        clock: Callable[[], float] = time.monotonic,
        random: Callable[[], float] = default_rng.random,
    ) -> None:
        self._store = store
        self._process = process
        self._limits = limits or model.Limits()
        self._refresh_interval_s = refresh_interval_s
        self._clock = clock
        self._random = random
        self._local_states = {name: LocalBreakerState(name, self._limits, clock()) for name in BUILT_IN_DEPENDENCIES}
        self._adding = threading.Lock()
        self._created_at = clock()
        self._limited: frozenset[str] = frozenset()
        self._refreshing = threading.Lock()
        self._refreshed_at = float("-inf")
        self._urgent = False
        self._store_unavailable = False
        self._time: tuple[datetime, float] = (model.NEVER, 0.0)
        self._time_error_s = 0.0  # the most by which `_now` can be ahead of the database
        self._health = ServiceHealthCache(store.merge_health)

    def set_limits(self, limits: model.Limits) -> None:
        """Apply new thresholds, keeping the recorded calls."""
        self._limits = limits
        for local in self._local_states.values():
            local.set_limits(limits)

    def limited(self) -> frozenset[str]:
        """Return the services whose breaker is not closed. Their jobs can only be claimed with a grant."""
        return self._limited

    def cached(self, dependency: str, /) -> model.Breaker:
        """Return the service's breaker as of the last refresh."""
        local = self._local_states.get(dependency)
        return local.breaker if local else model.Breaker(dependency=dependency)

    def suspects_outage(self, dependency: str, job: Job, /) -> bool:
        """Return whether a failure of the job's next call would count against the service instead of the job."""
        if job.failing_since is None or self.cached(dependency).state is model.State.HALF_OPEN:
            return True
        return not self._health.get(dependency).has_worked_since(job.failing_since)

    def is_failing(self, dependency: str, /) -> bool:
        """Return whether a call to the service has failed since the latest successful one began."""
        return self._health.get(dependency).failing_since is not None

    def refresh(self) -> None:
        """Reload the shared state if due. Reload sooner after a failed call, since the breaker may already be open."""
        due = self._refreshed_at + (URGENT_REFRESH_S if self._urgent else self._refresh_interval_s)
        if self._clock() < due or not self._refreshing.acquire(blocking=False):
            return
        try:
            self._sync_with_store()
            if self._store_unavailable:
                self._store_unavailable = False
                log.info("circuit breaker state is synchronized again")
        except errors.StoreUnavailable as error:
            if not self._store_unavailable:
                self._store_unavailable = True
                log.warning("database unavailable; circuit breakers are using local state", reason=error.reason)
        except Exception:  # a failed refresh must not stop the worker
            log.exception("failed to read shared circuit breaker state")
        finally:
            self._refreshed_at, self._urgent = self._clock(), False
            self._refreshing.release()

    def grant(self, dependency: str, requested: int, /) -> int:
        """Return how many jobs may be claimed now. A denial based on the cached state needs no round trip."""
        local = self._local_states.get(dependency)
        if local is None:
            return requested
        with local.update_lock:
            passed = local.grant_passed_tokens(requested)
            request = model.RequestGrants(count=requested - passed + local.debt, holder=self._process)
            outputs = self._apply_shared(local, request)
            granted = [output for output in outputs if isinstance(output, model.Granted)]
            return passed + sum(local.add_grants(grant.count, grant.permits) for grant in granted)

    def return_unused(self, dependency: str, count: int, /) -> None:
        """Return unused permits or tokens to the shared breaker."""
        local = self._local_states.get(dependency)
        if local is None or count <= 0:
            return
        permits, tokens = local.take_unused_grants(count)
        if permits or tokens:
            self._apply_locked(local, model.ReturnGrants(permits=permits, tokens=tokens))

    def admit(self, dependency: str, job: Job, requests: int = 1, /) -> None:
        """Raise `BreakerOpen` unless the call is allowed."""
        if dependency in self._limited:
            self._local_states[dependency].admit(job, requests, self._now())

    def report(self, dependency: str, job: Job, error: Exception | None, elapsed_s: float, /) -> None:
        """Record the result of a call. Errors are only logged, so that the call's response is never lost."""
        local = self._local_state(dependency)
        if local is None or isinstance(error, errors.BreakerOpen):
            return
        try:
            self._report(local, job, error, elapsed_s)
        except Exception:
            log.exception("failed to record a call in the circuit breaker", dependency=dependency)

    def _local_state(self, dependency: str) -> LocalBreakerState | None:
        """Return a service's state. Create that of a named dependency in a copy, because other threads iterate."""
        if dependency not in self._local_states and ":" in dependency:
            with self._adding:
                added = LocalBreakerState(dependency, self._limits, self._created_at)
                self._local_states = {dependency: added, **self._local_states}
        return self._local_states.get(dependency)

    def _report(self, local: LocalBreakerState, job: Job, error: Exception | None, elapsed_s: float) -> None:
        """Update the breaker, offloading store access so that it does not block other greenlets on this thread."""
        probe = local.pop_probe_permit(job)
        if _is_inconclusive(error):
            run_blocking(lambda: self._handle_inconclusive(local, error, probe.id if probe else None))
            return
        failed = _is_failure(error)
        slow = self._is_slow(local.breaker.dependency, job, elapsed_s)
        self._urgent = self._urgent or failed
        self._record_health(local.breaker.dependency, job, elapsed_s, failed=failed)
        # An order cannot cause the failure of a request that the service never received.
        is_first_failure = failed and job.failing_since is None and not isinstance(error, errors.Unavailable)
        if is_first_failure and local.breaker.spare_permits:
            has_passed = run_blocking(lambda: self._pass_turn(local, probe))
            if has_passed:
                return
        if probe is not None:
            probed = model.ProbeFinished(
                permit=probe.id,
                succeeded=not (failed or slow),
                why=_describe_error(error) if failed else f"the call took {elapsed_s:.1f} s",
                jitter=self._random(),
            )
            run_blocking(lambda: self._apply_locked(local, probed))
            return
        if failed and job.failing_since:
            local.pass_token()  # or orders that always fail would use up the rate of a recovery
            if not job.suspects_outage:
                return
        now = self._clock()
        tripped = local.record_call(job, failed=failed, slow=slow, began=now - elapsed_s, now=now, slot=self._slot())
        if tripped is not None:
            run_blocking(lambda: self._trip(local, tripped))

    def _pass_turn(self, local: LocalBreakerState, probe: model.Permit | None) -> bool:
        """Give a failed call's permit or token to another job. Return False if the breaker does not allow that."""
        with local.update_lock:
            if model.Granted(count=1) not in self._apply_shared(local, model.PassTurn()):
                return False
            if probe is not None:
                self._apply_shared(local, model.ReturnGrants(permits=frozenset({probe.id})))
            else:
                local.pass_token()
            return True

    def _is_slow(self, dependency: str, job: Job, elapsed_s: float) -> bool:
        if self._limits.slow_s is None or job.key.step in UNTIMED_STEPS:
            return False
        return elapsed_s >= self._limits.slow_services.get(dependency, self._limits.slow_s)

    def _record_health(self, dependency: str, job: Job, elapsed_s: float, *, failed: bool) -> None:
        if self._time[0] == model.NEVER:
            return
        earliest_start = self._now() - timedelta(seconds=elapsed_s + self._time_error_s)
        if failed:
            self._health.record(dependency, ServiceHealth(failing_since=self._now()))
        elif job.failing_since:
            self._health.record(dependency, ServiceHealth(succeeded_at=earliest_start, retried_at=earliest_start))
        else:
            self._health.record_success(dependency, earliest_start)

    # --- Writing shared state ---

    def _trip(self, local: LocalBreakerState, tripped: TripReason) -> None:
        with local.update_lock:
            breaker = local.breaker
            forced = breaker.forced and not breaker.is_override_expired(self._now())
            if forced or breaker.state not in {model.State.CLOSED, model.State.RECOVERING}:
                return
            event = model.Trip(
                why=tripped.reason,
                failure_rate=tripped.failure_rate,
                normal_rate=self._normal_rate(local),
                jitter=self._random(),
            )
            self._apply_shared(local, event)

    def _apply_locked(self, local: LocalBreakerState, event: model.Input) -> None:
        with local.update_lock:
            self._apply_shared(local, event)

    def _handle_inconclusive(self, local: LocalBreakerState, error: Exception | None, permit: int | None) -> None:
        """Free the permit for another call, and share any pause that the service requested with all processes."""
        with local.update_lock:
            if permit is not None:
                self._apply_shared(local, model.ReturnGrants(permits=frozenset({permit})))
            if isinstance(error, errors.RateLimited):
                rate = self._normal_rate(local)
                self._apply_shared(
                    local, model.Pause(seconds=error.retry_after_s, why=_describe_error(error), normal_rate=rate)
                )

    def _apply_shared(self, local: LocalBreakerState, event: model.Input) -> Iterable[model.Output]:
        """Apply an event to the shared breaker with compare-and-set. The caller must hold `local.update_lock`."""
        for _ in range(MAX_CAS_ATTEMPTS):
            before, unsaved = local.snapshot()
            after, outputs = apply(before, event, self._now(), self._limits)
            changes = [output for output in outputs if isinstance(output, model.Changed)]
            if after == before or self._write(local, after, unsaved, changes):
                return outputs
        log.error("circuit breaker update failed: too many conflicts", dependency=local.breaker.dependency)
        return ()

    def _write(
        self,
        local: LocalBreakerState,
        after: model.Breaker,
        earlier: Sequence[model.Changed],
        changes: Sequence[model.Changed],
    ) -> bool:
        """Store the new state. On a version conflict, or if the database time is unknown, reload and return False."""
        history, unsaved = (*earlier, *changes), None
        try:
            if self._time[0] == model.NEVER or not self._store.compare_and_set(after, history, process=self._process):
                self._reload()
                return False
            after = replace(after, version=after.version + 1)
        except errors.StoreUnavailable as error:
            self._urgent, unsaved = True, history
            log.warning("breaker changed for this process only", dependency=after.dependency, reason=error.reason)
        self._update_local(local, after, self._clock(), unsaved=unsaved)
        for change in changes:
            _log_transition(after.dependency, change.before, change.after, change.why, change.who)
        return True

    def _normal_rate(self, local: LocalBreakerState) -> float:
        """Return the normal call rate.

        The rate is saved only when a breaker leaves the closed state. In other states, return 0 without a query.
        """
        if local.breaker.state is not model.State.CLOSED:
            return 0.0
        try:
            return self._store.normal_rate(local.breaker.dependency, slot_s=SLOT_S)
        except errors.StoreUnavailable as error:
            log.warning("failed to read normal call rate", dependency=local.breaker.dependency, reason=error.reason)
            return 0.0

    # --- Reading shared state ---

    def _sync_with_store(self) -> None:
        unsynced_trips = self._unsynced_trips()
        self._reload()
        for local, trip in unsynced_trips:
            self._apply_locked(local, trip)
        self._flush_call_counts()
        for local in self._local_states.values():
            if permits := local.held_permits():
                self._apply_locked(local, model.RenewPermits(permits=permits))
            if local.breaker.is_draining(self._now()):
                self._check_backlog(local)
        self._health.sync(self._clock())

    def _reload(self) -> None:
        """Load all breakers and the current time from the store."""
        requested_at = self._clock()
        at, shared = self._store.read()
        self._time_error_s = self._clock() - requested_at
        self._time = (at, requested_at)
        for name in shared:
            self._local_state(name)
        for name, local in self._local_states.items():
            stored = shared.get(name, model.Breaker(dependency=name))
            previous = self._update_local(local, stored, requested_at)
            if previous is not None and (previous.state, previous.forced) != (stored.state, stored.forced):
                _log_transition(name, previous.state, stored.state, stored.why, "")

    def _update_local(
        self,
        local: LocalBreakerState,
        breaker: model.Breaker,
        requested_at: float,
        *,
        unsaved: Sequence[model.Changed] | None = None,
    ) -> model.Breaker | None:
        previous = local.update(breaker, self._clock(), requested_at=requested_at, unsaved=unsaved)
        self._limited = frozenset(name for name, local in self._local_states.items() if local.breaker.is_limited())
        return previous

    def _unsynced_trips(self) -> list[tuple[LocalBreakerState, model.Trip]]:
        """Return a `Trip` for each breaker that opened locally while the store was unavailable."""
        return [
            (local, _trip_event(local.breaker, self._random()))
            for local in self._local_states.values()
            if local.unsynced and local.breaker.state is model.State.OPEN
        ]

    def _check_backlog(self, local: LocalBreakerState) -> None:
        name = local.breaker.dependency
        limit = int(local.breaker.rate(self._now(), self._limits) * self._limits.idle_s) + 1
        backlog = self._store.count_waiting(jobs_calling(name), min(limit, 100_000))
        if backlog >= limit:
            return  # only a lower bound, which would look small if recovery started or sped up during the count
        self._apply_locked(local, model.BacklogMeasured(backlog=backlog))

    def _flush_call_counts(self) -> None:
        successes = {name: local.take_success_counts(self._slot()) for name, local in self._local_states.items()}
        calls = {(name, slot): count for name, slots in successes.items() for slot, count in slots.items()}
        if not calls:
            return
        try:
            self._store.add_call_counts(calls, slot_s=SLOT_S)
        except errors.StoreUnavailable:
            for name, slots in successes.items():
                self._local_states[name].restore_success_counts(slots)
            raise

    def _now(self) -> datetime:
        at, requested_at = self._time
        return at + timedelta(seconds=self._clock() - requested_at)

    def _slot(self) -> int:
        at, requested_at = self._time
        return int((at.timestamp() + self._clock() - requested_at) // SLOT_S)


def _is_failure(error: Exception | None) -> bool:
    """Return whether the service failed. A rejection or an expired idempotency key is a valid response."""
    return error is not None and not isinstance(error, (errors.CommandRefused, errors.KeyExpired))


def _is_inconclusive(error: Exception | None) -> bool:
    """Return whether the error is no sign of an outage, such as a rate limit, an empty wallet or a replayed response."""
    return isinstance(error, (errors.RateLimited, errors.InsufficientFunds, errors.ConditionFailed)) or (
        isinstance(error, errors.OutcomeUnknown) and (error.remembered or error.may_duplicate)
    )


def _describe_error(error: Exception | None) -> str:
    return f"{type(error).__name__}: {error}"[:200]


def _trip_event(breaker: model.Breaker, jitter: float) -> model.Trip:
    return model.Trip(
        why=breaker.why, failure_rate=breaker.failure_rate, normal_rate=breaker.normal_rate, jitter=jitter
    )


def _log_transition(dependency: str, before: model.State, after: model.State, reason: str, operator: str) -> None:
    level = log.info if after is model.State.CLOSED else log.warning
    level("breaker", dependency=dependency, before=before.value, after=after.value, reason=reason, who=operator)
