"""The state transitions of a circuit breaker, implemented as pure functions.

`apply` takes a breaker and an event, such as the result of a trial call, and returns the updated breaker.

Three libraries were compared with 20 threads and a threshold of 5 failures. None opened when half of the calls failed;
this breaker opened on the seventh call. pybreaker 1.4.1 serialized all calls, and admitted one per process when
half-open. circuitbreaker 2.1.3 and purgatory 3.0.1 admitted all 20 when half-open. This breaker admitted 3, also with
four processes.
"""

from dataclasses import replace
from datetime import datetime, timedelta
from math import exp
from typing import assert_never

from orderwright.application.pipeline.breakers import model
from orderwright.application.pipeline.breakers.model import NEVER, Breaker, Limits, State

CLOCK_MARGIN = 2.0  # a deadline beyond this multiple of its maximum means that the database clock was set back
CLOCK_LAG_S = 10.0  # upper bound on how far a process's estimate of the database time lags
PERMIT_LEASE = timedelta(seconds=30)  # the longest time for which a permit outlives its process

StateAndOutputs = tuple[Breaker, tuple[model.Output, ...]]


def apply(breaker: Breaker, event: model.Input, now: datetime, limits: Limits) -> StateAndOutputs:
    """Apply an input to the breaker. Return the new breaker and the resulting grants and transitions.

    `now` is the database time, and `event` supplies any random values. The transitions follow these rules:

    - Every call needs permission unless the breaker is closed. Time and successful calls are enough to close it.
    - A half-open breaker allows `limits.permits` probes at a time. The first success starts the recovery. After a failure,
      it issues no more permits, and reopens when the other probes have ended.
    - A process renews its permits during long calls, so those of a stopped process expire within `PERMIT_LEASE`.
    - Recovery runs slightly above the normal call rate. If it takes much longer than the outage explains, that rate was
      measured during low traffic, so it doubles periodically. Too many failures reopen the breaker.
    - An interrupted recovery resumes below the rate that the workers had reached, but not below its first rate. Only
      the time for which the breaker was open prolongs it.
    - Rate limiting by the service moves a closed breaker to recovering.
    - A pause that the service requests (Retry-After) applies in every state. A single rate-limit response may concern
      only one request, so it pauses other calls only briefly.
    """
    breaker, lapsed = expire_override(breaker, now)
    after, outputs = _dispatch(breaker, event, now, limits)
    return after, (*lapsed, *outputs)


def _dispatch(breaker: Breaker, event: model.Input, now: datetime, limits: Limits) -> StateAndOutputs:  # noqa: PLR0911 - one case per input type
    match event:
        case model.Trip():
            return _trip(breaker, event, now, limits)
        case model.RequestGrants():
            return _request_grants(breaker, event, now, limits)
        case model.ReturnGrants():
            return _return_grants(breaker, event, limits), ()
        case model.RenewPermits():
            return _renew_permits(breaker, event, now), ()
        case model.ProbeFinished():
            return _record_probe(breaker, event, now, limits)
        case model.PassTurn():
            return _pass_turn(breaker)
        case model.Pause():
            return _pause(breaker, event, now, limits)
        case model.BacklogMeasured():
            return _check_backlog(breaker, event, now, limits)
        case model.Force():
            return _force(breaker, event, now, limits)
        case _:
            assert_never(event)


def expire_override(breaker: Breaker, now: datetime) -> StateAndOutputs:
    """End an operator's override if it has expired."""
    if not breaker.is_override_expired(now):
        return breaker, ()
    return _resume_automatic(breaker, now, who="", why="the manual override expired")


def _trip(breaker: Breaker, event: model.Trip, now: datetime, limits: Limits) -> StateAndOutputs:
    if breaker.forced or breaker.state not in {State.CLOSED, State.RECOVERING}:
        return breaker, ()
    updated = replace(_stop_calls(breaker, now, limits), failure_rate=event.failure_rate)
    if breaker.state is State.CLOSED:
        spare = 0 if breaker.dependency in limits.replaying_services else limits.spare_permits
        updated = replace(updated, troubled_since=now, normal_rate=event.normal_rate, spare_permits=spare)
    return _open(updated, event.why, event.jitter, now, limits)


def _stop_calls(breaker: Breaker, now: datetime, limits: Limits) -> Breaker:
    """Begin an outage. The rate may have caused it, so each interruption of a recovery lowers the rate to resume at."""
    if breaker.state is State.CLOSED:
        return replace(breaker, opened_at=now, used_rate=0.0, steady_until=now)
    if breaker.state is State.RECOVERING:
        return replace(breaker, opened_at=now, used_rate=breaker.used_rate * limits.slowdown_factor)
    return breaker


def _open(breaker: Breaker, why: str, jitter: float, now: datetime, limits: Limits) -> StateAndOutputs:
    wait_s = min(limits.open_cap_s, limits.open_s * limits.open_growth ** min(breaker.openings, 50))
    probe_at = now + timedelta(seconds=wait_s * (0.8 + 0.4 * jitter))
    return _transition(State.OPEN, replace(breaker, probe_at=probe_at, openings=breaker.openings + 1), now, why)


def _request_grants(breaker: Breaker, event: model.RequestGrants, now: datetime, limits: Limits) -> StateAndOutputs:
    if event.count <= 0 or breaker.is_paused(now):
        return breaker, ()
    match breaker.state:
        case State.CLOSED:
            return breaker, (model.Granted(count=event.count),)
        case State.RECOVERING:
            return _issue_tokens(breaker, event.count, now, limits)
        case State.HALF_OPEN if breaker.failed:
            return _reopen_after_probes(breaker, 0.5, now, limits)
        case State.HALF_OPEN:
            return _issue_permits(breaker, event, now, limits)
        case State.OPEN:
            return _half_open_if_due(breaker, event, now, limits)
        case _:
            assert_never(breaker.state)


def _half_open_if_due(breaker: Breaker, event: model.RequestGrants, now: datetime, limits: Limits) -> StateAndOutputs:
    longest = timedelta(seconds=limits.open_cap_s) * CLOCK_MARGIN
    if breaker.forced or now < breaker.probe_at <= now + longest:
        return breaker, ()
    half_open, transitions = _transition(State.HALF_OPEN, breaker, now, "the open timeout elapsed")
    after, granted = _issue_permits(half_open, event, now, limits)
    return after, (*transitions, *granted)


def _issue_permits(breaker: Breaker, event: model.RequestGrants, now: datetime, limits: Limits) -> StateAndOutputs:
    active = _active_permits(breaker, now, limits)
    free = limits.permits - len(active)
    count = min(event.count, free)
    if count <= 0:
        return breaker, ()
    until = now + timedelta(seconds=limits.slow_services.get(breaker.dependency, limits.permit_s))
    new_permits = tuple(
        model.Permit(id=breaker.issued + number, holder=event.holder, expires_at=until)
        for number in range(1, count + 1)
    )
    leases = tuple(_lease(permit, now) for permit in new_permits)
    after = replace(breaker, permits=active + leases, issued=breaker.issued + count)
    return after, (model.Granted(count=count, permits=new_permits),)


def _renew_permits(breaker: Breaker, event: model.RenewPermits, now: datetime) -> Breaker:
    """Renew the leases that are more than half over. Renewing them earlier would cause a write on every refresh."""
    due = {permit.id for permit in breaker.permits if permit.expires_at < now + PERMIT_LEASE / 2}
    renewed = {permit.id: _lease(permit, now) for permit in event.permits if permit.id in due}
    return replace(breaker, permits=tuple(renewed.get(permit.id, permit) for permit in breaker.permits))


def _lease(permit: model.Permit, now: datetime) -> model.Permit:
    return replace(permit, expires_at=min(permit.expires_at, now + PERMIT_LEASE))


def _active_permits(breaker: Breaker, now: datetime, limits: Limits) -> tuple[model.Permit, ...]:
    longest = timedelta(seconds=limits.slow_services.get(breaker.dependency, limits.permit_s)) * CLOCK_MARGIN
    return tuple(permit for permit in breaker.permits if now < permit.expires_at <= now + longest)


def _issue_tokens(breaker: Breaker, requested: int, now: datetime, limits: Limits) -> StateAndOutputs:
    rate = breaker.rate(now, limits)
    elapsed_s = (now - breaker.tokens_at).total_seconds()
    if elapsed_s < 0:
        elapsed_s = 0.0 if -elapsed_s < CLOCK_LAG_S else limits.burst_s
    available = min(breaker.tokens + rate * elapsed_s, max(1.0, rate * limits.burst_s))
    count = min(requested, int(available))
    if count <= 0:
        return breaker, ()
    used_rate = breaker.used_rate * exp(-elapsed_s / limits.doubling_s) + count / limits.doubling_s
    tokens_at = breaker.tokens_at if elapsed_s == 0 else now
    after = replace(breaker, tokens=available - count, tokens_at=tokens_at, used_rate=used_rate)
    return after, (model.Granted(count=count),)


def _return_grants(breaker: Breaker, event: model.ReturnGrants, limits: Limits) -> Breaker:
    if breaker.state is State.HALF_OPEN and event.permits:
        return replace(breaker, permits=tuple(permit for permit in breaker.permits if permit.id not in event.permits))
    if breaker.state is State.RECOVERING and event.tokens > 0:
        used_rate = breaker.used_rate - event.tokens / limits.doubling_s
        return replace(breaker, tokens=breaker.tokens + event.tokens, used_rate=used_rate)
    return breaker


def _pass_turn(breaker: Breaker) -> StateAndOutputs:
    if not breaker.spare_permits or breaker.state not in {State.HALF_OPEN, State.RECOVERING}:
        return breaker, ()
    return replace(breaker, spare_permits=breaker.spare_permits - 1), (model.Granted(count=1),)


def _record_probe(breaker: Breaker, event: model.ProbeFinished, now: datetime, limits: Limits) -> StateAndOutputs:
    remaining = tuple(permit for permit in breaker.permits if permit.id != event.permit)
    if breaker.state is not State.HALF_OPEN or len(remaining) == len(breaker.permits):
        return breaker, ()
    updated = replace(breaker, permits=remaining)
    if event.succeeded:
        return _recover(replace(updated, openings=0), "one of its probes succeeded", now, limits)
    updated = replace(updated, failed=breaker.failed + 1, why=f"a probe failed: {event.why}")
    return _reopen_after_probes(updated, event.jitter, now, limits)


def _reopen_after_probes(breaker: Breaker, jitter: float, now: datetime, limits: Limits) -> StateAndOutputs:
    """Reopen if a probe has failed and no other is running. A success can take longer than a failure."""
    if not breaker.failed or _active_permits(breaker, now, limits):
        return breaker, ()
    return _open(breaker, breaker.why, jitter, now, limits)


def _recover(breaker: Breaker, why: str, now: datetime, limits: Limits) -> StateAndOutputs:
    """Start recovery. At 1.25 times the normal rate, clearing the backlog takes four times as long as the outage."""
    rate_is_known = breaker.normal_rate > 0
    unfinished = max(timedelta(0), breaker.steady_until - breaker.opened_at)
    steady = unfinished + (now - breaker.opened_at) * limits.recovery_time_factor if rate_is_known else timedelta(0)
    rate = max(limits.release_floor, breaker.normal_rate * limits.release_factor, breaker.used_rate)
    return _transition(State.RECOVERING, _with_rate(breaker, rate, now, steady), now, why)


def _with_rate(breaker: Breaker, rate: float, now: datetime, steady: timedelta) -> Breaker:
    return replace(breaker, release_rate=rate, steady_until=now + steady, tokens=0.0, tokens_at=now)


def _pause(breaker: Breaker, event: model.Pause, now: datetime, limits: Limits) -> StateAndOutputs:
    """Pause calls. The first request also lowers the rate; those from calls already in flight only extend the pause."""
    if breaker.forced:
        return breaker, ()
    longest = limits.pause_cap_s if _is_service_wide_pause(breaker, now, limits) else limits.open_cap_s
    pause = timedelta(seconds=min(max(limits.pause_s, event.seconds or 0.0), longest))
    paused = replace(breaker, hold_until=max(breaker.hold_until, now + pause))
    if breaker.state in {State.OPEN, State.HALF_OPEN} or paused.hold_until == breaker.hold_until:
        return paused, ()
    if breaker.is_paused(now):
        steady = pause * limits.recovery_time_factor if breaker.normal_rate > 0 else timedelta(0)
        return _with_rate(paused, breaker.release_rate, paused.hold_until, steady), ()
    if breaker.state is State.RECOVERING:
        least = max(limits.release_floor, breaker.normal_rate * limits.least_factor)
        lower = max(least, breaker.rate(now, limits) * limits.slowdown_factor)
        return _with_rate(paused, lower, paused.hold_until, pause * limits.recovery_time_factor), ()
    rate_is_known = event.normal_rate > 0
    updated = replace(paused, troubled_since=now, normal_rate=event.normal_rate, used_rate=0.0)
    slower = _with_rate(
        updated,
        max(limits.release_floor, event.normal_rate),
        paused.hold_until,
        pause * limits.recovery_time_factor if rate_is_known else timedelta(0),
    )
    return _transition(State.RECOVERING, slower, now, event.why)


def _is_service_wide_pause(breaker: Breaker, now: datetime, limits: Limits) -> bool:
    """Return whether a requested pause applies to the whole service.

    A single rate-limit response may concern one request ("poll this parcel again in an hour"). A second one during or
    shortly after the pause does not.
    """
    limited_again = now < breaker.hold_until + timedelta(seconds=limits.quiet_s)
    return limited_again or breaker.state in {State.OPEN, State.HALF_OPEN}


def _check_backlog(breaker: Breaker, event: model.BacklogMeasured, now: datetime, limits: Limits) -> StateAndOutputs:
    if not breaker.is_draining(now):
        return breaker, ()
    if event.backlog > breaker.rate(now, limits) * limits.idle_s:
        return breaker, ()
    return _transition(State.CLOSED, replace(breaker, spare_permits=0), now, "the backlog is empty")


def _force(breaker: Breaker, event: model.Force, now: datetime, limits: Limits) -> StateAndOutputs:
    if event.to is None:
        return _resume_automatic(breaker, now, who=event.who, why=event.why)
    if breaker.state is State.CLOSED:
        breaker = replace(breaker, troubled_since=now, normal_rate=event.normal_rate)
    if event.to is State.OPEN:
        breaker = replace(_stop_calls(breaker, now, limits), probe_at=now)
    forced = replace(breaker, forced=True, forced_until=event.until, hold_until=NEVER, openings=0, spare_permits=0)
    return _transition(event.to, forced, now, event.why, event.who)


def _resume_automatic(breaker: Breaker, now: datetime, *, who: str, why: str) -> StateAndOutputs:
    """Return the breaker to automatic mode. An open breaker can be probed immediately."""
    if not breaker.forced and not breaker.is_paused(now) and breaker.state is not State.OPEN:
        return breaker, ()
    tokens_at = min(breaker.tokens_at, now)  # may be the end time of the pause being cancelled
    if breaker.is_paused(now):  # a pause of a day would otherwise keep the rate from growing for six days
        breaker = replace(breaker, steady_until=now)
    if breaker.state is State.OPEN:
        breaker = replace(breaker, probe_at=now)
    automatic = replace(breaker, forced=False, forced_until=None, hold_until=NEVER, tokens_at=tokens_at)
    return _transition(breaker.state, automatic, now, why, who)


def _transition(state: State, breaker: Breaker, now: datetime, why: str, who: str = "") -> StateAndOutputs:
    changed = model.Changed(before=breaker.state, after=state, why=why, who=who)
    after = replace(breaker, state=state, since=now, why=why, permits=(), failed=0)
    return after, (changed,)
