"""Parse and validate order submissions, and convert them to `OrderPlaced` events."""

from orderwright.application.submission.card_detection import contains_card_data, contains_card_number, mask_digits
from orderwright.application.submission.json_schema import export_order_schema, order_schema
from orderwright.application.submission.order_update_validation import parse_note, parse_ship_to, parse_token
from orderwright.application.submission.parse import MAX_BYTES, NOT_UTF8, encode_order, parse_order
from orderwright.application.submission.schema import OrderSubmission
from orderwright.application.submission.to_event import content_hash, customer_identity, to_placed
from orderwright.application.submission.validation_errors import CARD_DATA, FieldError, Refusal, unreadable

__all__ = [
    "CARD_DATA",
    "MAX_BYTES",
    "NOT_UTF8",
    "FieldError",
    "OrderSubmission",
    "Refusal",
    "contains_card_data",
    "contains_card_number",
    "content_hash",
    "customer_identity",
    "encode_order",
    "export_order_schema",
    "mask_digits",
    "order_schema",
    "parse_note",
    "parse_order",
    "parse_ship_to",
    "parse_token",
    "to_placed",
    "unreadable",
]
