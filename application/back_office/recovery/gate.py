"""Keep a restored or copied database from charging, shipping or sending anything until an operator confirms it.

States. A database is *open* or *waiting*. It waits as soon as `sign_of_restore()` finds evidence. `notice_history()`
stores that evidence in `restores.waits_because`, and `orderwright resume` clears it. A waiting database refuses every
new connection, and every pooled one that has been idle. Processes and clients treat that as an outage, so they need no
check of their own. Only a process with `operator_access` can connect.

Evidence. A false alarm stops a healthy shop, so a database stays open if its evidence has an ordinary explanation.

| Event | Evidence | State |
|---|---|---|
| Dump or logical move | The table `events` has a new object ID, or a new server has written all rows | Waiting |
| Copy from a template, or Neon branch | The database has a new object ID or `neon.timeline_id` | Waiting |
| Point-in-time recovery | New timeline with a recovery target | Waiting |
| Base backup | New timeline with `restore_command`; the server started over ten minutes after the last commit | Waiting |
| Failover, or start in standby mode | Any other new timeline | Open |
| `pg_upgrade` | New server whose rows are older than their table | Open |
| Restart, crash, idle time, `VACUUM FULL`, replay | None | Open |
| Copy of a template that no process has used | None | Open |

The one known false alarm is a failover in a cluster with an archive, if the promoted server started over ten minutes
after the last commit.

What the gate cannot see:

- A disk snapshot or a copied data directory looks like a restart. A worker therefore looks up each call first if the
  order is older than both the server's start and the providers' idempotency keys.
- A base backup looks like a failover if it is under ten minutes old, or if `restore_command` is removed before the
  first connection. Workers then compare every open order with the providers.
- A connection is not checked again while it is in constant use and none of its statements misses a table.

Event positions jump after every restore and failover, so that a reader's stored position hides no new event.
"""

from collections.abc import Iterator
from contextlib import contextmanager

REMEDY = (
    "after a restore, run `orderwright recover` and then `orderwright resume`; after a move or an outage that "
    "lost nothing, run `orderwright resume --nothing-lost`; on a copy for tests, run `orderwright resume --copy`"
)
REMEDY_AFTER_RECOVER = (
    "repeat lost cancellations, holds, address changes and revocations, then run `orderwright resume`"
)
REMEDY_FOR_COPY = (
    "if this database replaces the original, run `orderwright recover` and then `orderwright resume`, or, if it has "
    "every change, `orderwright resume --nothing-lost`"
)
_open_blocks = 0


@contextmanager
def operator_access() -> Iterator[None]:
    """Let all threads of this process connect to a waiting database. Such blocks can be nested."""
    global _open_blocks  # noqa: PLW0603 - a context variable would not reach the threads of the connection pools
    _open_blocks += 1
    try:
        yield
    finally:
        _open_blocks -= 1


def has_operator_access() -> bool:
    return _open_blocks > 0


def describe(sign: str) -> str:
    """Say why nothing runs."""
    return f"it was restored or copied ({sign}), and waits for an operator"
