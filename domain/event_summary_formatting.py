"""Formatting helpers for the one-line event descriptions in an order's timeline."""

from collections.abc import Iterable
from datetime import datetime

from orderwright.domain.id_encoding import decode_id
from orderwright.domain.streams import split_fulfillment_id
from orderwright.domain.text import Text, join, product
from orderwright.domain.values import Units


def format_time(at: datetime) -> str:
    return str(Text(at))


def format_count(number: int, noun: str) -> str:
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def format_units(units: Iterable[Units]) -> str:
    return join(", ", (product(decode_id(item.sku), item.quantity) for item in units)) or "nothing"


def format_parcel(fulfillment_id: str) -> str:
    _, number = split_fulfillment_id(fulfillment_id)
    return f"parcel {number}" if number else "the order"


def format_origin(warehouse: str) -> str:
    return f"from {warehouse}" if warehouse else "(digital, no shipping)"
