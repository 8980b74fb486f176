"""The Decider pattern (Jérémie Chassaing): an aggregate defined by an initial state, `decide` and `evolve`.

`decide(command, state)` returns new events or raises `CommandRefused`. It returns no events if there is nothing to do,
for example when the command is a duplicate. `evolve(state, event)` returns the next state and never rejects an event.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Generic, TypeVar

C = TypeVar("C")
S = TypeVar("S")
E = TypeVar("E")


@dataclass(frozen=True, slots=True)
class Decider(Generic[C, S, E]):
    """An aggregate's initial state, decision function and state transition function."""

    initial: S
    decide: Callable[[C, S], Sequence[E]]
    evolve: Callable[[S, E], S]

    def fold(self, events: Iterable[E], state: S | None = None) -> S:
        """Apply `events` to `state` (by default the initial state) and return the result."""
        current = self.initial if state is None else state
        for event in events:
            current = self.evolve(current, event)
        return current

    def decide_all(self, commands: Iterable[C], state: S) -> list[E]:
        """Decide the commands in order, each against the state left by the previous ones, and return all events."""
        events: list[E] = []
        new_events: Sequence[E] = ()
        for command in commands:
            state = self.fold(new_events, state)
            new_events = self.decide(command, state)
            events += new_events
        return events
