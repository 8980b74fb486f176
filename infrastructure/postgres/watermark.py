"""Computes the low-water mark: the position up to which the event log is complete and safe to read.

Transactions can commit out of sequence, so event 11 may become visible before event 10. A reader that continued after
event 11 would miss event 10. No new event can appear at or below the low-water mark, so a reader that stops there
misses nothing.
"""

from collections.abc import Set as AbstractSet
from dataclasses import dataclass


@dataclass(slots=True)
class LowWaterMark:
    """Tracks the mark from repeated observations of the head position and lock holders. Does no I/O.

    Writers hold a shared advisory lock from before they allocate a position until they commit. The reader records the
    highest visible position H, then the set C of lock holders. Every transaction that can still commit a position <= H
    is in C, so H is final once all of C have finished. This needs no timeout and is unaffected by unrelated
    transactions or gaps from rollbacks. The mark is kept in memory and requires the primary, because a standby does not
    show the locks.
    """

    safe: int = 0
    _pending: tuple[int, frozenset[str]] | None = None

    def observe(self, head: int, holders: AbstractSet[str]) -> int:
        """Update and return the mark. `head` must have been read in an earlier statement than `holders`."""
        if self._pending is not None:
            waiting_head, waiting_for = self._pending
            remaining = (waiting_for & holders) | _prepared_before_a_restart(holders)
            if not remaining:
                self.safe, self._pending = max(self.safe, waiting_head), None
            else:
                self._pending = (waiting_head, remaining)
        if self._pending is None:
            if holders:
                self._pending = (head, frozenset(holders))
            else:
                self.safe = max(self.safe, head)
        return self.safe


def _prepared_before_a_restart(holders: AbstractSet[str]) -> set[str]:
    """Return prepared transactions recovered at server start. They keep their locks under a new ID, "-1/xid"."""
    return {holder for holder in holders if holder.startswith("-1/")}
