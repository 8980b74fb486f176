"""Remember which queues have due jobs, and let the queues of a service take turns."""

from collections.abc import Callable, Collection
from datetime import datetime, timedelta
from functools import partial

from orderwright.domain.process.core.jobs import Job, Step
from orderwright.domain.process.steps.job_dependencies import Queue
from orderwright.workers.step_worker.claimed_jobs import ClaimedJobs
from orderwright.workers.step_worker.dependencies import Dependencies
from orderwright.workers.step_worker.settings import UNLIMITED

STEPS_BEFORE_STOCK = frozenset({Step.RISK, Step.CUSTOM, Step.AUTHORIZE, Step.ALLOCATE})  # as in change_jobs.sql
CHECKOUT_WAIT = timedelta(seconds=10)  # after this time, the customer no longer waits


class DueQueues:
    """The queues that may have due jobs. Not thread-safe."""

    def __init__(self, deps: Dependencies, in_flight: ClaimedJobs) -> None:
        self._deps = deps
        self._in_flight = in_flight
        self.since: dict[Queue, float] = {}  # since when each queue is known to be due, in the sequence of their turns
        self.resumed_at: dict[Step, float] = {}  # the end of each step's latest pause
        self._backlog_is_next: dict[str, bool] = {}  # by service

    def refresh(self) -> None:
        """Ask the database, because a wake-up names neither the service nor the queue. Move overdue checkout jobs."""
        first_due = self._deps.store.due_queues()
        self.since = {queue: since for queue, since in self.since.items() if queue in first_due}
        for queue, due_at in first_due.items():
            self.since.setdefault(queue, self._deps.clock())
            if queue.is_checkout and due_at < (cutoff := self._checkout_cutoff(queue)):
                self._deps.store.move_to_backlog(queue, cutoff)
                self.since.setdefault(queue._replace(is_checkout=False), self._deps.clock())

    def claim(
        self,
        service: str,
        limit: int,
        steps: Collection[Step],
        *,
        room: Callable[[Queue], int] = lambda _queue: UNLIMITED,
        untried: bool = False,
    ) -> int:
        """Claim up to `limit` of the service's jobs, and at most `room` from each queue. Return their number."""
        queues = [queue for queue in self.since if queue.service == service and queue.step in steps]
        backlog_first = self._backlog_is_next.get(service, False)
        claimed: list[Job] = []
        for queue in sorted(queues, key=lambda queue: queue.is_checkout == backlog_first):
            wanted = min(room(queue), limit - len(claimed))
            if wanted <= 0:
                continue
            claim = partial(self._deps.store.claim_next, queue, wanted, self._deps.lease.current, untried=untried)
            jobs = self._in_flight.claim(claim)
            claimed += jobs
            since = self.since.pop(queue)
            if len(jobs) == wanted or untried:  # the queue may have more jobs, and takes the last turn
                self.since[queue] = since
        if claimed:
            self._backlog_is_next[service] = all(job.is_checkout for job in claimed)
        return len(claimed)

    def _checkout_cutoff(self, queue: Queue) -> datetime:
        """Return the due time before which the queue's checkout jobs belong to the backlog."""
        now = self._deps.store.now()
        if queue.step not in STEPS_BEFORE_STOCK:
            return now - CHECKOUT_WAIT
        delay_end = self._deps.breakers.cached(queue.service).outage_end(now)
        if queue.step in self.resumed_at:
            delay_end = max(delay_end, now - timedelta(seconds=self._deps.clock() - self.resumed_at[queue.step]))
        return min(now - CHECKOUT_WAIT, delay_end)
