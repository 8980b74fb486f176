"""Detect duplicate keys in a submitted JSON order.

The pipeline rejects such an order, because JSON parsers disagree on which of the values to use.
"""

import json
from collections.abc import Sequence
from typing import Any

from orderwright.application.submission.schema import OrderSubmission


def has_duplicate_keys(raw: bytes, order: OrderSubmission) -> bool:
    """Return whether `raw` repeats a key. `order` was parsed from it, so its size and depth are already bounded.

    Each key needs one colon, so a document with no more colons than parsed fields has no duplicates. Extra colons may
    be inside strings, so in that case the document is parsed again with its key-value pairs preserved.
    """
    return raw.count(b":") > _field_count(order) and _has_duplicates(raw)


def _field_count(order: OrderSubmission) -> int:
    parts = [order, *order.lines, *order.fees, *order.settled, order.ship_to, order.bill_to, order.payment]
    return len(order.fields) + sum([len(part.model_fields_set) for part in parts if part])


class _DuplicateKeyError(Exception):
    """Aborts parsing at the first duplicate."""


def _require_unique(pairs: Sequence[tuple[str, Any]]) -> None:
    if len({key for key, _ in pairs}) < len(pairs):
        raise _DuplicateKeyError


def _has_duplicates(raw: bytes) -> bool:
    try:
        json.loads(raw, object_pairs_hook=_require_unique)
    except (_DuplicateKeyError, RecursionError):  # only a value shadowed by a duplicate key can be nested this deeply
        return True
    return False
