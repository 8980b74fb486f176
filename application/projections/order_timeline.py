"""The order timeline: one row per event, with the event's `summary()`."""

from collections.abc import Iterable
from datetime import datetime

from orderwright.application.projections.envelope import EventEnvelope
from orderwright.domain.errors import Poison
from orderwright.domain.event import TimelineEvent

TimelineRow = tuple[str, int, datetime, str, int, str, str]


def project(facts: Iterable[EventEnvelope]) -> list[TimelineRow]:
    """(order id, position, at, stream, version, type, summary) of each fact."""
    return [
        (fact.subject, fact.position, fact.at, fact.stream, fact.version, type(fact.event).__name__, words(fact.event))
        for fact in facts
    ]


def words(event: object) -> str:
    """One line about an event."""
    if not isinstance(event, TimelineEvent):
        raise Poison(f"{type(event).__name__} is no event of an order")
    return event.summary()
