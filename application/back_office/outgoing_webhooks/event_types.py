"""Join the webhook event types that each feature declares, such as `parcel.shipped`, and select them by pattern."""

from collections.abc import Sequence
from fnmatch import fnmatchcase

from orderwright.application.back_office.outgoing_webhooks.events import (
    orders,
    payments,
    reservations,
    returns,
    shipping,
    stock,
)
from orderwright.application.back_office.outgoing_webhooks.events.base import EventType
from orderwright.domain.errors import CommandRefused

EVENT_TYPES = (
    *orders.EVENT_TYPES,
    *shipping.EVENT_TYPES,
    *payments.EVENT_TYPES,
    *returns.EVENT_TYPES,
    *stock.EVENT_TYPES,
    *reservations.EVENT_TYPES,
)


def matching_types(patterns: Sequence[str]) -> list[EventType]:
    """Return the event types that match any of the names or wildcard patterns, such as `order.*`."""
    return [kind for kind in EVENT_TYPES if any(fnmatchcase(kind.name, pattern) for pattern in patterns)]


def validate_patterns(patterns: Sequence[str]) -> None:
    """Raise `CommandRefused` unless there is a pattern and each one matches an event type."""
    for pattern in patterns or [""]:
        if not matching_types([pattern]):
            names = ", ".join(kind.name for kind in EVENT_TYPES)
            raise CommandRefused(f"{pattern!r} matches no event type; choose from {names}", field="event")
