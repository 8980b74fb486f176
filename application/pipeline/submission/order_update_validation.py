"""Validate changes to an existing order (address, contact, payment token, texts) by the same rules as new orders."""

from typing import Literal

import orjson
from pydantic import Field, TypeAdapter, ValidationError

from orderwright.application.pipeline.submission.card_detection import contains_card_data
from orderwright.application.pipeline.submission.encoding import as_utf8
from orderwright.application.pipeline.submission.normalization import normalize_order, one_line
from orderwright.application.pipeline.submission.refusal import FieldError, Refusal, unreadable
from orderwright.application.pipeline.submission.schema import (
    MAX_PHONE_LENGTH,
    Email,
    Label,
    Note,
    Part,
    Payment,
    ShipTo,
    Text,
)
from orderwright.application.pipeline.submission.to_event import to_address
from orderwright.application.pipeline.submission.validation_errors import CARD_DATA, refusal_of
from orderwright.domain.redaction import redact_repr
from orderwright.domain.values import Address

_TEXT: TypeAdapter[str] = TypeAdapter(Text)
_LABEL: TypeAdapter[str] = TypeAdapter(Label)
_NOTE = TypeAdapter(Note)


@redact_repr("email", "phone")
class _Change(Part):
    ship_to: ShipTo | None = None
    payment: Payment | None = None
    email: Email | None = None
    phone: Text | None = Field(default=None, max_length=MAX_PHONE_LENGTH)


def parse_ship_to(raw: bytes) -> Address:
    """Parse a JSON address, on its own or under a `ship_to` key. Raise `Refusal` if it is invalid."""
    try:
        document = orjson.loads(as_utf8(raw))
    except orjson.JSONDecodeError:
        raise unreadable("is not a JSON document") from None
    given = document.get("ship_to", document) if isinstance(document, dict) else document
    address = _validate({"ship_to": given}).ship_to
    if address is None:
        raise Refusal([FieldError(field="ship_to", reason="is missing")])
    for name, text in address.model_dump(exclude_none=True).items():
        if contains_card_data(text):
            raise Refusal([FieldError(field=f"ship_to.{name}", reason=CARD_DATA)])
    return to_address(address)


def parse_contact(text: str, field: Literal["email", "phone"]) -> str:
    """Return an email address or phone number, which may be empty. Raise `Refusal` if it is invalid."""
    value: str = getattr(_validate({field: text.strip() or None}), field) or ""
    if contains_card_data(value):
        raise Refusal([FieldError(field=field, reason=CARD_DATA)])
    return value


def parse_token(text: str) -> str:
    """Validate a replacement payment token. Raise `Refusal` if it is malformed or contains card data."""
    payment = _validate({"payment": {"token": text.strip()}}).payment
    if payment is None or contains_card_data(payment.token):
        raise Refusal([FieldError(field="payment.token", reason=CARD_DATA)])
    return payment.token


def parse_note(text: str, field: str = "note") -> str:
    """Return an operator's note, which may be empty, as one line. Raise `Refusal` for `field` if it is invalid.

    The note is stored with the order, so like the order's own note it must not contain a payment card number.
    """
    if not text:
        return text
    try:
        note = _NOTE.validate_python(one_line(text))
    except ValidationError as invalid:
        raise Refusal([FieldError(field=field, reason=error.reason) for error in refusal_of(invalid).errors]) from None
    if contains_card_data(note):
        raise Refusal([FieldError(field=field, reason=CARD_DATA)])
    return note


def parse_text(text: str, field: str) -> str:
    """Validate one line of text, such as a product name. Raise `Refusal` if it is malformed or contains card data."""
    return _parse_line(_TEXT, text, field, "must be one line of 1 to 200 characters")


def parse_label(text: str, field: str) -> str:
    """Validate a short text that is stored unencrypted. Like `parse_text`, but also refuse email addresses."""
    return _parse_line(_LABEL, text, field, "must be one line of 1 to 100 characters without @, as it is not encrypted")


def _parse_line(adapter: TypeAdapter[str], text: str, field: str, reason: str) -> str:
    try:
        checked = adapter.validate_python(text, strict=True).strip()
    except ValidationError:
        raise Refusal([FieldError(field=field, reason=reason)]) from None
    if contains_card_data(checked):
        raise Refusal([FieldError(field=field, reason=CARD_DATA)])
    return checked


def _validate(document: object) -> _Change:
    try:
        return _Change.model_validate_json(orjson.dumps(normalize_order(document)))
    except ValidationError as invalid:
        raise refusal_of(invalid) from None
