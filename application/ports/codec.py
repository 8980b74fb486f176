"""Interface for serializing events to JSON and deserializing them."""

from typing import Any, Protocol


class EventCodec(Protocol):
    """Converts between events and their stored form."""

    def encode(self, event: object) -> tuple[str, int, bytes]:
        """Return the type name, schema version and JSON data."""

    def decode(self, name: str, schema: int, data: bytes | str) -> Any:  # noqa: ANN401 - depends on `name`
        """Return the event, upcast to the current schema."""
