"""Maintains the backorder queues of the `stock_levels` read model, from which promise dates are computed.

An order's place is the stream version at which it joined the queue. A second table holds the total of each block of
places, so that a query can add up the orders ahead without reading them all.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from orderwright.application.projections.envelope import EventEnvelope
from orderwright.application.projections.stock_levels import BackorderKey, backorder_key_of
from orderwright.application.projections.table import Table
from orderwright.application.projections.write_batch import SqlRowStore
from orderwright.domain.stock import StockBackordered
from orderwright.infrastructure.postgres.queries import load

_SQL = load("read_models")
_BLOCK_SIZE = 128  # as in migration 0065

QUEUE = Table(
    "stock_queue_v1",
    dict.fromkeys(["warehouse", "sku", "order_id"], "text")
    | dict.fromkeys(["block", "place", "backordered", "ordered_complete"], "bigint"),
    key=["warehouse", "sku", "order_id"],
)
BLOCKS = Table(
    "stock_queue_blocks_v1",
    {"warehouse": "text", "sku": "text", "block": "bigint", "claimed": "bigint"},
    key=["warehouse", "sku", "block"],
)


class _Entry(NamedTuple):
    block: int
    place: int
    backordered: int
    ordered_complete: int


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
        if isinstance(envelope.event, StockBackordered):
            place = after[key].place if key in after else envelope.version
            after[key] = _Entry(place // _BLOCK_SIZE, place, envelope.event.quantity, ordered.get(key, 0))
        else:
            after.pop(key, None)
    if left := before.keys() - after.keys():
        store.delete(QUEUE, left)
    if after:
        store.upsert(QUEUE, [(*key, *entry) for key, entry in after.items()])
    if before or after:
        _update_blocks(store, before, after)


def _ordered_complete(store: SqlRowStore, keys: set[BackorderKey]) -> dict[BackorderKey, int]:
    """Return `promise_dates.ordered_complete` for these entries, without decoding the orders."""
    if not keys:
        return {}
    rows = store.execute(_SQL["ordered_complete"], {"orders": list({key[2] for key in keys})}, prepare=False)
    units = {(sku, order_id): quantity for sku, order_id, quantity in rows}
    return {key: units.get(key[1:], 0) for key in keys}


def _update_blocks(
    store: SqlRowStore, before: Mapping[BackorderKey, _Entry], after: Mapping[BackorderKey, _Entry]
) -> None:
    blocks = Counter[tuple[str, str, int]]()
    for sign, entries in ((-1, before), (1, after)):
        for (warehouse, sku, _), entry in entries.items():
            blocks[warehouse, sku, entry.block] += sign * max(entry.backordered, entry.ordered_complete)
    blocks.update({(row[0], row[1], row[2]): row[3] for row in store.read(BLOCKS, blocks.keys())})
    if empty := [key for key, claimed in blocks.items() if not claimed]:
        store.delete(BLOCKS, empty)
    if rows := [(*key, claimed) for key, claimed in blocks.items() if claimed]:
        store.upsert(BLOCKS, rows)
