"""Formatting helpers for the one-line event descriptions in an order's timeline."""

from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import datetime

from orderwright.domain.id_encoding import decode_id
from orderwright.domain.streams import split_fulfillment_id
from orderwright.domain.text import LineValue, Text, join
from orderwright.domain.values import OrderLine, Units
from orderwright.domain.variations import display_name


def format_time(at: datetime) -> str:
    return str(Text(at))


def format_count(number: int, noun: str) -> str:
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def format_units(units: Iterable[Units], lines: Sequence[OrderLine] = ()) -> str:
    """List the units. With the order's `lines`, also give the line's number where a SKU stands for different goods."""
    names = {line.number: display_name(line) for line in lines}
    names_per_sku = Counter(sku for sku, name in {(line.sku, names[line.number]) for line in lines} if name)
    texts = []
    for item in units:
        sku = decode_id(item.sku)
        name = names.get(item.line, "")
        value = LineValue(text=f"{item.quantity} x {sku}", sku=sku, quantity=item.quantity, line=item.line, name=name)
        texts.append(Text(value, f" of line {item.line}" if names_per_sku[item.sku] > 1 else ""))
    return join(", ", texts) or "nothing"


def format_parcel(fulfillment_id: str) -> str:
    _, number = split_fulfillment_id(fulfillment_id)
    return f"parcel {number}" if number else "the order"


def format_origin(warehouse: str) -> str:
    return f"from {warehouse}" if warehouse else "(digital, no shipping)"
