"""Transactions for the in-memory store, implemented with a lock and an undo log.

Callers register an undo action before each change. Transactions nest like savepoints: a failed block rolls back the
changes made inside it. The lock is held until the block exits, so other threads never see partial changes.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import RLock


class UndoLog:
    """The lock and undo log of one store."""

    def __init__(self) -> None:
        self._lock = RLock()
        self._undo: list[Callable[[], object]] = []
        self._depth = 0

    @contextmanager
    def atomic(self) -> Iterator[None]:
        """Run a block atomically, rolling back its changes if it raises."""
        with self._lock:
            start = len(self._undo)
            self._depth += 1
            try:
                yield
            except BaseException:
                self._roll_back(start)
                raise
            finally:
                self._depth -= 1
                if self._depth == 0:
                    self._undo.clear()

    def on_rollback(self, undo: Callable[[], object]) -> None:
        """Register the undo action for the next change."""
        self._undo.append(undo)

    def _roll_back(self, start: int) -> None:
        while len(self._undo) > start:
            self._undo.pop()()
