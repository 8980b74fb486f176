"""Keep Orderwright's sockets and file locks out of forked child processes.

A fork copies every descriptor. A child that outlived its parent would keep the parent's ports bound, its advisory locks
held and its messages unacknowledged. A child that closed an inherited connection would end the parent's session.

The child therefore points each registered descriptor, and its duplicates, at /dev/null. That sends nothing to the peer.
The numbers stay in use, so an inherited object cannot write to or close a file that the child opens later. Descriptors
of the shop's code are not touched.
"""

import os
from collections.abc import Callable
from contextlib import suppress
from typing import Protocol, TypeVar
from weakref import WeakSet


class Resource(Protocol):
    """An open file, socket or connection."""

    def fileno(self) -> int: ...

    def close(self) -> object: ...


R = TypeVar("R", bound=Resource)

_MAX_RECONNECTS = 3  # a process that forks constantly must still be able to connect

_resources = WeakSet[Resource]()
_fork_count = 0


def close_on_fork(resource: R) -> R:
    """Register a resource that no forked child may keep, and return it."""
    _resources.add(resource)
    return resource


def connect_unshared(connect: Callable[[], R]) -> R:
    """Open and register a connection. Replace it if another thread forked before it was registered."""
    for _ in range(_MAX_RECONNECTS):
        forks_before = _fork_count
        connection = close_on_fork(connect())
        if _fork_count == forks_before:
            return connection
        connection.close()
    return close_on_fork(connect())


def _count_fork() -> None:
    global _fork_count  # noqa: PLW0603 - one per process
    _fork_count += 1


def _release_in_child() -> None:
    descriptors = set()
    for resource in list(_resources):
        with suppress(Exception):  # each library raises its own error for a closed resource
            descriptors.add(resource.fileno())
    _resources.clear()
    descriptors.discard(-1)
    if not descriptors:
        return
    descriptors |= _duplicates(descriptors)
    null = os.open(os.devnull, os.O_RDWR)
    for descriptor in descriptors:
        os.dup2(null, descriptor, inheritable=False)
    os.close(null)


def _duplicates(descriptors: set[int]) -> set[int]:
    """Return the descriptors of the same files. For example, a statement's deadline holds a duplicate."""
    files = set(map(_file_id, descriptors)) - {None}
    try:
        numbers = map(int, os.listdir("/dev/fd"))  # noqa: PTH208 - the names are the result
    except OSError:
        return set()
    return {number for number in numbers if _file_id(number) in files}


def _file_id(descriptor: int) -> tuple[int, int] | None:
    try:
        status = os.fstat(descriptor)
    except OSError:
        return None
    return (status.st_dev, status.st_ino) if status.st_ino else None  # some systems give a socket no inode


os.register_at_fork(before=_count_fork, after_in_parent=_count_fork, after_in_child=_release_in_child)
