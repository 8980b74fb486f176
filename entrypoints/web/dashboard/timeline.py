"""Build the event timeline on the dashboard's order page, with the duration of each step."""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from orderwright.application.queries.order_detail import OrderEvent
from orderwright.domain.process.events import StepSucceeded
from orderwright.domain.process.jobs import Step
from orderwright.entrypoints.web.dashboard.display_text import email_description, format_duration


class Row(NamedTuple):
    """`duration` is "took ..." if the event ends an external call, and otherwise the time since the previous event."""

    event: OrderEvent
    description: str
    duration: str


def timeline(events: Sequence[OrderEvent]) -> Iterator[Row]:
    """Yield one row per event, oldest first. A request and its result share an idempotency key."""
    started: dict[str, datetime] = {}
    previous = events[0].recorded.recorded_at
    for event in events:
        at, key = event.recorded.recorded_at, event.data.get("key", "")
        if key in started:
            duration = f"took {_format(at - started.pop(key))}"
        else:
            duration = f"+{_format(at - previous)}" if at - previous >= timedelta(milliseconds=1) else ""
        if key and event.type.endswith("Started"):
            started[key] = at
        previous = at
        yield Row(event, _describe(event), duration)


def _format(duration: timedelta) -> str:
    seconds = duration.total_seconds()
    if seconds < 1:
        return f"{seconds * 1000:.0f} ms"
    return f"{seconds:.1f} s" if seconds < 60 else format_duration(seconds)


def _describe(entry: OrderEvent) -> str:
    event = entry.recorded.event
    if isinstance(event, StepSucceeded) and event.step is Step.NOTIFY:
        outcome = f"not sent ({code})" if (code := event.unsent_reason()) else "sent"
        return f"email {outcome}: {email_description(event.part, event.ordinal)}"
    return entry.summary
