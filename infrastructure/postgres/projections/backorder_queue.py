"""Maintains the backorder queues of the `stock_levels` read model, from which promise dates are computed.

Orders are served in the sequence of `since`. `place` is the stream version at which an order joined the queue. A second
table holds the totals and the range of `since` of each block of places, so that a query can add up the orders ahead
without reading them all.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import NamedTuple

from orderwright.application.pipeline.projections.envelope import EventEnvelope
from orderwright.application.pipeline.projections.projection import SqlRowStore, Table
from orderwright.application.pipeline.projections.stock_levels import BackorderKey, backorder_key_of
from orderwright.domain.stock import StockBackordered
from orderwright.domain.stock.backorder_queue import BEFORE_ALL
from orderwright.infrastructure.postgres.database import column_arrays
from orderwright.infrastructure.postgres.queries import load

_SQL = load("read_models")
_BLOCK_SIZE = 128  # as in migration 0065

QUEUE = Table(
    "stock_queue_v1",
    dict.fromkeys(["warehouse", "sku", "order_id"], "text")
    | dict.fromkeys(["block", "place", "backordered", "ordered_complete"], "bigint")
    | {"since": "timestamptz", "local": "bigint"},
    key=["warehouse", "sku", "order_id"],
)
BLOCKS = Table(
    "stock_queue_blocks_v1",
    {"warehouse": "text", "sku": "text", "block": "bigint", "claimed": "bigint", "local": "bigint"}
    | dict.fromkeys(["first_since", "last_since"], "timestamptz"),
    key=["warehouse", "sku", "block"],
)


class _Entry(NamedTuple):
    block: int
    place: int
    backordered: int
    ordered_complete: int
    since: datetime
    local: int


def update_queues(store: SqlRowStore, events: Sequence[EventEnvelope]) -> None:
    """Apply the backorder events of a batch. A batch without any runs no statement."""
    changes = [(key, envelope) for envelope in events if (key := backorder_key_of(envelope))]
    if not changes:
        return
    keys = {key for key, _ in changes}
    before = {(row[0], row[1], row[2]): _Entry(*row[3:]) for row in store.read(QUEUE, keys)}
    ordered = _ordered_complete(store, keys - before.keys()) | {k: e.ordered_complete for k, e in before.items()}
    after = dict(before)
    for key, envelope in changes:
        if isinstance(event := envelope.event, StockBackordered):
            place = after[key].place if key in after else envelope.version
            local = event.quantity if len(event.only_at) == 1 else 0
            since = event.since or BEFORE_ALL
            after[key] = _Entry(place // _BLOCK_SIZE, place, event.quantity, ordered.get(key, 0), since, local)
        else:
            after.pop(key, None)
    store.delete(QUEUE, before.keys() - after.keys())
    store.upsert(QUEUE, [(*key, *entry) for key, entry in after.items()])
    if blocks := {(*key[:2], entry.block) for key, entry in (*before.items(), *after.items())}:
        _update_blocks(store, blocks)


def _ordered_complete(store: SqlRowStore, keys: set[BackorderKey]) -> dict[BackorderKey, int]:
    """Return the units that `ship-complete` orders were placed with. Only the SQL queries of shops read this column."""
    if not keys:
        return {}
    rows = store.execute(_SQL["ordered_complete"], {"orders": list({key[2] for key in keys})}, prepare=False)
    units = {(sku, order_id): quantity for sku, order_id, quantity in rows}
    return {key: units.get(key[1:], 0) for key in keys}


def _update_blocks(store: SqlRowStore, blocks: set[tuple[str, str, int]]) -> None:
    arguments = column_arrays(blocks, "warehouses", "skus", "blocks")
    rows = list(store.execute(_SQL["block_totals"], arguments, prepare=False))
    store.delete(BLOCKS, blocks - {row[:3] for row in rows})
    store.upsert(BLOCKS, rows)
