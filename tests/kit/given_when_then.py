"""A given/when/then helper for testing aggregates.

Spec(order.DECIDER).given(placed).when(CloseOrder(at=NOON)).then_refused("open units")
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Generic, TypeVar

import pytest

from orderwright.domain.decider import Decider
from orderwright.domain.errors import CommandRefused, Incident

C = TypeVar("C")
S = TypeVar("S")
E = TypeVar("E")


@dataclass(frozen=True)
class Spec(Generic[C, S, E]):
    """An aggregate, its event history and the command under test."""

    decider: Decider[C, S, E]
    history: tuple[E, ...] = ()
    command: C | None = None

    def given(self, *events: E) -> "Spec[C, S, E]":
        """Add events to the history."""
        return Spec(self.decider, self.history + events)

    def when(self, command: C) -> "Spec[C, S, E]":
        """Set the command under test, after adding the previous command's events to the history."""
        return Spec(self.decider, self.history + tuple(self._new_events()), command)

    def then(self, *events: E) -> "Spec[C, S, E]":
        """Assert that the command produces these events, and none when repeated."""
        assert list(self._new_events()) == list(events)
        if self.command is not None:
            after = self.decider.fold((*self.history, *events))
            assert not self.decider.decide(self.command, after), "a repeated command must produce no events"
        return self

    def then_nothing(self) -> None:
        """Assert that the command produces no events."""
        assert not self._new_events()

    def then_refused(self, reason: str) -> None:
        """Assert that the command raises `CommandRefused`."""
        with pytest.raises(CommandRefused, match=reason):
            self._new_events()

    def then_incident(self, reason: str) -> None:
        """Assert that the command raises `Incident`: an external service did not do what was requested."""
        with pytest.raises(Incident, match=reason):
            self._new_events()

    def state(self) -> S:
        """Return the state after the history and the command."""
        return self.decider.fold((*self.history, *self._new_events()))

    def _new_events(self) -> Sequence[E]:
        return [] if self.command is None else self.decider.decide(self.command, self.decider.fold(self.history))
