"""Orderwright's own threads. Their failure ends a background process, unlike that of a thread from the shop's code."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from threading import Thread, current_thread

_new_role = ContextVar[str | None]("role", default=None)


class OwnThread(Thread):
    """A thread that the process cannot work without. Under `orderwright run`, it has its creator's `role`."""

    def __init__(
        self, *, target: Callable[..., object], name: str, args: Iterable[object] = (), daemon: bool | None = None
    ) -> None:
        super().__init__(target=target, name=name, args=args, daemon=daemon)
        creator = current_thread()
        self.role: str | None = creator.role if isinstance(creator, OwnThread) else _new_role.get()


@contextmanager
def threads_of_role(role: str) -> Iterator[None]:
    """Give this role to the threads that the main thread creates in the block."""
    token = _new_role.set(role)
    try:
        yield
    finally:
        _new_role.reset(token)
