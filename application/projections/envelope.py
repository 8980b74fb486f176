"""A fact: a recorded event as a projection sees it, with its stream taken apart once for all projections.

A struct of its own and not `RecordedEvent`, because a replay makes millions of them and no projection wants the metadata.
"""

from datetime import datetime
from typing import Any

import msgspec

from orderwright.application.ports.store import RecordedEvent
from orderwright.domain.errors import Poison

ORDER_CATEGORIES = frozenset({"order", "payment", "fulfillment", "process"})


class EventEnvelope(msgspec.Struct, frozen=True, gc=False):
    """`subject` is the order id, or for stock the warehouse and SKU; `part` is the number of the fulfillment or 0.

    `kind` is the type of the event; `event` is None where no projection looks into those.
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
    """The actor if this event represents a command in the audit log, "" for that command's other events, else None."""


class Undecodable(Poison):
    """Stands in for an event that cannot be read, until a projection that needs it comes to it."""


class Streams(dict[str, tuple[str, str, int]]):
    """Category, subject and part by the name of the stream: a page names each stream several times."""

    def __missing__(self, stream: str) -> tuple[str, str, int]:
        category, _, subject = stream.partition("-")
        part = 0
        if category == "fulfillment":
            subject, _, number = subject.rpartition("+")
            part = int(number) if number.isdecimal() else 0
        self[stream] = found = (category, subject, part)
        return found


def fact(position: int, stream: str, version: int, event: object, at: datetime) -> EventEnvelope:
    """Take the name of the stream apart."""
    return EventEnvelope(position, stream, version, type(event), event, at, *Streams()[stream])


def of(recorded: RecordedEvent) -> EventEnvelope:
    """A fact from what a `Reader` gives."""
    envelope = fact(recorded.position, recorded.stream, recorded.version, recorded.event, recorded.recorded_at)
    if not recorded.meta.audit:
        return envelope
    actor = (recorded.meta.actor or "unknown") if recorded.meta.audit == envelope.kind.__name__ else ""
    return msgspec.structs.replace(envelope, audit_actor=actor)
