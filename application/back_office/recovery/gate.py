"""Keep a restored or copied database from charging, shipping or sending anything until an operator confirms it.

States. A database is *open* or *waiting*. It waits as soon as `sign_of_restore()` finds evidence. `notice_history()`
stores that evidence in `restores.waits_because`, and `orderwright resume` clears it. A waiting database refuses every
new connection, and every pooled one that has been idle. Processes and clients treat that as an outage, so they need no
check of their own. Only a process with `operator_access` can connect.

Evidence. A false alarm stops a healthy shop, so a database stays open if its evidence has an ordinary explanation. A new
timeline is a restore if a recovery target is set, or if its server started *late*: over ten minutes after
`last_sign_of_life()`. An idle process keeps that sign fresh, and neither a clean stop nor a migration erases it.

| Event | Evidence | State |
|---|---|---|
| Dump or logical move | The table `events` has a new object ID, or a new server has written all rows | Waiting |
| Copy from a template, or Neon branch | The database has a new object ID or `neon.timeline_id` | Waiting |
| Point-in-time recovery | New or hidden timeline with a recovery target | Waiting |
| Base backup, or a recovery whose settings were removed | New timeline on a server that started late | Waiting |
| Promotion after all processes were down for over ten minutes | The same, if its server started after that | Waiting |
| Any other failover, switchover or start in standby mode | New timeline on a server that did not start late | Open |
| `pg_upgrade` | New server whose rows are older than their table | Open |
| Restart, crash, idle time, `VACUUM FULL`, replay | None | Open |
| Copy of a template that no process has used | None | Open |

The promotion is the one known false alarm. A timeline counts as new until a process records it, so the server's start
can also follow the promotion.

What the gate cannot see:

- A disk snapshot or a copied data directory looks like a restart. So does a restore without a recovery target on a
  server that hides its timeline, of which `doctor` warns. A worker therefore looks up each call first if the order is
  older than both the server's start and the providers' idempotency keys.
- A restore without a recovery target looks like a failover if its data is under ten minutes old. So does the promotion
  of a standby that has lagged. Workers then compare every open order with the providers.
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
