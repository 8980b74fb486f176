"""Encode and decode stock snapshots as JSON.

A snapshot caches the state of one SKU in one warehouse. Workers save one every few hundred events, and validate it
before use.

Increment `FORMAT` after any change to the JSON layout or to the calculation of stock levels. Orderwright then ignores
the existing snapshots and recomputes the stock levels from events. This module therefore never needs to decode an older
format.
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
