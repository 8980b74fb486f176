"""Parse and validate order submissions, and convert them to `OrderPlaced` events.

Exports are loaded on first use. The HTTP client needs only `encoding` and `refusal`, which do not import pydantic.
"""

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from orderwright.application.pipeline.submission.card_detection import contains_card_number as contains_card_number
    from orderwright.application.pipeline.submission.card_detection import mask_digits as mask_digits
    from orderwright.application.pipeline.submission.encoding import MAX_BYTES as MAX_BYTES
    from orderwright.application.pipeline.submission.encoding import encode_order as encode_order
    from orderwright.application.pipeline.submission.json_schema import export_order_schema as export_order_schema
    from orderwright.application.pipeline.submission.json_schema import order_schema as order_schema
    from orderwright.application.pipeline.submission.order_update_validation import parse_note as parse_note
    from orderwright.application.pipeline.submission.order_update_validation import parse_ship_to as parse_ship_to
    from orderwright.application.pipeline.submission.order_update_validation import parse_token as parse_token
    from orderwright.application.pipeline.submission.parse import parse_order as parse_order
    from orderwright.application.pipeline.submission.refusal import FieldError as FieldError
    from orderwright.application.pipeline.submission.refusal import Refusal as Refusal
    from orderwright.application.pipeline.submission.refusal import unreadable as unreadable
    from orderwright.application.pipeline.submission.schema import OrderSubmission as OrderSubmission
    from orderwright.application.pipeline.submission.to_event import content_hash as content_hash
    from orderwright.application.pipeline.submission.to_event import customer_identity as customer_identity
    from orderwright.application.pipeline.submission.to_event import to_placed as to_placed
    from orderwright.application.pipeline.submission.validation_errors import CARD_DATA as CARD_DATA
else:
    _MODULES = {
        "CARD_DATA": "validation_errors",
        "FieldError": "refusal",
        "MAX_BYTES": "encoding",
        "OrderSubmission": "schema",
        "Refusal": "refusal",
        "contains_card_number": "card_detection",
        "content_hash": "to_event",
        "customer_identity": "to_event",
        "encode_order": "encoding",
        "export_order_schema": "json_schema",
        "mask_digits": "card_detection",
        "order_schema": "json_schema",
        "parse_note": "order_update_validation",
        "parse_order": "parse",
        "parse_ship_to": "order_update_validation",
        "parse_token": "order_update_validation",
        "to_placed": "to_event",
        "unreadable": "refusal",
    }
    __all__ = list(_MODULES)

    def __getattr__(name: str) -> object:
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(f"{__name__}.{_MODULES[name]}"), name)
