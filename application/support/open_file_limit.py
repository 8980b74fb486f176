"""Increase the process's limit on open files. Sockets count toward this limit."""

import resource
from contextlib import suppress


def raise_open_file_limit(requested: int) -> int:
    """Raise the soft limit toward `requested` as far as allowed. Return the usable number, at most `requested`."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY or soft >= requested:
        return requested
    allowed = requested if hard == resource.RLIM_INFINITY else min(requested, hard)
    with suppress(ValueError, OSError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (allowed, hard))
        return allowed
    return soft
