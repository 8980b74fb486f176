"""Serialize orders and group them into batches. Each batch is small enough for one API request."""

from collections.abc import Iterable, Iterator, Mapping

import msgspec
from msgspec import Raw

from orderwright.application.back_office.api.submission import MAX_BATCH_ORDERS
from orderwright.application.pipeline import submission
from orderwright.application.pipeline.intake.outcomes import Refused
from orderwright.application.pipeline.submission import MAX_BYTES, Refusal, unreadable
from orderwright.application.pipeline.submission.encoding import as_utf8
from orderwright.application.pipeline.submission.input_types import Document, to_json
from orderwright.application.support.concurrency.batches import batches_by_bytes


def order_batches(orders: Iterable[Document]) -> Iterator[list[Raw | Refused]]:
    """Yield batches in input order. An order that is too large or is not JSON appears as `Refused`."""
    items = map(_encode, orders)
    return batches_by_bytes(items, MAX_BATCH_ORDERS, MAX_BYTES, lambda item: len(item) if isinstance(item, Raw) else 0)


def _encode(order: Document) -> Raw | Refused:
    try:
        document = to_json(order)
        return _embeddable(document if isinstance(order, Mapping) else as_utf8(document))
    except Refusal as refusal:
        return Refused(order_id=refusal.order_id, errors=refusal.errors)


def _embeddable(document: bytes) -> Raw:
    try:
        if len(document) <= MAX_BYTES:
            return msgspec.json.decode(document, type=Raw)
    except (msgspec.DecodeError, RecursionError):
        pass
    submission.parse_order(document)  # raises a more specific error
    raise unreadable("is not a JSON document")
