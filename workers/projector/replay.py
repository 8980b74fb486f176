"""Rebuild read models by replaying all events. Callbacks let the caller show progress or cancel the rebuild.

Queries use the old tables until the new ones are complete, so it is safe to cancel or kill a rebuild. Replaying events
only writes to database tables. It never charges a customer or sends an email.
"""

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Generic, Protocol, TypeVar

Outcome_co = TypeVar("Outcome_co", covariant=True)


class Rebuild(Protocol[Outcome_co]):
    """A rebuild in progress."""

    def fill(self) -> tuple[int, int]:
        """Apply the next page of events. Return (done, total)."""

    def switch(self) -> Sequence[Outcome_co]:
        """Replace the old read models with the rebuilt ones. Return one outcome per projection."""


@dataclass(frozen=True, slots=True)
class Replay(Generic[Outcome_co]):
    """The loop that drives a rebuild to completion."""

    rebuild: AbstractContextManager[Rebuild[Outcome_co]]
    on_progress: Callable[[int, int], object] = lambda _done, _total: None
    stopping: Callable[[], bool] = lambda: False

    def run(self) -> Sequence[Outcome_co] | None:
        """Rebuild and switch. Return the outcomes, or None if stopped before the switch.

        The switch also applies any events appended after the last page.
        """
        with self.rebuild as rebuild:
            done, total = 0, -1
            while done != total:
                if self.stopping():
                    return None
                done, total = rebuild.fill()
                self.on_progress(done, total)
            return rebuild.switch()
