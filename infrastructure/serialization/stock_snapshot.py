"""Encode and decode stock snapshots as JSON.

A snapshot caches the state of one SKU in one warehouse. Workers save one every few hundred events, and validate it
before use.

Increment `FORMAT` after any change that makes existing snapshots unreadable or wrong. Orderwright then ignores them and
recomputes the stock levels from events. This module therefore never needs to decode an older format.
"""

import msgspec

from orderwright.domain.stock import Stock

FORMAT = 6

encode = msgspec.json.Encoder().encode
"""Encode the stock, preserving key order because it is the order of the backorder queue."""
decode = msgspec.json.Decoder(Stock).decode
