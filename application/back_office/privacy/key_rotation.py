"""Rotate the master key: encrypt every customer key again with the current master key."""

from collections.abc import Callable, Sequence
from typing import Protocol

from orderwright.application.back_office.privacy.erasure_log import ErasureLog
from orderwright.domain.personal import KeyRow

BATCH_SIZE = 1_000


class WrappedKeys(Protocol):
    """The stored customer keys."""

    def needing_rewrap(self, master: str, limit: int) -> Sequence[KeyRow]:
        """Return up to `limit` keys that are wrapped by a different master key."""

    def rewrap(self, former: Sequence[KeyRow], rows: Sequence[KeyRow]) -> int:
        """Store rewrapped keys, skipping any that changed concurrently. Return the number stored."""


def rewrap_keys(
    keys: WrappedKeys,
    master: str,
    rewrap: Callable[[KeyRow], KeyRow],
    erasure_log: ErasureLog,
    *,
    on_progress: Callable[[int, int], object],
    stopping: Callable[[], bool],
) -> int:
    """Rewrap the customer keys and the erasure log's keys with `master`. Return the number of customer keys changed."""
    done = 0
    while not stopping() and (rows := keys.needing_rewrap(master, BATCH_SIZE)):
        done += keys.rewrap(rows, [rewrap(row) for row in rows])
        on_progress(done, done)
    erasure_log.rewrap()
    return done
