"""Events as people may see them: keys as the shop writes them, personal data opened, times as they are.

Idempotency keys stay as the other side has them, and texts as they were typed.
"""

from datetime import datetime
from typing import Any

import orjson
from msgspec import to_builtins

from orderwright.application.ports.encryption import KeyStore
from orderwright.domain.keys import decode_id
from orderwright.domain.personal import Sealed

_KEYS = frozenset({"order_id", "fulfillment_id", "stood_down", "sku"})
_SEALED = {"owner", "text"}


def shown(event: object, safe: KeyStore) -> dict[str, Any]:
    """The data of an event; `erased` stands for what was forgotten."""
    data = to_builtins(event, builtin_types=(datetime,))
    return {name: _shown(value, name, safe) for name, value in data.items()}


def _shown(data: Any, name: str, safe: KeyStore) -> Any:  # noqa: ANN401 - whatever an event is made of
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
