"""What a strand does, as a future: for tests that wait for it."""

from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from orderwright.application.support.greenlets import GreenletScheduler


def begun(strands: GreenletScheduler, work: Callable[[], Any]) -> Future[Any]:
    result: Future[Any] = Future()

    def strand() -> None:
        try:
            result.set_result(work())
        except Exception as error:  # noqa: BLE001 - for who asks for the result
            result.set_exception(error)

    strands.start(strand)
    return result
