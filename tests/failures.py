"""The failures that an overloaded machine can cause. CI reruns only these."""

from subprocess import TimeoutExpired


class ServerStartError(RuntimeError):
    """A third-party server that a test needs did not start."""


class WaitTimeout(AssertionError):
    """A condition did not become true in time."""


def is_environmental(error: BaseException, *, real_processes: bool) -> bool:
    """A timeout counts only with real processes. Nothing counts if it replaced another failure, as in a cleanup."""
    kinds = (ServerStartError, WaitTimeout, TimeoutExpired) if real_processes else (ServerStartError,)
    if not isinstance(error, kinds):
        return False
    earlier = error.__context__
    return earlier is None or is_environmental(earlier, real_processes=real_processes)
