"""The order notes that report parcels, and the shipments that staff record in the shop."""

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from html import escape
from urllib.parse import quote, unquote

from orderwright.application.connectors.imports.value_parsers import JsonObject
from orderwright.application.connectors.shops.api import ParcelReport, Shipment

# The attribute holds the parcel number, the units by line ID, the carrier and the tracking number.
_REPORT = re.compile(r'<span data-orderwright="(\d{1,9})/((?:\d{1,18}x\d{1,9},?)+)/([^"/]*)/([^"/]*)"')
# The attribute holds the ID of a shipment, and its new carrier and tracking number.
_TRACKING = re.compile(r'<span data-orderwright-tracking="([^"/]+)/([^"/]*)/([^"/]+)"')


def note_text(parcel: ParcelReport) -> str:
    """Return HTML without words of its own, because the customer's language is unknown."""
    rows = [f"{parcel.carrier} {parcel.tracking}".strip(), parcel.tracking_url]
    rows += [f"{quantity} \N{MULTIPLICATION SIGN} {name}" for quantity, name in parcel.goods]
    text = escape("\n".join(filter(None, rows))).replace("\\", "&#92;")  # WordPress removes backslashes
    if parcel.shipment:
        data = "/".join(quote(value, safe="") for value in (parcel.shipment, parcel.carrier, parcel.tracking))
        return f'<span data-orderwright-tracking="{data}">{text}</span>'
    units = ",".join(f"{line}x{quantity}" for line, quantity in parcel.units.items())
    data = f"{parcel.number}/{units}/{quote(parcel.carrier, safe='')}/{quote(parcel.tracking, safe='')}"
    return f'<span data-orderwright="{data}">{text}</span>'


def from_note(note: JsonObject) -> Shipment | None:
    if not (match := _REPORT.search(note.text("note"))):
        return None
    return Shipment(
        id=f"note:{note.text('id')}",
        parcel=int(match[1]),
        units={line: int(quantity) for line, quantity in re.findall(r"(\d+)x(\d+)", match[2])},
        carrier=unquote(match[3]),
        tracking=unquote(match[4]),
    )


def with_later_tracking(shipment: Shipment, notes: Sequence[JsonObject]) -> Shipment:
    """Use the tracking number of the latest note, because WooCommerce's API cannot change a note.

    `notes` are oldest first. A number that staff have entered in a shipment of their own takes precedence.
    """
    for note in reversed(notes) if shipment.parcel or not shipment.tracking else ():
        match = _TRACKING.search(note.text("note"))
        if match and unquote(match[1]) == shipment.id:
            return replace(shipment, carrier=unquote(match[2]), tracking=unquote(match[3]))
    return shipment


def from_fulfillment(fulfillment: JsonObject) -> Shipment | None:
    """Read one of WooCommerce's order fulfillments, unless it is a draft or was deleted."""
    if not fulfillment.flag("is_fulfilled") or fulfillment.has("date_deleted"):
        return None
    meta, units = meta_data(fulfillment), Counter[str]()
    for item in meta.children("_items"):
        units[item.text("item_id")] += item.quantity("qty")
    return Shipment(
        id=f"fulfillment:{fulfillment.text('id')}",
        tracking=meta.text("_tracking_number"),
        carrier=meta.text("_provider_name", "_shipment_provider"),
        units=dict(units),
    )


def from_tracking_item(item: JsonObject) -> Shipment:
    """Read an entry of the Shipment Tracking extension, which does not record units."""
    return Shipment(
        id=f"tracking:{item.text('tracking_id', 'tracking_number')}",
        tracking=item.text("tracking_number"),
        carrier=item.text("tracking_provider", "custom_tracking_provider"),
    )


def meta_data(owner: JsonObject) -> JsonObject:
    return JsonObject({entry.text("key"): entry.values.get("value") for entry in owner.children("meta_data")})
