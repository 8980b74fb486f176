"""Call one of the shop's functions, so that no exception from it can stop the process."""

from collections.abc import Callable
from inspect import iscoroutine
from typing import Any

from orderwright.application.diagnostics.lazy_logger import get_logger
from orderwright.application.user_calls.django_support import close_old_connections
from orderwright.application.user_calls.failures import UNPRINTABLE, format_frames, is_interrupt, message_of
from orderwright.domain.errors import Transient

log = get_logger()


def run_user_code(function: Callable[[], object]) -> Any:  # noqa: ANN401 - unchecked output
    """Return the result of a regular or async function. Its exceptions propagate unchanged."""
    close_old_connections()
    try:
        result = function()
        if not iscoroutine(result):
            return result
        from orderwright.application.user_calls.event_loop import run_coroutine

        return run_coroutine(result)
    finally:
        close_old_connections()


def call_user_code(
    function: Callable[[], object], *, name: str, order_id: str | None = None, expected: type[Exception] = Transient
) -> Any:  # noqa: ANN401
    """Like `run_user_code`, but log the stack frames of every exception that is not of the `expected` class.

    Callers need to catch only `Exception`. An exception such as `SystemExit` or `asyncio.CancelledError`, or one with a
    broken `__str__`, is replaced by a plain one with the same name and frames.
    """
    try:
        return run_user_code(function)
    except BaseException as error:
        if is_interrupt(error):
            raise
        if not isinstance(error, expected):
            frames = format_frames(error)  # `log.exception` would include the message
            log.error("custom code raised an exception", name=name, order_id=order_id, exception=frames)  # noqa: TRY400
        message = message_of(error)
        if isinstance(error, Exception) and message != UNPRINTABLE:
            raise
        replacement: Exception = type(type(error).__name__, (Exception,), {})(message)
        raise replacement.with_traceback(error.__traceback__) from None
