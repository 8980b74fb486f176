"""Events for whoever may not see who they are about, or has not asked to."""

from typing import Any

from orderwright.application.queries.event_view import shown
from orderwright.domain.personal import Sealed
from orderwright.infrastructure.encryption.key_store import SEALED, EnvelopeKeyStore

_TYPED = frozenset({"note"})
"""What people write may name somebody, also where it was kept in plain text."""


class _Closed(EnvelopeKeyStore):
    """Opens nothing, not even what was never sealed."""

    def __init__(self) -> None:
        self.unread = SEALED

    def open(self, sealed: Sealed) -> bytes | None:
        return None


CLOSED: EnvelopeKeyStore = _Closed()


def closed_data(event: object) -> dict[str, Any]:
    """The data of an event without anything personal."""
    data = shown(event, CLOSED)
    return {name: SEALED if name in _TYPED and value else value for name, value in data.items()}
