"""The order timeline projection: one row per event of an order, with a one-line description for display."""

from collections.abc import Iterable
from datetime import datetime

from orderwright.application.projections.envelope import EventEnvelope
from orderwright.domain.errors import Poison
from orderwright.domain.event import TimelineEvent
from orderwright.domain.payment.surcharge import edit_of

TimelineRow = tuple[str, int, datetime, str, int, str, str]


def project(envelopes: Iterable[EventEnvelope]) -> list[TimelineRow]:
    """Return (order ID, position, time, stream, version, type, summary) for each event."""
    return [
        (
            envelope.subject,
            envelope.position,
            envelope.at,
            envelope.stream,
            envelope.version,
            type(envelope.event).__name__,
            summarize(envelope.event),
        )
        for envelope in envelopes
    ]


def summarize(event: object) -> str:
    """Return the event's one-line summary."""
    if not isinstance(event, TimelineEvent):
        raise Poison(f"{type(event).__name__} is not an order event")
    edit = edit_of(event)
    return f"second payment for edit {edit}: {event.summary()}" if edit else event.summary()
