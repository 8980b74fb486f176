"""Recognize the format of an order file from its first bytes."""

import re
from pathlib import Path

from orderwright.application.support.files.text_files import CHUNK, UnreadableTextError, as_utf8
from orderwright.application.support.files.xlsx_reader import SIGNATURES

_JSON = re.compile(rb'\A\s*[\[{]\s*(?:["{\[\]]|\Z)|[{,]\s*"(?:order_id|line_items)"\s*:')
_LINE_ITEMS = re.compile(rb'"line_items"\s*:\s*[\[{]')
_EMPTY_RESPONSE = re.compile(rb'\s*\{\s*"orders"\s*:\s*\[\s*\]\s*\}\s*')
_GRAPHQL = re.compile(
    rb'"id"\s*:\s*"gid:\\?/\\?/shopify|"displayFinancialStatus"\s*:|"orders"\s*:\s*\{\s*"(?:nodes|edges|pageInfo)"'
)
_JSON_KEYS = {"woocommerce": (b'"order_key"', b'"shipping_total"'), "shopify": (b'"financial_status"',)}


def detect_format(path: Path, encoding: str | None) -> str:
    """Return `table`, or the JSON format: `shopify`, `woocommerce` or else `orderwright`."""
    if read_start(path).startswith(SIGNATURES):
        return "table"
    try:
        with path.open("rb") as file:
            start = next(as_utf8(iter(lambda: file.read(CHUNK), b""), encoding), b"")
    except UnreadableTextError:
        return "table"  # its reader reports the cause
    if not _JSON.search(start):
        is_table = any(start.count(delimiter) > 1 for delimiter in b",;\t|")
        return "table" if is_table else "orderwright"
    for shop, keys in _JSON_KEYS.items() if _LINE_ITEMS.search(start) else ():
        if any(key in start for key in keys):
            return shop
    if _GRAPHQL.search(start) and b'"order_id"' not in start:
        return "shopify"
    return "shopify" if _EMPTY_RESPONSE.fullmatch(start) else "orderwright"


def read_start(path: Path) -> bytes:
    with path.open("rb") as file:
        return file.read(CHUNK)
