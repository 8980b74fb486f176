"""Raise the process's limit on open files, which includes its sockets."""

import resource
from contextlib import suppress


def raise_open_file_limit(wanted: int) -> int:
    """Raise the soft limit as far toward `wanted` as the system allows. Return the usable number, at most `wanted`."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY or soft >= wanted:
        return wanted
    allowed = wanted if hard == resource.RLIM_INFINITY else min(wanted, hard)
    with suppress(ValueError, OSError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (allowed, hard))
        return allowed
    return soft
