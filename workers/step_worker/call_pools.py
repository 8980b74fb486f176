"""Size-limited pools of threads or greenlets. Each pool makes the calls to one external service.

Each thread or greenlet (a `Caller`) makes one call at a time. `ThreadCallPool` keeps idle threads alive for later
calls. `GreenletCallPool` starts greenlets on demand, and each greenlet exits when no more calls are queued.
"""

import threading
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from queue import Empty, Queue

from msgspec import Struct

from orderwright.application.pipeline.engine.order_runner import Call
from orderwright.application.pipeline.ports.health_queries import LimitCause
from orderwright.application.support.concurrency.greenlets import GreenletScheduler
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.user_calls.django_support import close_old_connections
from orderwright.domain.errors import CommandRefused, InsufficientFunds, Poison, RateLimited
from orderwright.domain.outside import Answer
from orderwright.domain.process.steps.definitions import DEPENDENCY
from orderwright.workers.step_worker.adaptive_limit import MAX_PAUSE_S, AdaptiveLimit
from orderwright.workers.step_worker.due_queues import STEPS_BEFORE_STOCK

FAST_BATCHES = 20  # an order is in about seven batches, and many of them have no answer of a given service
IDLE_AFTER_S = 0.5
"""A thread is idle after this long without a call. Even a busy step's queue is briefly empty between two batches."""


class QueuedCall(Struct, frozen=True, kw_only=True):
    """A submitted call, with the worker's fencing token and the time at submission."""

    call: Call
    lease: int | None
    at: float


class CallQueue(Queue[QueuedCall | None]):
    """A checkout call passes the queued backlog, but the two alternate, so that neither starves.

    None only wakes an idle thread, so it comes after all calls.
    """

    def __init__(self) -> None:
        super().__init__()
        self.checkouts: deque[QueuedCall] = deque()
        self.backlog: deque[QueuedCall] = deque()
        self._wakeups = 0
        self._has_passed = False

    def _qsize(self) -> int:
        return len(self.checkouts) + len(self.backlog) + self._wakeups

    def _put(self, item: QueuedCall | None) -> None:
        if item is None:
            self._wakeups += 1
        else:
            (self.checkouts if item.call.job.is_checkout else self.backlog).append(item)

    def _get(self) -> QueuedCall | None:
        if not (self.checkouts or self.backlog):
            self._wakeups -= 1
            return None
        self._has_passed = bool(self.checkouts and self.backlog) and not self._has_passed
        return (self.checkouts if self._has_passed or not self.backlog else self.backlog).popleft()


class Caller:
    """A thread or greenlet and its current call.

    Only one of `end` and `abandon` returns the call. The code that receives it must report the result.
    `cancellation` completes when the current call is cancelled.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._call: Call | None = None
        self.started_at = float("inf")
        self.is_abandoned = False
        self.cancellation: Future[None] = Future()

    def begin(self, call: Call, now: float) -> None:
        with self._lock:
            self._call, self.started_at = call, now
            if self.cancellation.done():
                self.cancellation = Future()

    def cancel(self) -> None:
        """Cancel the coroutines of the current call. Synchronous code continues."""
        with self._lock:
            if not self.cancellation.done():
                self.cancellation.set_result(None)

    def end(self) -> Call | None:
        """Finish and return the current call, or return None if it was abandoned."""
        with self._lock:
            return self._take()

    def abandon(self, before: float) -> Call | None:
        """If the current call started before `before`, mark this caller as abandoned and return the call."""
        with self._lock:
            self.is_abandoned = self.started_at < before
            return self._take() if self.is_abandoned else None

    def _take(self) -> Call | None:
        call, self._call, self.started_at = self._call, None, float("inf")
        return call


CallerLoop = Callable[["CallPool", Caller], None]


class CallPool(ABC):
    """Base class for call pools.

    Each caller runs `work`, which executes calls from `next_for` until that returns None. The last caller does not exit
    while calls are queued. `work` maintains `busy`, the callers that have a call, and `wait_s`, the time that the
    latest call spent in the queue.
    """

    def __init__(self, dependency: str, work: CallerLoop) -> None:
        self.dependency = dependency
        self.lost = 0
        self.busy: set[Caller] = set()
        self.wait_s = 0.0
        self.answers = 0  # since the worker's last batch
        self.fast_batches = 0  # the number of further batches for which the service counts as fast
        self._work = work
        self._queue = CallQueue()
        self._lock = threading.Lock()
        self._callers: list[Caller] = []
        self.size = 0

    @abstractmethod
    def put(self, queued: QueuedCall) -> None:
        """Queue a call."""

    @abstractmethod
    def next_for(self, caller: Caller) -> QueuedCall | None:
        """Return the caller's next call, or None if it must exit."""

    @abstractmethod
    def resize(self, size: int) -> None:
        """Set the pool size. Surplus callers exit after their current call."""

    @abstractmethod
    def close(self) -> None:
        """Let all callers exit once the queue is empty."""

    def cancel(self) -> list[Call]:
        """Remove and return the calls that have not started."""
        cancelled: list[Call] = []
        with suppress(Empty):
            while True:
                if (queued := self._queue.get_nowait()) is not None:
                    cancelled.append(queued.call)
        return cancelled

    def demand(self) -> int:
        """Return the approximate number of running and queued calls."""
        return len(self.busy) + len(self._queue.checkouts) + len(self._queue.backlog)

    def count_answers(self, *, is_worker_idle: bool) -> None:
        """Count the service as fast for a while if it has answered more calls in one batch than it runs at once."""
        remaining = 0 if is_worker_idle else max(0, self.fast_batches - 1)
        self.fast_batches = FAST_BATCHES if self.answers > self.size else remaining
        self.answers = 0

    def callers(self) -> list[Caller]:
        with self._lock:
            return list(self._callers)

    def abandon(self, caller: Caller) -> None:
        """Replace a hung caller with a new one."""
        with self._lock:
            self._callers.remove(caller)
            self.busy.discard(caller)
            self.lost += 1
        self._add_caller()

    def forget_abandoned(self) -> None:
        """Stop counting an abandoned caller whose call has returned after all."""
        with self._lock:
            self.lost -= 1

    def _add_caller(self) -> bool:
        """Start a caller if the pool is below its size, or if calls are queued and it has no callers."""
        with self._lock:
            if len(self._callers) >= self.size and (self._callers or self._queue.empty()):
                return False
            caller = Caller()
            self._callers.append(caller)
        self._spawn(caller)
        return True

    @abstractmethod
    def _spawn(self, caller: Caller) -> None: ...

    def _remove_if_surplus(self, caller: Caller) -> bool:
        """Remove the caller if the pool is too large, and return whether it was removed. Requires `_lock`."""
        remaining = len(self._callers) - 1
        if remaining < self.size or (remaining == 0 and not self._queue.empty()):
            return False
        self._callers.remove(caller)
        return True


class ThreadCallPool(CallPool):
    """Thread pool for adapters that use their own blocking I/O."""

    _is_closed = False

    def put(self, queued: QueuedCall) -> None:
        self._queue.put(queued)

    def next_for(self, caller: Caller) -> QueuedCall | None:
        """Block until a call is available or the caller must exit."""
        while not caller.is_abandoned and not self._retire_if_surplus(caller):
            if (queued := self._wait_for_call()) is not None:
                return queued
            if self._is_drained():
                break
        close_old_connections(keep_persistent=False)
        return None

    def resize(self, size: int) -> None:
        """Set the pool size, waking surplus idle threads so that they exit."""
        with self._lock:
            self.size = size
            surplus = len(self._callers) - size
        for _ in range(surplus):
            self._queue.put(None)
        while self._add_caller():
            pass

    def close(self) -> None:
        self._is_closed = True
        self._queue.put(None)

    def _spawn(self, caller: Caller) -> None:
        OwnThread(target=self._work, args=(self, caller), name=self.dependency, daemon=True).start()

    def _wait_for_call(self) -> QueuedCall | None:
        """Close Django's connections once idle. The threads take turns, so each would keep one even at low traffic."""
        with suppress(Empty):
            return self._queue.get(timeout=IDLE_AFTER_S)
        close_old_connections(keep_persistent=False)
        return self._queue.get()

    def _retire_if_surplus(self, caller: Caller) -> bool:
        with self._lock:
            return self._remove_if_surplus(caller)

    def _is_drained(self) -> bool:
        """Return whether the pool is closed and empty. If so, wake the next thread so that it exits too."""
        drained = self._is_closed and self._queue.empty()
        if drained:
            self._queue.put(None)
        return drained


class GreenletCallPool(CallPool):
    """Greenlet pool for adapters that block only through `application.support.concurrency.greenlets`.

    Pools share one thread.
    """

    def __init__(self, dependency: str, work: CallerLoop, scheduler: GreenletScheduler) -> None:
        super().__init__(dependency, work)
        self._scheduler = scheduler

    def put(self, queued: QueuedCall) -> None:
        self._queue.put(queued)
        self._add_caller()

    def next_for(self, caller: Caller) -> QueuedCall | None:
        """Return the next call, or remove the caller under the lock so that a concurrent `put` starts a new one."""
        with self._lock:
            if caller.is_abandoned or self._remove_if_surplus(caller):
                return None
            with suppress(Empty):
                return self._queue.get_nowait()
            self._callers.remove(caller)
            return None

    def resize(self, size: int) -> None:
        """Set the pool size and start callers for queued calls."""
        with self._lock:
            self.size = size
        for _ in range(self._queue.qsize()):
            if not self._add_caller():
                break

    def close(self) -> None:
        """Do nothing; greenlets exit when the queue is empty."""

    def _spawn(self, caller: Caller) -> None:
        self._scheduler.start(lambda: self._work(self, caller))


class ConcurrencyControl:
    """Record the results of calls in an `AdaptiveLimit`, and resize the pool to match. Thread-safe.

    A service whose limit is growing counts as fast, or the worker would queue and reload the orders that arrive before
    it has grown. That does not apply before the allocation, where a larger prefetch would let later orders pass.
    """

    def __init__(
        self, pool: CallPool, clock: Callable[[], float], *, initial: int, ceiling: int, max_latency_s: float
    ) -> None:
        origin = time.time() - clock()  # gives all workers the same time scale
        self._now: Callable[[], float] = lambda: origin + clock()
        self._pool = pool
        self._initial = initial
        self._growth_is_fast = pool.dependency.partition(":")[0] not in map(DEPENDENCY.get, STEPS_BEFORE_STOCK)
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
            elif not isinstance(response, (Poison, CommandRefused, InsufficientFunds)):  # not caused by the load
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
            if self._growth_is_fast and self._limit.slots > self._pool.size >= self._initial:
                self._pool.fast_batches = FAST_BATCHES
            self._pool.resize(self._limit.slots)
