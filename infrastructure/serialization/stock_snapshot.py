"""Encode and decode stock snapshots as JSON.

Increment `FORMAT` when the encoding or the result of `domain.stock.fold` changes. Snapshots in another format are
ignored and rebuilt, so this module never has to read an older one.
"""

import orjson

from orderwright.domain.stock import Stock

FORMAT = 1


def encode(stock: Stock) -> bytes:
    """Encode the stock, preserving key order because it is the order of the backorder queue."""
    state = {
        "on_hand": stock.on_hand,
        "allocated": stock.allocated,
        "backordered": stock.backordered,
        "allocations": stock.allocations,
        "backorders": stock.backorders,
    }
    return orjson.dumps(state)


def decode(state: bytes | str) -> Stock:
    """Decode a snapshot written by `encode`."""
    return Stock(**orjson.loads(state))
