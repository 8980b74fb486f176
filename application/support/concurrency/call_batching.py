"""Combine the concurrent calls of several threads into one, such as one database commit (group commit).

No caller waits for a batch to fill. A caller that finds no batch in progress runs its own at once. Those that arrive
meanwhile form the next batch, which the first of them runs. Every batch therefore starts after its callers arrived.
"""

import queue
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Generic, TypeVar

from orderwright.domain.errors import Transient

T = TypeVar("T")
R = TypeVar("R")

MAX_WAIT_S = 0.25
"""After this time, the next batch starts beside a slow one, so that one blocked call does not stop the others."""


class _RunAlone(Exception):
    """The batch failed for a reason that may concern only one of its items."""


@dataclass(slots=True)
class _Call(Generic[T, R]):
    item: T
    woken: "queue.SimpleQueue[None]"  # much cheaper than an `Event`
    is_taken: bool = False
    result: Future[R] = field(default_factory=Future)


class CallBatcher(Generic[T, R]):
    """Call `run`, which returns one result per item, on behalf of concurrent callers. Thread-safe.

    All callers of a batch get a `Transient` error. After any other error, each caller repeats its own item, so `run`
    must be safe to repeat.
    """

    def __init__(self, run: Callable[[Sequence[T]], Sequence[R]]) -> None:
        self._run = run
        self._lock = threading.Lock()
        self._waiting: list[_Call[T, R]] = []
        self._running = 0

    def __call__(self, item: T) -> R:
        call: _Call[T, R] = _Call(item, queue.SimpleQueue())  # gevent may replace that class after our import
        with self._lock:
            self._waiting.append(call)
            is_busy = self._running > 0
        if is_busy:
            with suppress(queue.Empty):
                call.woken.get(timeout=MAX_WAIT_S)
        if batch := self._take(call):
            self._run_batch(batch)
        try:
            return call.result.result()
        except _RunAlone:
            pass
        return self._run([item])[0]

    def _take(self, call: _Call[T, R]) -> Sequence[_Call[T, R]]:
        """Take all waiting calls, unless another thread has taken this one."""
        with self._lock:
            if call.is_taken:
                return ()
            batch, self._waiting = self._waiting, []
            self._running += 1
            for member in batch:
                member.is_taken = True
        return batch

    def _run_batch(self, batch: Sequence[_Call[T, R]]) -> None:
        try:
            for call, result in zip(batch, self._run([call.item for call in batch]), strict=True):
                call.result.set_result(result)
        except Exception as error:  # noqa: BLE001 - each caller raises it or repeats its call
            if len(batch) == 1 or isinstance(error, Transient):
                for call in batch:
                    call.result.set_exception(error)
        finally:
            with self._lock:
                self._running -= 1
                successor = self._waiting[:1]
            for call in batch:
                if not call.result.done():
                    call.result.set_exception(_RunAlone())
            for call in (*successor, *batch):
                call.woken.put(None)
