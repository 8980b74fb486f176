"""Rebuild read models by replaying all events. Callbacks let the caller show progress or cancel the rebuild.

Queries use the old tables until the new ones are complete, so it is safe to cancel or kill a rebuild. Replaying events
only writes to database tables. It never charges a customer or sends an email.
"""

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from typing import Protocol, TypeVar

Outcome_co = TypeVar("Outcome_co", covariant=True)


class Rebuild(Protocol[Outcome_co]):
    """A rebuild in progress."""

    def fill(self) -> tuple[int, int]:
        """Apply the next page of events. Return (done, total)."""

    def switch(self) -> Sequence[Outcome_co]:
        """Replace the old read models with the rebuilt ones. Return one outcome per projection."""


def replay(
    rebuild: AbstractContextManager[Rebuild[Outcome_co]],
    *,
    on_progress: Callable[[int, int], object] = lambda _done, _total: None,
    stopping: Callable[[], bool] = lambda: False,
) -> Sequence[Outcome_co] | None:
    """Drive a rebuild to completion and switch. Return the outcomes, or None if stopped before the switch.

    The switch also applies any events appended after the last page.
    """
    with rebuild as running:
        done, total = 0, -1
        while done != total:
            if stopping():
                return None
            done, total = running.fill()
            on_progress(done, total)
        return None if stopping() else running.switch()
