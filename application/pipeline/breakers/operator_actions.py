"""Operator actions on circuit breakers: show their status and history, or force them open or closed."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from datetime import datetime, timedelta
from functools import cached_property

from orderwright.application.pipeline.breakers.model import (
    Breaker,
    BreakerStore,
    Changed,
    Force,
    Limits,
    Outage,
    State,
    Transition,
)
from orderwright.application.pipeline.breakers.shared_breakers import MAX_CAS_ATTEMPTS, SLOT_S
from orderwright.application.pipeline.breakers.state_machine import apply, expire_override
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from orderwright.domain.process.steps.job_dependencies import BUILT_IN_DEPENDENCIES, jobs_calling

MAX_BACKLOG_COUNT = 100_000
REPORT_OUTAGE_AFTER = timedelta(seconds=30)


@dataclass(frozen=True, slots=True, kw_only=True)
class BreakerView:
    """The status of a breaker. `failure_rate` is the rate that opened it; `waiting` counts due, unclaimed jobs."""

    dependency: str
    state: State
    since: datetime | None
    why: str
    forced: bool
    forced_until: datetime | None
    failure_rate: float | None
    permits_out: int
    waiting: int
    next_probe: datetime | None
    held_until: datetime | None
    normal_rate: float
    release_rate: float | None


@dataclass(frozen=True)
class BreakerControl:
    """Inspect and override circuit breakers. Every method may raise `StoreUnavailable`.

    `named` lists the named dependencies in the settings. The breaker of any other name is listed while it is open or
    forced, because its jobs can outlast the setting.
    """

    store: BreakerStore
    limits: Limits
    _: KW_ONLY
    process: str
    named: Iterable[str] = ()

    @cached_property
    def _names(self) -> set[str]:
        return {*BUILT_IN_DEPENDENCIES, *self.named}

    def view(self, names: Iterable[str] | None = None) -> list[BreakerView]:
        """Return the status of the named breakers (all by default), including those that have never opened."""
        now, breakers = self.store.read()
        if names is None:
            names = sorted(self._names | {name for name, row in breakers.items() if row.forced or row.is_limited()})
        return [self._view(breakers.get(name, Breaker(dependency=name)), now) for name in names]

    def tripped_or_forced(self) -> list[BreakerView]:
        """Return the breakers that are not closed, or that an operator has forced. Normally, this takes one query."""
        now, breakers = self.store.read()
        views = [self._view(row, now) for _, row in sorted(breakers.items()) if row.forced or row.is_limited()]
        return [view for view in views if view.forced or view.state is not State.CLOSED]

    def outages(self) -> dict[str, Outage]:
        """Return the outages that affect too few orders to open the service's breaker."""
        now, breakers = self.store.read()
        reported = {name for name, row in breakers.items() if row.is_limited() or expire_override(row, now)[0].forced}
        outages = self.store.outages(now - REPORT_OUTAGE_AFTER)
        return {name: outages[name] for name in sorted(outages.keys() - reported)}

    def outage(self, dependency: str) -> Outage | None:
        """Return the current outage of a service, or None if the latest call succeeded."""
        now, _ = self.store.read()
        return self.store.outages(now).get(dependency)

    def history(self, dependency: str | None, limit: int) -> Sequence[Transition]:
        """Return the recorded state transitions, newest first."""
        if dependency:
            self._validate(dependency, self.store.read()[1])
        return self.store.transitions(dependency or None, limit)

    def force(
        self, dependency: str, to: State | None, *, duration: timedelta | None, who: str, why: str
    ) -> tuple[Changed, ...]:
        """Force a breaker open or closed, or return it to automatic mode if `to` is None. Each ends a pause.

        Return the resulting transitions. Raises `CommandRefused` for an unknown service.
        """
        for _ in range(MAX_CAS_ATTEMPTS):
            now, breakers = self.store.read()
            self._validate(dependency, breakers)
            before = breakers.get(dependency, Breaker(dependency=dependency))
            if before.is_paused(now):  # a job that got `Retry-After` itself would otherwise still wait for that time
                self.store.expedite_rate_limited(jobs_calling(dependency))
            until = now + duration if duration else None
            rate = self.store.normal_rate(dependency, slot_s=SLOT_S)
            event = Force(to=to, until=until, who=who, why=why, normal_rate=rate)
            after, outputs = apply(before, event, now, self.limits)
            changes = tuple(output for output in outputs if isinstance(output, Changed))
            if after == before or self.store.compare_and_set(after, changes, process=self.process):
                return changes
        raise StoreUnavailable(
            f"cannot update the {dependency} circuit breaker: too many concurrent changes; try again"
        )

    def _view(self, stored: Breaker, now: datetime) -> BreakerView:
        breaker, _ = expire_override(stored, now)
        limited = breaker.is_limited()
        return BreakerView(
            dependency=breaker.dependency,
            state=breaker.state,
            since=breaker.since if breaker.version else None,
            why=breaker.why,
            forced=breaker.forced,
            forced_until=breaker.forced_until,
            failure_rate=breaker.failure_rate if limited else None,
            permits_out=sum(permit.expires_at > now for permit in breaker.permits),
            waiting=self.store.count_waiting(jobs_calling(breaker.dependency), MAX_BACKLOG_COUNT),
            next_probe=breaker.next_probe(),
            held_until=breaker.hold_until if breaker.is_paused(now) else None,
            normal_rate=self.store.normal_rate(breaker.dependency, slot_s=SLOT_S),
            release_rate=breaker.rate(now, self.limits) if breaker.state is State.RECOVERING else None,
        )

    def _validate(self, dependency: str, stored: Mapping[str, Breaker]) -> None:
        if dependency not in self._names and dependency not in stored:
            names = ", ".join(sorted(self._names))
            raise CommandRefused(f"unknown circuit breaker {dependency}: choose one of {names}")
