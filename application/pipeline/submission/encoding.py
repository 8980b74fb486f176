"""Encode an order as JSON in UTF-8, without validating it."""

import json
import re
from collections.abc import Mapping
from numbers import Number
from typing import Any
from unicodedata import normalize

import orjson

from orderwright.application.pipeline.ports.messaging import MAX_BODY_BYTES
from orderwright.application.pipeline.submission.refusal import FieldError, Refusal, pointer

MAX_BYTES = MAX_BODY_BYTES
MAX_DISPLAYED_ID = 200
_MAX_DEPTH = 3  # as in lines[0].amount
_FIELD_NAME = re.compile(r"[a-z_]{1,40}[0-9]?")


def encode_order(order: Mapping[str, Any]) -> bytes:
    """Encode an order dictionary as JSON for `parse_order`. Raise `Refusal` if it is not serializable."""
    try:
        return orjson.dumps(order)
    except orjson.JSONEncodeError:
        order_id = displayable_id(order.get("order_id"))
        raise Refusal([_unserializable(order, ())], order_id=order_id, undecodable=True) from None


def as_utf8(raw: bytes) -> bytes:
    """Decode a JSON message as `json.loads` does, and return it as UTF-8. Return it unchanged if that fails.

    Dead letters keep a message's original bytes, so erasure depends on this function to find those in UTF-16.
    """
    try:
        return raw.decode(json.detect_encoding(raw)).encode()
    except UnicodeError:
        return raw


def displayable_id(order_id: object) -> str | None:
    """Return the submitted order ID, even an invalid one, or None if it is unsafe to print or log."""
    text = str(order_id) if isinstance(order_id, int) and not isinstance(order_id, bool) else order_id
    if not isinstance(text, str) or not text.strip() or not text.isprintable() or len(text) > MAX_DISPLAYED_ID:
        return None
    return normalize("NFC", text)


def _unserializable(value: object, path: tuple[int | str, ...]) -> FieldError:
    """Locate the part of `value` that cannot be encoded, and name its type."""
    children = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list | tuple) else ()
    for key, child in children if len(path) < _MAX_DEPTH else ():
        try:
            orjson.dumps(child)
        except orjson.JSONEncodeError:
            is_displayable = not isinstance(value, dict) or _FIELD_NAME.fullmatch(str(key))
            return _unserializable(child, (*path, key if is_displayable else "*"))
    kind = "an integer of more than 64 bits" if isinstance(value, int) else f"this {type(value).__name__}"
    advice = (
        "use an int, with amounts in cents" if isinstance(value, Number) else "use Unicode text and plain JSON types"
    )
    return FieldError(field=pointer(path), reason=f"{kind} is not JSON serializable; {advice}")
