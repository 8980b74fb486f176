"""Generate the barcode number for a packing slip, and find the parcel or SKU that a scanned or typed code means.

A slip's barcode holds a number instead of the order ID. An order ID can be too long for a barcode, and scanners that
emulate a keyboard often garble symbols and accents.

The number has two parts: the event log position of the parcel's first event, and a checksum of the name of the parcel's
event stream. The checksum detects typing errors and unrelated barcodes. It also detects an outdated slip whose position
belongs to a different parcel after a database restore.

Do not change this format, because slips that are already printed must still scan.
"""

import re
import unicodedata
from collections.abc import Iterable, Mapping
from zlib import crc32

from orderwright.application.pipeline.feed.reader import LogReader
from orderwright.application.pipeline.ports.store import EventReader, RecordedEvent
from orderwright.application.pipeline.settings.shipping_settings import ProductSettings
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.streams import fulfillment_number, order_id_of

_GTIN = re.compile(r"[0-9]{8}|[0-9]{12,14}")


def barcode_number(first_event: RecordedEvent) -> str:
    """Return the barcode number of the parcel whose stream starts with this event."""
    return f"{first_event.position:010}{crc32(first_event.stream.encode()) % 10**6:06}"


def find_parcel(store: EventReader, scanned: str) -> tuple[str, int] | None:
    """Return the shop's order ID and the parcel number, or None if the text is not a parcel's barcode."""
    if match := re.fullmatch(r"([0-9]{10,18})[0-9]{6}", scanned):
        position = int(match[1])
        for event in LogReader(store, up_to=position).events("fulfillment", after=position - 1):
            if barcode_number(event) == scanned and (order_id := order_id_of(event.stream)):
                return decode_id(order_id), fulfillment_number(event.stream)
    return None


def matching_skus(code: str, skus: Iterable[str], products: Mapping[str, ProductSettings]) -> list[str]:
    """Return every SKU that `code` could mean, among `skus` and `products`. The caller must not choose among several."""
    wanted = _canonical(code)
    codes = [(sku, sku) for sku in (*skus, *products)]
    codes += [(sku, product.barcode) for sku, product in products.items() if product.barcode]
    return sorted({unicodedata.normalize("NFC", sku) for sku, text in codes if _canonical(text) == wanted} - {"*"})


def _canonical(code: str) -> str:
    """Pad a GTIN to 14 digits, because scanners report the same UPC-A with or without the leading zero of EAN-13."""
    return code.zfill(14) if _GTIN.fullmatch(code) else unicodedata.normalize("NFC", code)
