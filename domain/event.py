"""Base classes of the events in the event store."""

from typing import ClassVar

from msgspec import Struct


class Event(Struct, frozen=True, gc=False):
    """A stored event. The class name and the field names are the stored names: never change them.

    For any other change, follow .github/extending.md: older events must stay readable, if need be by an upcaster.
    Free text from a person or a service goes in a field `note: Note`, where decryption and redaction look for it. The
    name encrypts nothing: a command must pass the text through `context.encrypt`, or the text remains after an erasure.
    """

    SCHEMA: ClassVar[int] = 1
    """The schema number that new events are written with. All earlier numbers stay readable."""


class TimelineEvent(Event, frozen=True):
    """An event on one of an order's streams, shown in the order's timeline."""

    def summary(self) -> str:
        """Return a one-line description without personal data: no names, addresses, notes, tokens or user names."""
        try:
            return str(self._summary())
        except KeyError:  # a client has no words for a value from a newer server
            return type(self).__name__

    def _summary(self) -> str:
        """Return the description, as a `Text` if it has a SKU, an amount or a time."""
        raise NotImplementedError(f"{type(self).__name__} must define _summary()")


def summary_text(event: TimelineEvent) -> str:
    """Return the event's summary with its values. The public `summary` method returns a plain string."""
    return event._summary()  # noqa: SLF001
