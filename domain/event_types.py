"""The union of all stored event types. When you add an aggregate, add its events to `StoredEvent`."""

from collections.abc import Mapping
from typing import Any, get_args

from orderwright.domain.dead_letter_events import DeadLetterEvent
from orderwright.domain.process import OrderStreamEvent
from orderwright.domain.reservation import ReservationEvent
from orderwright.domain.stock import StockEvent

StoredEvent = OrderStreamEvent | StockEvent | ReservationEvent | DeadLetterEvent

EVENT_TYPES: Mapping[str, type[Any]] = {event.__name__: event for event in get_args(StoredEvent)}
"""Event classes by stored name."""
