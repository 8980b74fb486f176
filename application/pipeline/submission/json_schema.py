"""Generate the JSON Schema of an order submission.

JSON Schema cannot express the rules about totals, duplicate keys and card data. The generated schema explains those
rules in its `description` field.
"""

from pathlib import Path
from typing import Any

import orjson

from orderwright.application.pipeline.submission.encoding import MAX_BYTES
from orderwright.application.pipeline.submission.schema import OrderSubmission

FILE_NAME = "order.schema.json"

_DESCRIPTION = (
    f"An order submitted by a shop: one UTF-8 JSON object of at most {MAX_BYTES} bytes. Additional rules: keys must be "
    "unique; total must equal the sum of the line amounts, shipping, fees and tax, minus the discount; and no name, "
    "address, note or token may contain a card number or security code. Line breaks in text are converted to spaces, "
    "and empty optional fields are treated as absent."
)
_EXAMPLE: dict[str, Any] = {
    "order_id": "SHOP-2026-000123",
    "customer_id": "C-4711",
    "email": "customer@example.com",
    "currency": "EUR",
    "lines": [{"sku": "TEA-500", "name": "Tea, 500 g", "quantity": 2, "amount": 2590}],
    "shipping": 490,
    "total": 3080,
    "ship_to": {
        "name": "Example Customer",
        "street": "12 St James's Square",
        "city": "London",
        "postal_code": "SW1Y 4JH",
        "country": "GB",
    },
    "payment": {"token": "tok_1NvX"},
}


def order_schema() -> dict[str, Any]:
    """Return the schema (draft 2020-12), including a valid example."""
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        **OrderSubmission.model_json_schema(),
        "title": "Order submission",
        "description": _DESCRIPTION,
        "examples": [_EXAMPLE],
    }


def export_order_schema(directory: Path) -> Path:
    """Write `order.schema.json` to the directory, creating it if necessary. Return the file's path."""
    directory.mkdir(parents=True, exist_ok=True)
    path = directory / FILE_NAME
    path.write_bytes(orjson.dumps(order_schema(), option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE))
    return path
