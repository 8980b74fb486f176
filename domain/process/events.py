"""Events about the processing of an order, such as a step that failed or an operator's retry of it.

They are stored permanently, so a schema change needs an upcaster.
"""

from datetime import datetime

from orderwright.domain.event import TimelineEvent
from orderwright.domain.formatting import format_count
from orderwright.domain.personal import Note
from orderwright.domain.process.runs import Step


class StepSucceeded(TimelineEvent, frozen=True, kw_only=True):
    """A step with no event of its own, such as sending an email, finished. `detail` holds its result."""

    step: Step
    part: int
    ordinal: int
    detail: str
    at: datetime

    def summary(self) -> str:
        return f"{_format_run(self)} done"


class StepFailed(TimelineEvent, frozen=True, kw_only=True):
    """A step failed permanently and was moved to the dead-letter queue.

    The order still needs the run, so a retry only makes it due again. `unknown` means that the external call may have
    taken effect; the oldest events lack this field and read as false.
    """

    step: Step
    part: int
    ordinal: int
    attempts: int
    reason: str
    at: datetime
    unknown: bool = False

    def summary(self) -> str:
        return f"{_format_run(self)} failed after {format_count(self.attempts, 'attempt')}"


class StepRetried(TimelineEvent, frozen=True, kw_only=True):
    """An operator retried a dead-lettered step."""

    SCHEMA = 2

    step: Step
    part: int
    ordinal: int
    by: str
    note: Note
    at: datetime

    def summary(self) -> str:
        return f"{_format_run(self)} retried manually"


class StepDiscarded(TimelineEvent, frozen=True, kw_only=True):
    """An operator discarded a dead-lettered step.

    The order stays blocked until it is cancelled, or the step is resolved manually or restored.
    """

    SCHEMA = 2

    step: Step
    part: int
    ordinal: int
    by: str
    note: Note
    at: datetime

    def summary(self) -> str:
        return f"{_format_run(self)} discarded manually"


class StepRestored(TimelineEvent, frozen=True, kw_only=True):
    """An operator returned a discarded step to the dead-letter queue."""

    SCHEMA = 2

    step: Step
    part: int
    ordinal: int
    by: str
    note: Note
    at: datetime

    def summary(self) -> str:
        return f"{_format_run(self)} restored manually"


ProcessEvent = StepSucceeded | StepFailed | StepRetried | StepDiscarded | StepRestored


def _format_run(event: ProcessEvent) -> str:
    return f"{event.step} {event.part}/{event.ordinal}" if event.part else f"{event.step} {event.ordinal}"
