"""Events that record an operator's decision about a dead-lettered message, on the stream `letter-{id}`.

A message may belong to no order. Decisions about a failed run are events of its order (`domain.process.events`).
"""

from datetime import datetime

from orderwright.domain.event import Event
from orderwright.domain.personal import Note


class MessageRetried(Event, frozen=True, kw_only=True):
    """Sent to the queue that it had come from."""

    SCHEMA = 2

    queue: str
    by: str
    note: Note
    at: datetime


class MessageEdited(Event, frozen=True, kw_only=True):
    """A copy with another body was made; the original stays as it came and is done with."""

    SCHEMA = 2

    copy: int
    by: str
    note: Note
    at: datetime


class MessageDiscarded(Event, frozen=True, kw_only=True):
    """Nobody will look at it any more, unless it is restored. Also for a run of an order that does not exist."""

    SCHEMA = 2

    by: str
    note: Note
    at: datetime


class MessageRestored(Event, frozen=True, kw_only=True):
    SCHEMA = 2

    by: str
    note: Note
    at: datetime


DeadLetterEvent = MessageRetried | MessageEdited | MessageDiscarded | MessageRestored


def letter_stream(letter_id: int) -> str:
    """The stream of what was decided about a message."""
    return f"letter-{letter_id}"
