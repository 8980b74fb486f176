"""The door: bytes in, an order submission or a refusal out.

Bytes are parsed once, straight into the strict models; nobody else reads them before. Only what they refuse is looked at again: it may be a
good order with a line break in its address (`tidying`). What concerns the document as a whole is checked afterwards: doubled keys, the sum,
card data. The time is bounded by the length of the document, which is bounded itself.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any
from unicodedata import normalize

import orjson
from pydantic import ValidationError

from orderwright.application.ports.messaging import LONGEST_BODY
from orderwright.application.submission.card_detection import find_card
from orderwright.application.submission.duplicate_keys import has_duplicate_keys
from orderwright.application.submission.errors import (
    CARD_DATA,
    ROOT,
    FieldError,
    Refusal,
    pointer,
    refusal_of,
    unreadable,
)
from orderwright.application.submission.normalization import as_utf8, tidied
from orderwright.application.submission.schema import MAX_LINES, OrderSubmission
from orderwright.application.submission.totals import problems_of_money

MAX_BYTES = LONGEST_BODY
MAX_VALUES = 100_000  # 10,000 lines of 9 fields and the rest
_MOST = ((b",", MAX_VALUES, "values"), (b"{", MAX_LINES + 100, "objects"))
"""It bounds what the refusal of a hostile document costs."""

LONGEST_SHOWN = 200

_TEXT = re.compile(rb'"(?:[^"\\]|\\.)*+"', re.DOTALL)
_ORDER_ID = re.compile(rb'"order_id"\s{0,9}:\s{0,9}"([^"\\]{1,200})"')
_COMPRESSED = (b"\x1f\x8b", b"PK\x03\x04")
NOT_UTF8 = "is not UTF-8, so letters beyond ASCII cannot be told for sure; save or send it as UTF-8"


def parse_order(raw: bytes) -> OrderSubmission:
    """Raise `Refusal`, which says of every field what is wrong with it."""
    if len(raw) > MAX_BYTES:
        raise unreadable(f"is longer than {MAX_BYTES} bytes", order_id=_order_id_in(raw))
    for sign, most, of_what in _MOST:
        if raw.count(sign) > most and _TEXT.sub(b"", raw).count(sign) > most:
            raise unreadable(
                f"has more than {most} {of_what}, more than any order can have", order_id=_order_id_in(raw)
            )
    try:
        order = OrderSubmission.model_validate_json(raw)
    except ValidationError as invalid:
        raw = as_utf8(raw)
        order = _looked_at_again(raw, invalid)
    if errors := list(_problems(order, raw)):
        raise Refusal(errors, order_id=_shown(order.order_id))
    return order


def encode_order(order: Mapping[str, Any]) -> bytes:
    """The document of an order that is at hand as a dictionary; it then takes the same way as everybody's."""
    try:
        return orjson.dumps(order)
    except orjson.JSONEncodeError:
        raise unreadable("holds a value that JSON has no form for, or an integer of more than 64 bits") from None


def _problems(order: OrderSubmission, raw: bytes) -> Iterator[FieldError]:
    if has_duplicate_keys(raw, order):
        yield FieldError(field=ROOT, reason="has a field twice in the same object")
    yield from problems_of_money(order)
    if order.ship_to is None and not (order.bill_to and all(line.digital for line in order.lines)):
        yield FieldError(field="ship_to", reason="is missing")
    if place := find_card(order):
        yield FieldError(field=pointer(place), reason=CARD_DATA)


def _looked_at_again(raw: bytes, invalid: ValidationError) -> OrderSubmission:
    """The order that was meant. Raises `Refusal`."""
    try:
        document = orjson.loads(raw)
        tidy = orjson.dumps(tidied(document))
    except (orjson.JSONDecodeError, orjson.JSONEncodeError):  # what is nested too deeply can be read and not written
        raise _unreadable(raw, invalid) from None
    try:
        return OrderSubmission.model_validate_json(tidy)
    except ValidationError as still:
        order_id = document.get("order_id") if isinstance(document, dict) else None
        raise refusal_of(still, order_id=_shown(order_id)) from None


def _unreadable(raw: bytes, invalid: ValidationError) -> Refusal:
    """Why this is no JSON document."""
    if not raw.strip():
        return unreadable("is empty")
    if raw.startswith(_COMPRESSED):
        return unreadable("is compressed; send it unpacked")
    try:
        raw.decode()
    except UnicodeDecodeError:
        return unreadable(NOT_UTF8, order_id=_order_id_in(raw))
    return refusal_of(invalid, order_id=_order_id_in(raw))


def _order_id_in(raw: bytes) -> str | None:
    """The order's key as far as a broken document shows one, so that its sender knows which order is meant."""
    found = _ORDER_ID.search(raw)
    return _shown(found[1].decode(errors="replace")) if found else None


def _shown(order_id: object) -> str | None:
    """The key as its shop wrote it, also if it is refused; nothing that a terminal or a log must not see."""
    text = str(order_id) if isinstance(order_id, int) and not isinstance(order_id, bool) else order_id
    if not isinstance(text, str) or not text.strip() or not text.isprintable() or len(text) > LONGEST_SHOWN:
        return None
    return normalize("NFC", text)
