"""Poll for a condition with a timeout. Tests use these helpers instead of sleeping."""

import inspect
import time
from collections.abc import Callable
from threading import Event

from tests.kit.retryable_failures import WaitTimeout

Condition = Callable[[], object]
POLL_INTERVAL_S = 0.01
MAX_BACKOFF_S = 0.5


def await_that(
    condition: Condition,
    what: str | Callable[[], object] = "",
    *,
    within_s: float = 30.0,
    interval_s: float = POLL_INTERVAL_S,
) -> None:
    """Wait for the condition or raise `WaitTimeout`. `what` is the message, or a function called to build it."""
    __tracebackhide__ = True
    if not comes_true(condition, within_s=within_s, interval_s=interval_s):
        description = what() if callable(what) else what
        raise WaitTimeout(f"not within {within_s:g} s: {description or _source(condition)}")


def comes_true(condition: Condition, *, within_s: float, interval_s: float = POLL_INTERVAL_S) -> bool:
    """Return whether the condition becomes true before the timeout.

    A costly condition, such as one that connects to a database or runs a command, is checked less often as the wait gets
    longer. Otherwise, it would take the CPU from the processes that it waits for.
    """
    started = time.monotonic()
    pause = Event()
    while True:
        checked_at = time.monotonic()
        if condition():
            return True
        now = time.monotonic()
        if now > started + within_s:
            return False
        backoff_s = min(4 * (now - checked_at), (now - started) / 5, MAX_BACKOFF_S)
        pause.wait(max(interval_s, backoff_s))


def _source(condition: Condition) -> str:
    """Return a lambda's source code, or the name of any other callable."""
    name = getattr(condition, "__qualname__", repr(condition))
    try:
        return " ".join(inspect.getsource(condition).split()) if "<lambda>" in name else name
    except OSError:
        return name
