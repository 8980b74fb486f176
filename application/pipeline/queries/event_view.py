"""Prepare events for display: decode percent-encoded IDs, and decrypt or redact personal data."""

from datetime import datetime
from typing import Any

import orjson
from msgspec import to_builtins

from orderwright.application.pipeline.ports.encryption import REDACTED_PLACEHOLDER, Decryptor
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import HoldPlaced, OrderPlaced
from orderwright.domain.personal import Note, Sealed, parse_stored_token

_ID_FIELDS = frozenset({"order_id", "fulfillment_id", "stood_down", "sku", "variation"})
_TOKEN_FIELDS = frozenset({"token", "payment_token"})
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
    """Return an event's data without personal data. Notes are hidden too, except for a hold rule's reason."""
    hidden = set() if isinstance(event, HoldPlaced) and event.rule_reason else {"note"}
    if isinstance(event, OrderPlaced) and not event.person.owner:  # format 1 had no pseudonyms or keyed hashes
        hidden |= {"customer", "content_hash"}
    return {
        name: REDACTED_PLACEHOLDER if name in hidden and value else value
        for name, value in display_data(event, REDACTED).items()
    }


def display_data(event: object, decryptor: Decryptor, *, tokens: bool = False) -> dict[str, Any]:
    """Return an event's data with personal data decrypted. Erased values become a placeholder.

    Payment tokens also become a placeholder, unless `tokens` is set. Timestamps, free text and idempotency keys are not
    decoded. Operators need the exact key to find a request in the records of an external service.
    """

    def display(data: Any, name: str) -> Any:  # noqa: ANN401 - any field value
        match data:
            case dict() if data.keys() == _ENCRYPTED_VALUE_FIELDS:
                text = decryptor.decrypt(Sealed(**data))
                if text is None:
                    return decryptor.placeholder
                return orjson.loads(text) if name == "person" else text.decode()
            case dict():
                return {name: display(value, name) for name, value in data.items()}
            case list() | tuple():
                return [display(value, name) for value in data]
            case str() if name in _TOKEN_FIELDS and data:
                return decryptor.decrypt_note(parse_stored_token(data)) if tokens else decryptor.placeholder
            case _:
                return decode_id(data) if isinstance(data, str) and name in _ID_FIELDS else data

    return {name: display(value, name) for name, value in to_builtins(event, builtin_types=(datetime,)).items()}
