"""The one way to wait in tests: for a condition, never for a time; with a deadline, and a word on what did not come true."""

import inspect
import time
from collections.abc import Callable
from threading import Event

from tests.failures import WaitTimeout

Condition = Callable[[], object]
PAUSE_S = 0.01


def await_that(condition: Condition, what: str | Callable[[], object] = "", *, within_s: float = 30.0) -> None:
    """Return once the condition holds; fail if it never does. `what` may be asked for when that is known."""
    __tracebackhide__ = True
    if not comes_true(condition, within_s=within_s):
        told = what() if callable(what) else what
        raise WaitTimeout(f"not within {within_s:g} s: {told or _source(condition)}")


def comes_true(condition: Condition, *, within_s: float) -> bool:
    """Whether it does in time, for who has something else to do or to say if not."""
    until, pause = time.monotonic() + within_s, Event()
    while not condition():
        if time.monotonic() > until:
            return False
        pause.wait(PAUSE_S)
    return True


def _source(condition: Condition) -> str:
    """A lambda as it is written, anything else by its name."""
    name = getattr(condition, "__qualname__", repr(condition))
    try:
        return " ".join(inspect.getsource(condition).split()) if "<lambda>" in name else name
    except OSError:
        return name
