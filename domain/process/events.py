"""What can happen to the process of an order, as stored for ever: results that no aggregate records, and what people decided.

Re-exported by `domain.process`, which says what follows from them.
"""

from datetime import datetime

from orderwright.domain.event import TimelineEvent
from orderwright.domain.formatting import format_count
from orderwright.domain.personal import Note
from orderwright.domain.process.runs import Step


class StepSucceeded(TimelineEvent, frozen=True, kw_only=True):
    step: Step
    part: int
    ordinal: int
    detail: str
    at: datetime

    def summary(self) -> str:
        return f"{_format_run(self)} done"


class StepFailed(TimelineEvent, frozen=True, kw_only=True):
    """The run is a dead letter: a person decides. It stays wanted, so a retry only makes it due again.

    `unknown`: what was asked of the outside may have happened and may not have. Absent in the oldest events, which meant no.
    """

    step: Step
    part: int
    ordinal: int
    attempts: int
    reason: str
    at: datetime
    unknown: bool = False

    def summary(self) -> str:
        return f"{_format_run(self)} given up after {format_count(self.attempts, 'attempt')}"


class StepRetried(TimelineEvent, frozen=True, kw_only=True):
    SCHEMA = 2

    step: Step
    part: int
    ordinal: int
    by: str
    note: Note
    at: datetime

    def summary(self) -> str:
        return f"{_format_run(self)} tried again by hand"


class StepDiscarded(TimelineEvent, frozen=True, kw_only=True):
    """A person will not try the failed run again. Its order stays stopped: it is cancelled, concluded, or the run is restored."""

    SCHEMA = 2

    step: Step
    part: int
    ordinal: int
    by: str
    note: Note
    at: datetime

    def summary(self) -> str:
        return f"{_format_run(self)} discarded by hand"


class StepRestored(TimelineEvent, frozen=True, kw_only=True):
    """The discard was taken back: the run is a dead letter again."""

    SCHEMA = 2

    step: Step
    part: int
    ordinal: int
    by: str
    note: Note
    at: datetime

    def summary(self) -> str:
        return f"{_format_run(self)} restored by hand"


ProcessEvent = StepSucceeded | StepFailed | StepRetried | StepDiscarded | StepRestored


def _format_run(event: ProcessEvent) -> str:
    return f"{event.step} {event.part}/{event.ordinal}" if event.part else f"{event.step} {event.ordinal}"
