"""The calls of one dependency, and who makes them: a bounded number of callers, each with one call at a time.

In a `ThreadCallPool` they are threads, which stay and wait for calls. In a `GreenletCallPool` they are strands (`application.support.greenlets`), which come when
there is a call and leave when there is none.
"""

import threading
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from queue import Empty, SimpleQueue

from msgspec import Struct

from orderwright.application.engine.order_runner import Call
from orderwright.application.support.greenlets import GreenletScheduler


class HandedOver(Struct, frozen=True, kw_only=True):
    """A call, the lease that was in force when it was handed over, and when that was."""

    call: Call
    lease: int | None
    at: float


class Caller:
    """One thread or strand, and the call that it is making. Whoever ends the call, the caller or who writes it off, delivers the answer."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._call: Call | None = None
        self.since = float("inf")
        self.is_lost = False

    def begin(self, call: Call, now: float) -> None:
        with self._lock:
            self._call, self.since = call, now

    def end(self) -> Call | None:
        """The call, for the first who asks."""
        with self._lock:
            return self._take()

    def lose(self, before: float) -> Call | None:
        """The call, if it was begun before then: the caller is lost, and will find none any more."""
        with self._lock:
            self.is_lost = self.since < before
            return self._take() if self.is_lost else None

    def _take(self) -> Call | None:
        call, self._call, self.since = self._call, None, float("inf")
        return call


Work = Callable[["CallPool", Caller], None]


class CallPool(ABC):
    """`work` is what a caller does: he makes what `next_for` has for him, until that is nothing. The last one stays while there are calls to make."""

    def __init__(self, dependency: str, work: Work) -> None:
        self.dependency = dependency
        self.lost = 0
        self._work = work
        self._queue: SimpleQueue[HandedOver | None] = SimpleQueue()
        self._lock = threading.Lock()
        self._callers: list[Caller] = []
        self._width = 0

    @abstractmethod
    def put(self, handed_over: HandedOver) -> None:
        """Have this call made."""

    @abstractmethod
    def next_for(self, caller: Caller) -> HandedOver | None:
        """None: he has left."""

    @abstractmethod
    def resize(self, width: int) -> None:
        """So many callers from now on. Who is too many leaves after his call."""

    @abstractmethod
    def close(self) -> None:
        """Everybody leaves when nothing is left to do."""

    def cancel(self) -> list[Call]:
        """Take back what nobody has begun."""
        taken: list[Call] = []
        with suppress(Empty):
            while True:
                if (handed_over := self._queue.get_nowait()) is not None:
                    taken.append(handed_over.call)
        return taken

    def present(self) -> list[Caller]:
        with self._lock:
            return list(self._callers)

    def lose(self, caller: Caller) -> None:
        """He does not come back: another one takes his place."""
        with self._lock:
            self._callers.remove(caller)
            self.lost += 1
        self._call_in()

    def _call_in(self) -> bool:
        """Begin with one more, if there is room for him, or nobody for the calls that are left."""
        with self._lock:
            if len(self._callers) >= self._width and (self._callers or self._queue.empty()):
                return False
            caller = Caller()
            self._callers.append(caller)
        self._begin(caller)
        return True

    @abstractmethod
    def _begin(self, caller: Caller) -> None: ...

    def _leaves(self, caller: Caller) -> bool:
        """Whether he is too many; the caller of this holds the lock."""
        left = len(self._callers) - 1
        if left < self._width or (left == 0 and not self._queue.empty()):
            return False
        self._callers.remove(caller)
        return True


class ThreadCallPool(CallPool):
    """For whatever waits in a way of its own."""

    _is_closed = False

    def put(self, handed_over: HandedOver) -> None:
        self._queue.put(handed_over)

    def next_for(self, caller: Caller) -> HandedOver | None:
        """Waits for it."""
        while not caller.is_lost and not self._is_too_many(caller):
            if (handed_over := self._queue.get()) is not None:
                return handed_over
            if self._is_over():
                break
        return None

    def resize(self, width: int) -> None:
        """Who waits for a call hears of it."""
        with self._lock:
            self._width = width
            too_many = len(self._callers) - width
        for _ in range(too_many):
            self._queue.put(None)
        while self._call_in():
            pass

    def close(self) -> None:
        self._is_closed = True
        self._queue.put(None)

    def _begin(self, caller: Caller) -> None:
        threading.Thread(target=self._work, args=(self, caller), name=self.dependency, daemon=True).start()

    def _is_too_many(self, caller: Caller) -> bool:
        with self._lock:
            return self._leaves(caller)

    def _is_over(self) -> bool:
        """Nothing is left to do, and the next one is told so too."""
        over = self._is_closed and self._queue.empty()
        if over:
            self._queue.put(None)
        return over


class GreenletCallPool(CallPool):
    """For what waits by `application.support.greenlets` alone. Its callers share one thread with those of other such lanes."""

    def __init__(self, dependency: str, work: Work, strands: GreenletScheduler) -> None:
        super().__init__(dependency, work)
        self._strands = strands

    def put(self, handed_over: HandedOver) -> None:
        self._queue.put(handed_over)
        self._call_in()

    def next_for(self, caller: Caller) -> HandedOver | None:
        """Who has put something after we saw nothing finds that there is room for one more."""
        with self._lock:
            if caller.is_lost or self._leaves(caller):
                return None
            with suppress(Empty):
                return self._queue.get_nowait()
            self._callers.remove(caller)
            return None

    def resize(self, width: int) -> None:
        """What has waited for room is begun."""
        with self._lock:
            self._width = width
        for _ in range(self._queue.qsize()):
            self._call_in()

    def close(self) -> None:
        """They leave by themselves."""

    def _begin(self, caller: Caller) -> None:
        self._strands.start(lambda: self._work(self, caller))
