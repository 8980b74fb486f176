"""Projections: the code that computes the rows of read models from events.

States of a projection:

- Running: the projector applies new events and advances its *checkpoint*, the position of the last applied event.
- Stopped: a handler failed. The checkpoint stays before that event, and other projections continue.
- Rebuilding: a replay fills a second set of tables, while queries still use the first.
- Repartitioning: its partitions advance to one position, at which their number changes.

Invariants:

- Rows and their checkpoint change in one transaction, so a crash neither skips nor repeats an event.
- A checkpoint never passes the low-water mark, the position up to which no new event can appear.
- A projection does not read the clock or contain SQL, and its result does not depend on how events are batched. The
  same code can therefore update, rebuild and verify a read model.

Reading order: `projection`, `envelope`, and `order_summary` as an example. Then read `projector`, `apply_events` and
`rebuild` in `infrastructure.postgres.projections`, and the loop in `workers.projector`.
"""
