"""The state of a stock as text, for snapshots.

A change of this form, or of what `domain.stock.fold` makes of the same events, is a new `FORMAT`: snapshots of another one are passed
by and made anew. So nothing here has to read what a former release wrote.
"""

import orjson

from orderwright.domain.stock import Stock

FORMAT = 1


def encode(stock: Stock) -> bytes:
    """JSON whose objects keep their order, which is that of the queue."""
    state = {
        "on_hand": stock.on_hand,
        "allocated": stock.allocated,
        "backordered": stock.backordered,
        "allocations": stock.allocations,
        "backorders": stock.backorders,
    }
    return orjson.dumps(state)


def decode(state: bytes | str) -> Stock:
    """What `encode` wrote."""
    return Stock(**orjson.loads(state))
