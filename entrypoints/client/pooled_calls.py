"""Run a client's calls on a thread pool, even while the program ends.

When the main thread ends, Python closes every thread pool, and refuses the first import of `ThreadPoolExecutor`. It then
waits for the other threads and runs the `atexit` handlers, and both can still call a client. Other modules that a client
loads must therefore not import that class at the top.
"""

import threading
from collections.abc import Callable
from concurrent import futures
from contextlib import suppress
from contextvars import copy_context
from typing import TypeVar
from weakref import WeakSet

from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.domain.errors import Misconfigured

T = TypeVar("T")


class CallPool:
    """Runs up to `size` calls at a time. Once Python has closed the pool, each call gets its own thread."""

    def __init__(self, size: int, *, name: str) -> None:
        self._name = name
        self._slots = threading.Semaphore(size)
        self._late_threads = WeakSet[OwnThread]()
        self._is_closed = False
        self._executor: futures.Executor | None = None
        with suppress(RuntimeError):
            self._executor = futures.ThreadPoolExecutor(size, thread_name_prefix=name)

    def submit(self, function: Callable[[], T]) -> futures.Future[T]:
        """Start the call in the caller's context."""
        if self._is_closed:
            raise Misconfigured("the client is closed; create another")
        future: futures.Future[T] = futures.Future()
        context = copy_context()
        started = threading.Lock()  # an executor that cannot add a thread raises an error after queuing the call

        def run() -> None:
            if not (started.acquire(blocking=False) and future.set_running_or_notify_cancel()):
                return
            try:
                future.set_result(context.run(function))
            except BaseException as error:  # noqa: BLE001 - the caller raises it
                future.set_exception(error)

        self._start(run)
        return future

    def shutdown(self, *, wait: bool) -> None:
        self._is_closed = True
        if self._executor:
            self._executor.shutdown(wait=wait)
        if wait:
            for thread in self._late_threads.copy():
                thread.join()

    def _start(self, run: Callable[[], None]) -> None:
        if self._executor:
            with suppress(RuntimeError):
                self._executor.submit(run)
                return
        thread = OwnThread(target=self._run_in_slot, args=[run], name=self._name)
        try:
            thread.start()
        except RuntimeError:  # early releases of Python 3.12 start no threads during shutdown
            run()
        else:
            self._late_threads.add(thread)

    def _run_in_slot(self, run: Callable[[], None]) -> None:
        with self._slots:
            run()
