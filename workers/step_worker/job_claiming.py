"""Claim jobs for a worker from the job queue in the database.

The worker polls for ready jobs and also receives job notifications from the broker. Normally, the worker claims the
jobs and then acknowledges the notification.

If the worker has no free capacity for a long time, it acknowledges the notification without claiming the jobs.
Otherwise, the broker could redeliver the notification and eventually move it to the dead-letter queue. The unclaimed
jobs stay in the database, and workers get a new notification later.

When the worker has too many jobs in progress for one external service, it claims no more jobs for that service. If a
rate limit or circuit breaker restricts a service, the worker claims only the permitted number of jobs, oldest first.
Until a breaker has closed, jobs that have not failed go before retries. Half of its probes are the newest jobs.

The worker runs each job that is suspected of having crashed a worker alone. If the job crashes the worker again, no
other job is interrupted.
"""

from collections import Counter, deque
from collections.abc import Callable, Mapping, Sequence
from datetime import timedelta

from orderwright.application.breakers.model import State
from orderwright.application.diagnostics.failpoints import reach
from orderwright.application.engine.order_runner import Inputs
from orderwright.domain.errors import StoreUnavailable
from orderwright.domain.process.core.jobs import DesiredJob, Job, Step
from orderwright.domain.process.steps.definitions import DEPENDENCY
from orderwright.domain.process.steps.job_dependencies import JobFilter, dependency_of, jobs_calling, jobs_not_calling
from orderwright.workers.step_worker.claimed_jobs import ClaimedJobs
from orderwright.workers.step_worker.dependencies import Dependencies
from orderwright.workers.step_worker.mailbox import WakeUp
from orderwright.workers.step_worker.settings import Counters, WorkerSettings

GRANT_INTERVAL_S = 0.1
IDLE_GRANT_INTERVAL_S = 1.0
MAX_WAKEUP_WAIT_S = 10.0
SESSION_S = 1.0
COOLDOWN_FACTOR = 4.0


class Bulkhead:
    """Snapshot of a worker's free slots. The jobs in `inputs` are about to finish, so their slots count as free.

    Each job in progress takes one slot. A service may occupy at most twice as many slots as remain free, and no slots
    are reserved for idle services. `job_limits` further limits services that are rate limiting calls, so that the
    worker does not claim jobs that it cannot start soon.

    One slow service therefore cannot use all the capacity: if other services use 10 of 100 slots, it may use 60.
    """

    def __init__(
        self,
        jobs: ClaimedJobs,
        capacity: int,
        inputs: dict[str, Inputs] | None = None,
        job_limits: Mapping[str, int] | None = None,
    ) -> None:
        self._job_limits = job_limits or {}
        finishing = [job for order_inputs in inputs.values() for job in order_inputs.jobs()] if inputs else ()
        self._jobs_by_service = dict(jobs.jobs_by_service)  # cheaper than a Counter; copied several times per iteration
        for dependency in filter(None, map(dependency_of, finishing)):
            self._jobs_by_service[dependency] = self._jobs_by_service.get(dependency, 0) - 1
        self.free = max(0, capacity - len(jobs) + len(finishing))
        self.rejected: set[str] = set()

    def full(self) -> frozenset[str]:
        """Return the services that have reached their limit, or whose job limit a batch of any size could exceed."""
        counts = self._jobs_by_service.items()
        return frozenset(
            name for name, count in counts if count > 0 and (count >= 2 * self.free or name in self._job_limits)
        )

    def has_spare_capacity(self, dependency: str) -> bool:
        """Return whether the service uses few enough slots to justify claiming another batch."""
        return self._jobs_by_service.get(dependency, 0) < self.free_for(dependency)

    def free_for(self, dependency: str) -> int:
        """Return the free slots that are within the service's job limit."""
        if dependency not in self._job_limits:
            return self.free
        return max(0, min(self.free, self._job_limits[dependency] - self._jobs_by_service.get(dependency, 0)))

    def take(self, step: Step, named: str = "") -> bool:
        """Reserve a slot for a job of this step, or return False. Steps without an external call need no slot."""
        dependency = named or DEPENDENCY.get(step)
        if dependency is None:
            return True
        count = self._jobs_by_service.get(dependency, 0)
        if count >= 2 * self.free or not self.free_for(dependency):
            self.rejected.add(dependency)
            return False
        self._jobs_by_service[dependency] = count + 1
        self.free -= 1
        return True


class Claims:
    """Select and claim jobs for one worker. Not thread-safe.

    A method that raises `StoreUnavailable` may have claimed jobs without the worker learning of them.
    """

    def __init__(
        self, deps: Dependencies, settings: WorkerSettings, in_flight: ClaimedJobs, counters: Counters
    ) -> None:
        self._deps = deps
        self._settings = settings
        self._in_flight = in_flight
        self._counters = counters
        self._poison_jobs = SuspectedPoisonJobs(deps, settings, in_flight)
        self._pending: deque[tuple[float, WakeUp]] = deque()  # (arrival time, wake-up)
        self._saturated: set[str] = set()  # services that reached their bulkhead limit
        self._next_grant_at: dict[str, float] = {}
        self._next_step_index: Counter[str] = Counter()
        self._swept_at = float("-inf")
        self._more_is_due = True  # assumed until a sweep returns fewer jobs than requested

    def apply_settings(self, settings: WorkerSettings) -> None:
        """Apply new settings."""
        self._settings = settings
        self._poison_jobs.settings = settings

    def add_wakeup(self, wakeup: WakeUp) -> None:
        """Queue a wake-up, so that its orders' jobs are claimed when there is capacity."""
        self._pending.append((self._deps.clock(), wakeup))

    def can_claim(self) -> bool:
        """Return whether there are jobs to claim and capacity for them."""
        if self._poison_jobs.isolating:
            return not len(self._in_flight)
        return (bool(self._pending) or self._more_is_due) and self._claim_limit() > 0

    def poll(self) -> None:
        """Claim jobs up to the available capacity. Raises `StoreUnavailable`."""
        self._ack_stale_wakeups()
        if self._poison_jobs.poll(self._claimable_steps()):
            return
        self._sweep()  # before new work, so that a backlog cannot keep retries and timers waiting
        self._claim_granted()
        if self._poison_jobs.isolating:
            return
        self._claim_deferred()
        self._claim_for_wakeups()

    def may_continue_orders(self) -> bool:
        """Return whether orders may continue with their next step here. Not while a poison job is being isolated."""
        return not self._poison_jobs.isolating

    def continuable_steps(self) -> frozenset[Step]:
        """Return the steps that have jobs which may start after the previous step or a wake-up, without a grant."""
        return frozenset(jobs_not_calling(self._deps.grants.limited(), self._active_steps()))

    def slot_allocator(self, inputs: dict[str, Inputs]) -> Callable[[DesiredJob], bool]:
        """Return a function that reserves slots for the jobs that follow these inputs."""
        bulkhead = self._bulkhead(inputs)
        bulkhead.rejected = self._saturated
        limited = self._deps.grants.limited()
        return lambda job: dependency_of(job) not in limited and bulkhead.take(job.key.step, job.dependency)

    def _bulkhead(self, inputs: dict[str, Inputs] | None = None) -> Bulkhead:
        return Bulkhead(self._in_flight, self._settings.in_flight, inputs, self._deps.job_limits())

    def _claim_limit(self) -> int:
        """Return how many jobs may be claimed, given the free slots and the space left in the next batch.

        This gives orders in progress priority over new ones and leaves capacity for their next steps.
        """
        return max(0, min(self._bulkhead().free, self._settings.batch - len(self._in_flight.waiting)))

    def _active_steps(self) -> frozenset[Step]:
        """Return this worker's steps that are not paused."""
        return self._settings.steps - self._settings.paused

    def _claimable_steps(self) -> JobFilter:
        """Select the jobs that have capacity and need no grant."""
        full = self._bulkhead().full()
        self._saturated |= full
        return jobs_not_calling(self._deps.grants.limited() | full, sorted(self._active_steps()))

    def _ack_stale_wakeups(self) -> None:
        """Acknowledge wake-ups that have waited too long for capacity."""
        if self.can_claim():
            return
        while self._pending and self._deps.clock() - self._pending[0][0] > MAX_WAKEUP_WAIT_S:
            self._ack(self._pending.popleft()[1])

    def _claim_for_wakeups(self) -> None:
        """Claim the due jobs of the orders in the pending wake-ups, then acknowledge the wake-ups."""
        wakeups: list[tuple[float, WakeUp]] = []
        limit = self._claim_limit() if self._pending else 0
        while self._pending and limit > 0:
            wakeups.append(self._pending.popleft())
            limit -= len(wakeups[-1][1].orders)
        if not wakeups:
            return
        orders = list(dict.fromkeys(order_id for _, wakeup in wakeups for order_id in wakeup.orders))
        reach("before_claim")
        try:
            self._claim_and_track(
                lambda: self._deps.store.claim(orders, self._claimable_steps(), self._deps.lease.current)
            )
        except StoreUnavailable:
            self._pending.extendleft(reversed(wakeups))
            raise
        reach("after_claim_before_ack")
        for _, wakeup in wakeups:
            self._ack(wakeup)
        reach("after_ack")

    def _ack(self, wakeup: WakeUp) -> None:
        wakeup.ack()
        if not any(order_id in self._in_flight.waiting for order_id in wakeup.orders):
            wakeup.on_nothing_claimed()

    def _sweep(self) -> None:
        """Claim overdue jobs, so that a lost wake-up only causes a delay.

        While disconnected from the broker, also claim jobs whose wake-up is marked as sent. The relay marks jobs before
        it publishes, so waiting for those wake-ups would stall orders for the whole outage.
        """
        now = self._deps.clock()
        too_soon = not self._more_is_due and now - self._swept_at < self._settings.sweep.total_seconds()
        limit = 0 if too_soon else self._claim_limit()
        if limit <= 0:
            return
        self._swept_at = now
        store, owner = self._deps.store, self._deps.lease.current
        store.requeue_orphans()  # a relay, if one is running, does this more often
        claim = store.claim_due if self._deps.wakeups.is_connected() else store.claim_oldest
        claimed = self._claim_and_track(lambda: claim(limit, self._claimable_steps(), owner))
        reach("after_sweep")
        self._counters.swept += claimed
        self._more_is_due = claimed >= limit

    def _claim_granted(self) -> None:
        """Claim as many jobs of limited services as the shared grants allow.

        Take no grants while calls are queued: they would start together later, and exceed the permitted rate.
        """
        now, grants = self._deps.clock(), self._deps.grants
        for dependency in sorted(grants.limited()):
            steps = jobs_calling(dependency, self._active_steps())
            limit = 0 if self._deps.has_backlog(dependency) else self._claim_limit()
            if self._poison_jobs.isolating or not steps or limit <= 0 or now < self._next_grant_at.get(dependency, now):
                continue
            granted = grants.grant(dependency, limit)
            claimed = self._claim_promising(dependency, granted, steps)
            claimed += self._claim_round_robin(dependency, granted - claimed, steps)
            if granted and not claimed:
                claimed = self._poison_jobs.probe(steps)
            grants.return_unused(dependency, granted - claimed)
            interval_s = IDLE_GRANT_INTERVAL_S if granted and not claimed else GRANT_INTERVAL_S
            self._next_grant_at[dependency] = now + interval_s

    def _claim_promising(self, dependency: str, granted: int, steps: Sequence[Step]) -> int:
        """Give a breaker's grants to the jobs that are most likely to succeed, ahead of failing orders."""
        state = self._deps.breakers.cached(dependency).state
        if not granted or state is State.CLOSED:
            return 0
        claimed = 0
        if state is State.HALF_OPEN:
            half = int(granted / 2 + self._deps.random())  # rounded at random, because there may be only one permit
            claimed = self._claim_and_track(
                lambda: self._deps.store.claim_probes(half, steps, self._deps.lease.current)
            )
        return claimed + self._claim_round_robin(dependency, granted - claimed, steps, untried=True)

    def _claim_round_robin(self, dependency: str, granted: int, steps: Sequence[Step], *, untried: bool = False) -> int:
        """Distribute grants round-robin over the steps that have due jobs.

        Keeping the normal mix of steps prevents the backlog from overloading downstream services.
        """
        claimed, first = 0, self._next_step_index[dependency]
        for index in range(first, first + len(steps)):
            selected = jobs_calling(dependency, [steps[index % len(steps)]])
            found = self._claim_oldest(granted - claimed, selected, untried=untried)
            if found:
                self._next_step_index[dependency] = (index + 1) % len(steps)
            claimed += found
        return claimed

    def _claim_deferred(self) -> None:
        """Claim jobs of services that were at their bulkhead limit when woken and now have capacity."""
        for dependency in sorted(self._saturated - self._deps.grants.limited()):
            bulkhead = self._bulkhead()
            if not bulkhead.has_spare_capacity(dependency):
                continue
            limit = min(self._claim_limit(), bulkhead.free_for(dependency))
            if self._claim_oldest(limit, jobs_calling(dependency, self._active_steps())) < limit:
                self._saturated.discard(dependency)

    def _claim_oldest(self, limit: int, steps: Sequence[Step], *, untried: bool = False) -> int:
        if not limit or not steps:
            return 0
        return self._claim_and_track(
            lambda: self._deps.store.claim_oldest(limit, steps, self._deps.lease.current, untried=untried)
        )

    def _claim_and_track(self, claim: Callable[[], Sequence[Job]]) -> int:
        try:
            claimed = claim()
        except StoreUnavailable:
            self._in_flight.needs_resync = True
            raise
        self._in_flight.begin(claimed)
        return len(claimed)


class SuspectedPoisonJobs:
    """Scheduler of isolation sessions. While `isolating` is true, no other job may start. Not thread-safe.

    The worker alternates between short periods for suspected jobs and longer periods for normal jobs, so that neither
    kind waits forever. Before it starts a suspected job, the worker finishes all jobs in progress.
    """

    def __init__(self, deps: Dependencies, settings: WorkerSettings, in_flight: ClaimedJobs) -> None:
        self._deps = deps
        self.settings = settings
        self._in_flight = in_flight
        self.isolating = False
        self._began_at = 0.0
        self._first_claim_at: float | None = None  # within the current session
        self._next_poll_at = float("-inf")

    def poll(self, steps: Sequence[Step]) -> bool:
        """Claim the next suspected job if due.

        Return True if nothing else may be claimed. Raises `StoreUnavailable`.
        """
        if not self.isolating and not self._start_session(steps):
            return False
        if len(self._in_flight):
            return True
        now = self._deps.clock()
        if self._first_claim_at is None:
            self._first_claim_at = now
        if now - self._first_claim_at <= SESSION_S and self._claim(steps):
            return True
        self.isolating = False
        self._next_poll_at = now + max(self.settings.sweep.total_seconds(), COOLDOWN_FACTOR * (now - self._began_at))
        return False

    def probe(self, steps: Sequence[Step]) -> int:
        """Claim a suspected job as a circuit breaker probe, and return the number claimed.

        When no other job is waiting for the service, this is the only way to detect that it has recovered.
        """
        if len(self._in_flight) or not self._claim(steps):
            return 0
        now = self._deps.clock()
        self.isolating, self._began_at, self._first_claim_at = True, now, now
        return 1

    def _start_session(self, steps: Sequence[Step]) -> bool:
        now = self._deps.clock()
        if now < self._next_poll_at:
            return False
        sweep = self.settings.sweep
        self._next_poll_at = now + sweep.total_seconds()
        min_wait = sweep * (0.5 + self._deps.random()) if len(self._in_flight) else timedelta(0)
        if self._deps.store.has_overdue_suspects(steps, min_wait):
            self.isolating, self._began_at, self._first_claim_at = True, now, None
        return self.isolating

    def _claim(self, steps: Sequence[Step]) -> bool:
        try:
            job = self._deps.store.claim_suspect(steps, self._deps.lease.current)
        except StoreUnavailable:
            self._in_flight.needs_resync = True
            raise
        if job is not None:
            self._in_flight.begin([job])
        return job is not None
