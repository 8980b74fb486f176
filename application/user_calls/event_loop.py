"""Run the shop's coroutines on one event loop per process, which has its own thread and never stops.

An async client or connection pool belongs to the loop that first used it. With `asyncio.run` for each call, a
module-level client would fail on the second call.
"""

import asyncio
import os
from collections.abc import Coroutine
from concurrent.futures import Future
from contextlib import suppress
from typing import Any

from orderwright.application.concurrency.threads import OwnThread
from orderwright.application.user_calls.django_support import own_query_thread

_loops: dict[int, asyncio.AbstractEventLoop] = {}  # by process ID, because threads do not survive a fork


def run_coroutine(coroutine: Coroutine[Any, Any, object]) -> object:
    """Wait for the coroutine, and return its result or raise its exception."""
    outcome = Future[object]()

    async def run() -> None:
        try:
            async with own_query_thread():
                result = await coroutine
            outcome.set_result(result)
        except BaseException as error:  # noqa: BLE001 - asyncio would lose the frames of a `CancelledError`
            outcome.set_exception(error)

    task = asyncio.run_coroutine_threadsafe(run(), _shared_loop())
    try:
        return outcome.result()
    finally:
        task.cancel()  # has an effect only if a signal interrupted the wait


def _shared_loop() -> asyncio.AbstractEventLoop:
    pid = os.getpid()
    if pid not in _loops:
        loop = asyncio.new_event_loop()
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
