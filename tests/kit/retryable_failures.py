"""Identify test failures that an overloaded machine can cause, such as timeouts. CI reruns only these failures."""

from subprocess import TimeoutExpired


class ServerStartError(RuntimeError):
    """A third-party server that a test needs did not start."""


class WaitTimeout(AssertionError):
    """A condition did not become true in time."""


def is_environmental(error: BaseException, *, real_processes: bool) -> bool:
    """Timeouts and browser driver errors count only with real processes, and not if they replaced another failure."""
    kinds = (ServerStartError, WaitTimeout, TimeoutExpired) if real_processes else (ServerStartError,)
    is_driver_error = real_processes and type(error).__module__.startswith("selenium.")
    if not isinstance(error, kinds) and not is_driver_error:
        return False
    earlier = error.__context__
    return earlier is None or is_environmental(earlier, real_processes=real_processes)
