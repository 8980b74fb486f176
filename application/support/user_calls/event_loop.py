"""Run the shop's coroutines on one event loop per process, which has its own thread and never stops.

An async client or connection pool belongs to the loop that first used it. With `asyncio.run` for each call, a
module-level client would fail on the second call.
"""

import asyncio
import os
from collections.abc import Callable, Coroutine
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import suppress
from contextvars import ContextVar
from typing import Any

from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.user_calls.cancellation import current_cancellation
from orderwright.application.support.user_calls.django_support import own_query_thread
from orderwright.domain.errors import OutcomeUnknown

_loops: dict[int, asyncio.AbstractEventLoop] = {}  # by process ID, because threads do not survive a fork
_thread_work: ContextVar[set[Future[Any]]] = ContextVar("thread_work")


def run_coroutine(coroutine: Coroutine[Any, Any, object]) -> object:
    """Wait for the coroutine, and return its result or raise its exception.

    `current_cancellation` cancels the coroutine. This function still waits until the coroutine and its calls of
    `asyncio.to_thread` have ended, because they can have an effect until then. It then raises `OutcomeUnknown`, unless
    the coroutine handled the cancellation.
    """
    loop = _shared_loop()
    cancellation = current_cancellation.get() or Future[None]()
    call = _CoroutineCall(coroutine, cancellation)
    asyncio.run_coroutine_threadsafe(call.run(), loop)
    try:
        wait([call.outcome, cancellation], return_when=FIRST_COMPLETED)
    finally:
        if not call.outcome.done():  # also if a signal interrupted the wait
            loop.call_soon_threadsafe(call.cancel)
    error = call.outcome.exception()
    if error is not None or cancellation.done():  # the coroutine's own timeout also leaves its threads running
        wait(call.thread_work.copy())
    if cancellation.done() and isinstance(error, asyncio.CancelledError):
        raise OutcomeUnknown("the worker cancelled the call") from error
    return call.outcome.result()


class _CoroutineCall:
    """One run of a coroutine. Its methods run on the loop's thread."""

    def __init__(self, coroutine: Coroutine[Any, Any, object], cancellation: Future[None]) -> None:
        self.outcome = Future[Any]()
        self.thread_work: set[Future[Any]] = set()
        self._coroutine = coroutine
        self._cancellation = cancellation
        self._task: asyncio.Task[Any] | None = None

    async def run(self) -> None:
        _thread_work.set(self.thread_work)
        try:
            async with own_query_thread():
                result = await self._run_cancellable()
            self.outcome.set_result(result)
        except BaseException as error:  # noqa: BLE001 - asyncio would lose the frames of a `CancelledError`
            self.outcome.set_exception(error)

    def cancel(self) -> None:
        if self._task:
            self._task.cancel()

    async def _run_cancellable(self) -> object:
        if self._cancellation.done():
            self._coroutine.close()
            raise asyncio.CancelledError
        self._task = asyncio.current_task()
        try:
            return await self._coroutine
        finally:
            self._task = None  # a cancellation must not interrupt the cleanup


class _TrackingExecutor(ThreadPoolExecutor):
    """The loop's default executor. It records each call's unfinished work, which a cancellation cannot stop."""

    def submit(self, function: Callable[..., Any], /, *arguments: object, **keywords: object) -> Future[Any]:
        future = super().submit(function, *arguments, **keywords)
        unfinished = _thread_work.get(set())
        unfinished.add(future)
        future.add_done_callback(unfinished.discard)
        return future


def _shared_loop() -> asyncio.AbstractEventLoop:
    pid = os.getpid()
    if pid not in _loops:
        loop = asyncio.new_event_loop()
        loop.set_default_executor(_TrackingExecutor(thread_name_prefix="asyncio"))
        if _loops.setdefault(pid, loop) is not loop:  # another thread was first
            loop.close()
        else:
            try:
                OwnThread(target=_run_forever, args=[loop], name="orderwright-event-loop", daemon=True).start()
            except RuntimeError:  # the process has reached its thread limit; the next call tries again
                _loops.pop(pid).close()
                raise
    return _loops[pid]


def _run_forever(loop: asyncio.AbstractEventLoop) -> None:
    while True:
        with suppress(SystemExit, KeyboardInterrupt):  # asyncio stops the loop if any task raises one of these
            loop.run_forever()
