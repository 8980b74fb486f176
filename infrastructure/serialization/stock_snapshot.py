"""Encode and decode stock snapshots as JSON.

Increment `FORMAT` when you change the JSON layout or the way stock is computed from events. Orderwright ignores a
snapshot with a different format number and rebuilds it from the events, so this module reads only the current format.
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
