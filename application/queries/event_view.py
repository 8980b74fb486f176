"""Events as people may see them: keys as the shop writes them, personal data opened, times as they are.

Idempotency keys stay as the other side has them, and texts as they were typed.
"""

from datetime import datetime
from typing import Any

import orjson
from msgspec import to_builtins

from orderwright.application.ports.encryption import SEALED, Decryptor
from orderwright.domain.keys import decode_id
from orderwright.domain.personal import Note, Sealed

_KEYS = frozenset({"order_id", "fulfillment_id", "stood_down", "sku"})
_SEALED = {"owner", "text"}


class _Redactor:
    """A `Decryptor` that reveals nothing, not even data that was stored unencrypted."""

    unread = SEALED

    def open(self, sealed: Sealed) -> None:
        return None

    def person(self, sealed: Sealed) -> None:
        return None

    def text(self, note: Note) -> str:
        return SEALED


REDACTED: Decryptor = _Redactor()


def redacted(event: object) -> dict[str, Any]:
    """Return an event's data without personal data. Notes are hidden too, because they may name a customer."""
    return {name: SEALED if name == "note" and value else value for name, value in shown(event, REDACTED).items()}


def shown(event: object, safe: Decryptor) -> dict[str, Any]:
    """The data of an event; `erased` stands for what was forgotten."""
    data = to_builtins(event, builtin_types=(datetime,))
    return {name: _shown(value, name, safe) for name, value in data.items()}


def _shown(data: Any, name: str, safe: Decryptor) -> Any:  # noqa: ANN401 - whatever an event is made of
    match data:
        case dict() if data.keys() == _SEALED:
            text = safe.open(Sealed(**data))
            if text is None:
                return safe.unread
            return orjson.loads(text) if name == "person" else text.decode()
        case dict():
            return {name: _shown(value, name, safe) for name, value in data.items()}
        case list() | tuple():
            return [_shown(value, name, safe) for value in data]
        case str() if name in _KEYS:
            return decode_id(data)
        case _:
            return data
