"""Call one of the shop's functions, so that no exception from it can stop the process."""

from collections.abc import Callable
from contextvars import ContextVar
from inspect import iscoroutine
from typing import Any

from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.user_calls.django_support import close_old_connections
from orderwright.application.support.user_calls.failures import UNPRINTABLE, format_frames, is_interrupt, message_of
from orderwright.domain.errors import Transient
from orderwright.domain.process.core.jobs import JobKey

log = get_logger()

current_job: ContextVar[JobKey | None] = ContextVar("current_job", default=None)
"""The job for which a worker is calling a service, so that an adapter's exception names the order and the step."""


def run_user_code(function: Callable[[], object]) -> Any:  # noqa: ANN401 - unchecked output
    """Return the result of a regular or async function. Its exceptions propagate unchanged."""
    close_old_connections()
    try:
        result = function()
        if not iscoroutine(result):
            return result
        from orderwright.application.support.user_calls.event_loop import run_coroutine

        return run_coroutine(result)
    finally:
        close_old_connections()


def call_user_code(
    function: Callable[[], object], *, name: str, expected: type[Exception] = Transient, **fields: str
) -> Any:  # noqa: ANN401
    """Like `run_user_code`, but log every exception that is not of the `expected` class, with the `fields`.

    Callers need to catch only `Exception`. An exception such as `SystemExit` or `asyncio.CancelledError`, or one with a
    broken `__str__`, is replaced by a plain one with the same name and frames.
    """
    try:
        return run_user_code(function)
    except BaseException as error:
        if is_interrupt(error):
            raise
        if not isinstance(error, expected):
            job = current_job.get()
            of_job = {"order_id": job.order_id, "step": job.step.value} if job else {"order_id": None}
            log_user_exception("custom code raised an exception", error, name=name, **{**of_job, **fields})
        message = message_of(error)
        if isinstance(error, Exception) and message != UNPRINTABLE:
            raise
        replacement: Exception = type(type(error).__name__, (Exception,), {})(message)
        raise replacement.with_traceback(error.__traceback__) from None


def log_user_exception(event: str, error: BaseException, **fields: object) -> None:
    """Log the stack frames. Only an error tracker gets the exception, whose message can contain personal data."""
    log.error(event, **fields, exception=format_frames(error), exc_info=error)
