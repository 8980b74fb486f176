"""Remember which queues have due jobs, and let the queues of a service take turns."""

from collections import Counter
from collections.abc import Callable, Collection
from datetime import datetime, timedelta
from functools import partial

from orderwright.application.breakers.model import NEVER, State
from orderwright.domain.process.core.jobs import Job, Step
from orderwright.domain.process.steps.job_dependencies import Queue
from orderwright.workers.step_worker.claimed_jobs import ClaimedJobs, queue_of
from orderwright.workers.step_worker.dependencies import Dependencies

STEPS_BEFORE_STOCK = frozenset({Step.RISK, Step.CUSTOM, Step.AUTHORIZE, Step.ALLOCATE})  # as in change_jobs.sql
CHECKOUT_WAIT = timedelta(seconds=10)  # after this time, the customer no longer waits
BACKLOG_TURN = 10  # in one of this many claims for a service, the backlog goes first
EARLIER_CUSTOMERS_TURN = 2  # the same for a backlog that competes for stock, such as orders whose hold has ended


class DueQueues:
    """The queues that may have due jobs. Not thread-safe."""

    def __init__(self, deps: Dependencies, in_flight: ClaimedJobs) -> None:
        self._deps = deps
        self._in_flight = in_flight
        self.since: dict[Queue, float] = {}
        """The time since which each queue is known to be due. The queue that has the next turn is first."""
        self._backlog_passed: Counter[str] = Counter()  # each service's claims since its backlog had a turn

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
        room: Callable[..., int] | None = None,
        untried: bool = False,
    ) -> int:
        """Claim up to `limit` jobs from the service's queues, and return their number. Its steps take turns.

        `room` returns how many jobs the worker can take from a queue, given whether it is the backlog's turn.
        """
        queues = [queue for queue in self.since if queue.service == service and queue.step in steps]
        is_granted = room is None
        backlog_first = self._is_backlogs_turn(service, queues, is_granted=is_granted)
        claimed: list[Job] = []
        urgent = {queue for queue in queues if queue.is_checkout and not (is_granted and queue.step is Step.CAPTURE)}
        for queue in sorted(queues, key=urgent.__contains__, reverse=not backlog_first):
            wanted = min(room(queue, has_turn=backlog_first) if room else limit, limit - len(claimed))
            if wanted <= 0:
                continue
            skip_failed = untried and not (queue.is_checkout and self._is_outage_brief(service))
            claim = partial(self._deps.store.claim_next, queue, wanted, self._deps.lease.current, untried=skip_failed)
            jobs = self._in_flight.claim(claim)
            claimed += jobs
            since = self.since.pop(queue)
            if len(jobs) == wanted or skip_failed:  # the queue may have more jobs, and takes the last turn
                self.since[queue] = since
        if not urgent.issuperset(map(queue_of, claimed)):
            self._backlog_passed[service] = 0
        elif claimed:
            self._backlog_passed[service] += 1
        return len(claimed)

    def _is_outage_brief(self, service: str) -> bool:
        breaker = self._deps.breakers.cached(service)
        return breaker.state is State.RECOVERING and self._deps.store.now() - breaker.troubled_since < CHECKOUT_WAIT

    def _is_backlogs_turn(self, service: str, queues: Collection[Queue], *, is_granted: bool) -> bool:
        if is_granted and self._deps.breakers.cached(service).state is State.HALF_OPEN:
            return True  # the newest jobs have had their half of the probes
        competes = any(queue.step in STEPS_BEFORE_STOCK and not queue.is_checkout for queue in queues)
        turn = EARLIER_CUSTOMERS_TURN if competes and not is_granted else BACKLOG_TURN
        return self._backlog_passed[service] + 1 >= turn

    def _checkout_cutoff(self, queue: Queue) -> datetime:
        """Return the due time before which the queue's checkout jobs belong to the backlog. `NEVER` moves none.

        An authorization keeps its place however long it waits, unless its breaker has opened: the jobs of an outage
        would delay every new customer.
        """
        cutoff = self._deps.store.now() - CHECKOUT_WAIT
        if queue.step not in STEPS_BEFORE_STOCK:
            return cutoff
        if not queue.service:
            return NEVER
        breaker = self._deps.breakers.cached(queue.service)
        if not breaker.has_opened():
            return NEVER
        return cutoff if breaker.is_limited() else min(cutoff, breaker.since)
