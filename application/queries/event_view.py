"""Prepare events for display: decode percent-encoded IDs, and decrypt or redact personal data."""

from datetime import datetime
from typing import Any

import orjson
from msgspec import to_builtins

from orderwright.application.ports.encryption import REDACTED_PLACEHOLDER, Decryptor
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.personal import Note, Sealed

_ID_FIELDS = frozenset({"order_id", "fulfillment_id", "stood_down", "sku"})
_ENCRYPTED_VALUE_FIELDS = {"owner", "text"}


class _Redactor:
    """A `Decryptor` that reveals nothing, not even data that was stored unencrypted."""

    placeholder = REDACTED_PLACEHOLDER

    def decrypt(self, sealed: Sealed) -> None:
        return None

    def decrypt_person(self, sealed: Sealed) -> None:
        return None

    def decrypt_note(self, note: Note) -> str:
        return REDACTED_PLACEHOLDER


REDACTED: Decryptor = _Redactor()


def redacted(event: object) -> dict[str, Any]:
    """Return an event's data without personal data. Notes are hidden too, because they may name a customer."""
    return {
        name: REDACTED_PLACEHOLDER if name == "note" and value else value
        for name, value in display_data(event, REDACTED).items()
    }


def display_data(event: object, decryptor: Decryptor) -> dict[str, Any]:
    """Return an event's data with personal data decrypted. Erased values become a placeholder.

    Timestamps, free text and idempotency keys are not decoded. Operators need the exact key to find a request in the
    records of an external service.
    """
    data = to_builtins(event, builtin_types=(datetime,))
    return {name: _display_value(value, name, decryptor) for name, value in data.items()}


def _display_value(data: Any, name: str, decryptor: Decryptor) -> Any:  # noqa: ANN401 - any field value
    match data:
        case dict() if data.keys() == _ENCRYPTED_VALUE_FIELDS:
            text = decryptor.decrypt(Sealed(**data))
            if text is None:
                return decryptor.placeholder
            return orjson.loads(text) if name == "person" else text.decode()
        case dict():
            return {name: _display_value(value, name, decryptor) for name, value in data.items()}
        case list() | tuple():
            return [_display_value(value, name, decryptor) for value in data]
        case str() if name in _ID_FIELDS:
            return decode_id(data)
        case _:
            return data
