"""Run a function in a greenlet and return a future that a test can wait for."""

from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from orderwright.application.support.concurrency.greenlets import GreenletScheduler


def submit_greenlet(scheduler: GreenletScheduler, function: Callable[[], Any]) -> Future[Any]:
    future: Future[Any] = Future()

    def run() -> None:
        try:
            future.set_result(function())
        except Exception as error:  # noqa: BLE001 - raised again by Future.result()
            future.set_exception(error)

    scheduler.start(run)
    return future
