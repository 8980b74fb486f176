"""Report each result of `OrderProducer.submit_many` that the program never starts to read.

The result is lazy, so `producer.submit_many(orders)` on a line of its own sends no order. As for a coroutine that is
never awaited, the program gets a `RuntimeWarning` when it drops the result or exits.
"""

import os
import traceback
import warnings
import weakref
from collections import defaultdict
from collections.abc import Iterator

from orderwright.application.intake.outcomes import Outcome
from orderwright.domain.errors import Misconfigured

_MESSAGE = (
    "OrderProducer.submit_many sent no order, because the program never read its result; "
    "loop over the result, or write list(producer.submit_many(orders))"
)


class UnreadOutcomes:
    """The unread results of one producer."""

    def __init__(self) -> None:
        # By process ID, because a forked child must not report a result that its parent will read.
        self._warnings = defaultdict[int, set["weakref.finalize[..., Iterator[Outcome]]"]](set)

    def track(self, outcomes: Iterator[Outcome]) -> Iterator[Outcome]:
        """Return a generator of the same outcomes, which counts as unread until it starts."""

        def read() -> Iterator[Outcome]:
            warning.detach()
            self._warnings[os.getpid()].discard(warning)
            yield from outcomes

        result = read()
        caller = traceback.extract_stack(limit=3)[0]  # the line that called `submit_many`
        warning = weakref.finalize(result, _warn, os.getpid(), caller)
        self._warnings[os.getpid()].add(warning)
        return result

    def raise_if_any(self) -> None:
        """Raise `Misconfigured` once for all unread results, instead of their remaining warnings."""
        unread = self._warnings.pop(os.getpid(), set())
        for warning in unread:
            warning.detach()
        if unread:
            raise Misconfigured(_MESSAGE)


def _warn(pid: int, caller: traceback.FrameSummary) -> None:
    if pid == os.getpid():
        warnings.warn_explicit(_MESSAGE, RuntimeWarning, caller.filename, caller.lineno or 0)
