"""Simulate workers with adaptive concurrency limits that share one external service and never run out of jobs."""

from collections import Counter
from dataclasses import dataclass, field
from heapq import heappop, heappush, heapreplace
from itertools import count
from random import Random

from orderwright.infrastructure.simulator.batch_processor import CapacityTracker
from orderwright.infrastructure.simulator.settings import Capacity
from orderwright.workers.step_worker.adaptive_limit import AdaptiveLimit

TIMEOUT_S = 5.0
NETWORK_S = 0.002


@dataclass
class Service:
    """A service with log-normal latency. Calls above `capacity` end in `overload`; calls above `threads` queue."""

    latency_s: float
    sigma: float = 0.2
    capacity: Capacity = field(default_factory=Capacity)
    overload: str = "rejected"
    threads: int = 10_000
    failure_share: float = 0.0


class LoadModel:
    """`outcomes` and `latencies` describe the latest `run`. `local_delay_s` delays responses inside the workers."""

    def __init__(self, service, *, workers=2, ceiling=200, seed=0):
        self.service = service
        self.limits = [
            AdaptiveLimit(initial=16, ceiling=ceiling, max_latency_s=TIMEOUT_S / 2, now=0) for _ in range(workers)
        ]
        self.local_delay_s = 0.0
        self.now = 0.0
        self.outcomes, self.latencies = Counter(), []
        self._random, self._tracker = Random(seed), CapacityTracker()
        self._threads_free_at = [0.0] * service.threads
        self._events, self._sequence, self._used_slots = [], count(), Counter()
        for limit in self.limits:
            self._schedule(self._random.random() / 10, self._fill_slots, limit)

    @property
    def slots(self):
        return [limit.slots for limit in self.limits]

    def run(self, seconds):
        """Advance the time and return the successful calls per second."""
        self.outcomes, self.latencies, end = Counter(), [], self.now + seconds
        while self._events[0][0] <= end:
            self.now, _, action, arguments = heappop(self._events)
            action(*arguments)
        self.now = end
        return self.outcomes["ok"] / seconds

    def share(self, outcome):
        return self.outcomes[outcome] / self.outcomes.total()

    def _schedule(self, delay_s, action, *arguments):
        heappush(self._events, (self.now + delay_s, next(self._sequence), action, arguments))

    def _fill_slots(self, limit):
        while self._used_slots[limit] < limit.slots:
            self._used_slots[limit] += 1
            outcome, latency_s = self._call()
            latency_s += self.local_delay_s
            self._schedule(latency_s, self._finish, limit, outcome, latency_s, self.local_delay_s)

    def _call(self):
        service = self.service
        duration_s = service.latency_s * self._random.lognormvariate(-(service.sigma**2) / 2, service.sigma)
        if not self._tracker.admit(service.capacity, self.now, duration_s):
            return service.overload, NETWORK_S
        end = max(self.now, self._threads_free_at[0]) + duration_s
        heapreplace(self._threads_free_at, end)
        failed = end - self.now > TIMEOUT_S or self._random.random() < service.failure_share
        return "failed" if failed else "ok", min(TIMEOUT_S, end - self.now) + NETWORK_S

    def _finish(self, limit, outcome, latency_s, local_delay_s):
        self.outcomes[outcome] += 1
        if outcome == "ok":
            self.latencies.append(latency_s)
            limit.record_success(self.now, "call", latency_s, demand=1000, local_delay_s=local_delay_s)
        elif outcome == "failed":
            limit.record_failure(self.now)
        else:
            limit.record_rejection(self.now)
            self.outcomes["sent to breaker"] += limit.is_always_rejected(self.now)
        self._schedule(limit.rejection_pause_s if outcome == "rejected" else limit.pause_s, self._free_slot, limit)

    def _free_slot(self, limit):
        self._used_slots[limit] -= 1
        self._fill_slots(limit)
