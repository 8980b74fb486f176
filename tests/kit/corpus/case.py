"""The corpus test case type, and helpers that build order documents."""

import copy
import json
from dataclasses import dataclass
from typing import Any

from tests.kit.orders import order_document

LONDON = {
    "name": "Ada Byron",
    "street": "12 St James's Square",
    "city": "London",
    "region": "Greater London",
    "postal_code": "SW1Y 4JH",
    "country": "GB",
}
VALID_ORDER = order_document(
    "SHOP-1",
    {"sku": "TEA-500", "name": "Tea", "quantity": 2, "amount": 2590},
    shipping=490,
    customer_id="C-1",
    ship_to=LONDON,
    token="tok_1NvX",
    shipping_policy="ship-partial",
    note="Leave at the door",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """A submission and the field that its error must name. `field` is None if the submission is valid."""

    id: str
    raw: bytes
    field: str | None

    def __str__(self) -> str:
        return self.id


def document(**changes: Any) -> dict[str, Any]:
    """Return a valid order with the given top-level fields replaced."""
    return {**copy.deepcopy(VALID_ORDER), **changes}


def encoded(order: dict[str, Any]) -> bytes:
    return json.dumps(order).encode()


def with_field(path: str, value: Any) -> dict[str, Any]:
    """Return a valid order with the field at `path` set to `value`."""
    order = document()
    parts = path.replace("[", ".").replace("]", "").split(".")
    target: Any = order
    steps = [int(part) if part.isdecimal() else part for part in parts]
    for step in steps[:-1]:
        target = target[step]
    target[steps[-1]] = value
    return order


def with_raw_json(path: str, json_text: str) -> bytes:
    """Return an encoded order with raw JSON text at `path`, for values that the encoder cannot produce."""
    return encoded(with_field(path, "@@")).replace(b'"@@"', json_text.encode("utf-8", "surrogatepass"))


def refused(case_id: str, raw: bytes, field: str = "order") -> Case:
    return Case(id=case_id, raw=raw, field=field)


def accepted(case_id: str, raw: bytes) -> Case:
    return Case(id=case_id, raw=raw, field=None)
