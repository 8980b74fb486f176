"""Variations: products that have their own SKU in a shop, but use the stock of their parent.

A line that names one is stored with the parent's SKU, so stock, parcels and returns need no rule for variations. The line
also keeps the SKU that was named, and the options that tell the packer what to send. Rules, steps and other
programs get the SKU that was named. All SKUs are encoded.
"""

import re
from collections.abc import Container, Iterable, Mapping

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain.values import OrderLine, Units

SEPARATOR = "; "


class Variation(Struct, frozen=True, kw_only=True):
    """`options` is a text such as `Size: M; Print: Fox`."""

    parent_sku: str
    name: str
    options: str


Variations = Mapping[str, Variation]
"""Variations by their own SKU."""


def as_parent(line: OrderLine, variations: Variations) -> OrderLine:
    """Return the line with its parent's SKU, if it names a variation."""
    variation = variations.get(line.sku)
    if variation is None:
        return line
    name = line.name or variation.name
    line = replace(line, sku=variation.parent_sku, variation=line.sku, options=variation.options, name=name)
    return replace(line, name=display_name(line)) if line.bundle else line  # documents show no text of a component


def without_skus(variations: Variations, skus: Container[str]) -> Variations:
    return {sku: variation for sku, variation in variations.items() if sku not in skus}


def named_sku(line: OrderLine) -> str:
    """Return the SKU that the order or the command named."""
    return line.variation or line.sku


def as_named(units: Iterable[Units], lines: Mapping[int, OrderLine]) -> tuple[Units, ...]:
    """Return the units with the SKUs that their lines named."""
    return tuple(
        replace(item, sku=line.variation) if (line := lines.get(item.line)) and line.variation else item
        for item in units
    )


def keeps_product(line: OrderLine, sku: str) -> bool:
    """Return whether a swap or an exchange for this SKU sends the same goods as the line."""
    return sku in {line.sku, named_sku(line)}


def display_name(line: OrderLine) -> str:
    """Return the line's name, followed by the options whose values it does not mention."""
    lacking = []
    for option in filter(None, line.options.split(SEPARATOR)):
        value = re.escape(option.rpartition(": ")[2])
        if not re.search(rf"(?<!\w){value}(?!\w)", line.name):
            lacking.append(option)
    return ", ".join(filter(None, [line.name, *lacking]))


def with_options(text: str, options: str) -> str:
    """Return a line's text, preceded by those of the options that it lacks."""
    entries = text.split(SEPARATOR)
    lacking = [option for option in options.split(SEPARATOR) if option not in entries]
    return SEPARATOR.join(filter(None, [*lacking, text]))


def without_other_values(text: str, options: str) -> str:
    """Remove the entries of a text that contradict the options, such as `Size: M` for `Size: L`."""
    own = options.split(SEPARATOR)
    labels = tuple(option.partition(": ")[0] + ": " for option in own if option)
    return SEPARATOR.join(entry for entry in text.split(SEPARATOR) if entry in own or not entry.startswith(labels))
