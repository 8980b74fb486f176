"""What programs and people leave in good orders, and how it is read.

A byte order mark, UTF-16 instead of UTF-8, a line break in an address, `""` where nothing was filled in. Only a document that was refused
comes here, so the others pay nothing for it.
"""

import re
from collections.abc import Mapping
from typing import Any

from pydantic import BaseModel

from orderwright.application.submission.schema import Fee, Line, OrderSubmission, Payment, Settled, ShipTo
from orderwright.application.support.text_files import encoding_of

_BREAKS = re.compile(r"[\t\n\v\f\r\x85\u2028\u2029]+")
_PARTS: Mapping[str, type[BaseModel]] = {
    "lines": Line,
    "ship_to": ShipTo,
    "bill_to": ShipTo,
    "payment": Payment,
    "fees": Fee,
    "settled": Settled,
}
_KEPT_AS_TYPED = frozenset({"order_id", "customer_id", "sku", "currency", "country", "shipping_policy"})


def as_utf8(raw: bytes) -> bytes:
    """The same document in UTF-8 without a mark; as it is if it cannot be told or decoded."""
    encoding = encoding_of(raw)
    if encoding == "utf-8":
        return raw
    try:
        return raw.decode(encoding).encode()
    except UnicodeError:
        return raw


def tidied(document: object) -> object:
    """The document with blanks for line breaks, and without optional fields that say nothing."""
    return _tidied(document, OrderSubmission) if isinstance(document, dict) else document


def _tidied(part: Mapping[str, Any], model: type[BaseModel]) -> dict[str, Any]:
    fields = model.model_fields
    return {
        name: _tidy(name, value)
        for name, value in part.items()
        if not (_says_nothing(name, value) and name in fields and not fields[name].is_required())
    }


def _tidy(name: str, value: object) -> object:
    if isinstance(value, str):
        return value if name in _KEPT_AS_TYPED else one_line(value)
    if isinstance(value, dict) and name == "fields":
        return {key: _tidy("", text) for key, text in value.items() if not _says_nothing(key, text)}
    if isinstance(value, dict) and name in _PARTS:
        return _tidied(value, _PARTS[name])
    if isinstance(value, list):
        return [_tidy(name, part) for part in value]
    return value


def _says_nothing(name: str, value: object) -> bool:
    """Also an address of which every line is empty."""
    if isinstance(value, dict) and name in ("ship_to", "bill_to"):
        return all(_says_nothing(line, text) for line, text in value.items())
    return value is None or (isinstance(value, str) and not value.strip())


def one_line(text: str) -> str:
    """The text with blanks for line breaks."""
    if not _BREAKS.search(text):
        return text
    return " ".join(filter(None, map(str.strip, _BREAKS.split(text))))
