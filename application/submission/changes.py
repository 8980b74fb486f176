"""What may be changed of an order that was accepted, read by the rules of new ones."""

import re

import orjson
from pydantic import ValidationError

from orderwright.application.submission.card_detection import holds_card_data
from orderwright.application.submission.errors import CARD_DATA, FieldError, Refusal, refusal_of, unreadable
from orderwright.application.submission.normalization import as_utf8, tidied
from orderwright.application.submission.schema import Part, Payment, ShipTo
from orderwright.application.submission.to_event import to_address
from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.values import Address

_AMOUNT = re.compile(r"([0-9]{1,15})(?:[.,]([0-9]+))?", re.ASCII)


class _Change(Part):
    ship_to: ShipTo | None = None
    payment: Payment | None = None


def parse_ship_to(raw: bytes) -> Address:
    """The address alone, or an object that has it as `ship_to`. Raises `Refusal`."""
    try:
        document = orjson.loads(as_utf8(raw))
    except orjson.JSONDecodeError:
        raise unreadable("is not a JSON document") from None
    given = document.get("ship_to", document) if isinstance(document, dict) else document
    address = _read({"ship_to": given}).ship_to
    if address is None:
        raise Refusal([FieldError(field="ship_to", reason="is missing")])
    for name, text in address.model_dump(exclude_none=True).items():
        if holds_card_data(text):
            raise Refusal([FieldError(field=f"ship_to.{name}", reason=CARD_DATA)])
    return to_address(address)


def parse_token(text: str) -> str:
    """Another payment token of the gateway. Raises `Refusal`."""
    payment = _read({"payment": {"token": text.strip()}}).payment
    if payment is None or holds_card_data(payment.token):
        raise Refusal([FieldError(field="payment.token", reason=CARD_DATA)])
    return payment.token


def parse_amount(text: str, currency: str, field: str = "amount") -> int:
    """`5.00` and `5,00` as people write it, `500` in minor units as an order has it. Raises `Refusal` for what could be read in two ways."""
    match, decimals = _AMOUNT.fullmatch(text.strip()), EXPONENTS[currency]
    if match is None or (match[2] and len(match[2]) != decimals):
        example = f"5.{'0' * decimals} or {5 * 10**decimals}" if decimals else "5"
        raise Refusal([FieldError(field=field, reason=f"write {example} for 5 {currency}")])
    return int(match[1] + (match[2] or ""))


def _read(document: object) -> _Change:
    try:
        return _Change.model_validate_json(orjson.dumps(tidied(document)))
    except ValidationError as invalid:
        raise refusal_of(invalid) from None
