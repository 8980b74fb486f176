"""Resize the pool of threads or greenlets that call an external service, based on the service's latency and errors."""

import threading
import time
from collections.abc import Callable

from orderwright.application.ports.health_queries import LimitCause
from orderwright.domain.errors import CommandRefused, Poison, RateLimited
from orderwright.domain.outside import Answer
from orderwright.workers.step_worker.adaptive_limit import MAX_PAUSE_S, AdaptiveLimit
from orderwright.workers.step_worker.call_pools import CallPool


class ConcurrencyControl:
    """Record the results of calls in an `AdaptiveLimit`, and resize the pool to match. Thread-safe."""

    def __init__(
        self, pool: CallPool, clock: Callable[[], float], *, initial: int, ceiling: int, max_latency_s: float
    ) -> None:
        origin = time.time() - clock()  # gives all workers the same time scale
        self._now: Callable[[], float] = lambda: origin + clock()
        self._pool = pool
        self._limit = AdaptiveLimit(initial=initial, ceiling=ceiling, max_latency_s=max_latency_s, now=self._now())
        self._lock = threading.Lock()
        self._is_attached = True
        self._was_healthy = True
        self._resize_pool()

    @property
    def cause(self) -> LimitCause:
        """The reason why the limit is not higher."""
        return self._limit.cause

    def record(self, operation: str, response: Answer | Exception, elapsed_s: float, local_delay_s: float) -> None:
        """Record the result of a call."""
        with self._lock:
            if isinstance(response, RateLimited):
                self._limit.record_rejection(self._now())
            elif not isinstance(response, Exception):
                demand = self._pool.demand()
                self._limit.record_success(
                    self._now(), operation, elapsed_s, demand=demand, local_delay_s=local_delay_s
                )
            elif not isinstance(response, (Poison, CommandRefused)):  # these concern one request, not the load
                self._limit.record_failure(self._now())
            self._resize_pool()

    def handles(self, response: Answer | Exception) -> bool:
        """Return whether this is a rejection that a lower limit resolves, so that other workers need not pause."""
        if not isinstance(response, RateLimited) or (response.retry_after_s or 0.0) > MAX_PAUSE_S:
            return False
        with self._lock:
            return not self._limit.is_always_rejected(self._now())

    def pause_after(self, response: Answer | Exception) -> float:
        """Return the seconds for which the slot of this call must stay unused."""
        return self._limit.rejection_pause_s if isinstance(response, RateLimited) else self._limit.pause_s

    def poll(self, *, is_healthy: bool) -> None:
        """Discard the limit's growth if it is unused, or if the circuit breaker has just tripped."""
        with self._lock:
            if self._was_healthy and not is_healthy:
                self._limit.restart()
            self._was_healthy = is_healthy
            if not self._pool.demand():
                self._limit.record_idle(self._now())
            self._resize_pool()

    def detach(self) -> None:
        """Stop resizing the pool."""
        with self._lock:
            self._is_attached = False

    def _resize_pool(self) -> None:
        if self._is_attached and self._limit.slots != self._pool.size:
            self._pool.resize(self._limit.slots)
