"""The event envelope passed to projections: a recorded event with its stream name already parsed.

The envelope omits most event metadata, because rebuilding a projection creates millions of envelopes and does not need
that metadata.
"""

from datetime import datetime
from typing import Any

import msgspec

from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.domain.errors import Poison
from orderwright.domain.streams import parse_stream


class EventEnvelope(msgspec.Struct, frozen=True, gc=False):
    """An event with its position and parsed stream name.

    `subject` is the order ID, or the warehouse and SKU for stock. `part` is the parcel number or 0. `kind` is the
    event type. `event` is None if no projection reads the payload of that type.
    """

    position: int
    stream: str
    version: int
    kind: type[Any]
    event: Any
    at: datetime
    category: str
    subject: str
    part: int
    audit_actor: str | None = None
    """The actor, on the one event that represents a command in the audit log.

    It is "" on that command's other events, and None on events that are not audited.
    """


class Undecodable(Poison):
    """Placeholder for an undecodable event. Raised only when a projection needs that event."""


class StreamNameCache(dict[str, tuple[str, str, int]]):
    """Cache of stream names parsed into (category, subject, part). Names repeat within a page of events."""

    def __missing__(self, stream: str) -> tuple[str, str, int]:
        self[stream] = parsed = parse_stream(stream)
        return parsed


def make_envelope(position: int, stream: str, version: int, event: object, at: datetime) -> EventEnvelope:
    """Build an envelope, parsing the stream name."""
    return EventEnvelope(position, stream, version, type(event), event, at, *parse_stream(stream))


def from_recorded(recorded: RecordedEvent) -> EventEnvelope:
    """Build an envelope from a recorded event."""
    envelope = make_envelope(recorded.position, recorded.stream, recorded.version, recorded.event, recorded.recorded_at)
    if not recorded.meta.audit:
        return envelope
    actor = (recorded.meta.actor or "unknown") if recorded.meta.audit == envelope.kind.__name__ else ""
    return msgspec.structs.replace(envelope, audit_actor=actor)
