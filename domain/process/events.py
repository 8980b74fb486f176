"""What can happen to the process of an order, as stored for ever: results that no aggregate records, and what people decided.

Re-exported by `domain.process`, which says what follows from them.
"""

from datetime import datetime

from msgspec import Struct

from orderwright.domain.personal import Note
from orderwright.domain.process.runs import Step


class StepSucceeded(Struct, frozen=True, kw_only=True, gc=False):
    step: Step
    part: int
    ordinal: int
    detail: str
    at: datetime


class StepFailed(Struct, frozen=True, kw_only=True, gc=False):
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


class StepRetried(Struct, frozen=True, kw_only=True, gc=False):
    step: Step
    part: int
    ordinal: int
    by: str
    note: Note
    at: datetime


class StepDiscarded(Struct, frozen=True, kw_only=True, gc=False):
    """A person will not try the failed run again. Its order stays stopped: it is cancelled, concluded, or the run is restored."""

    step: Step
    part: int
    ordinal: int
    by: str
    note: Note
    at: datetime


class StepRestored(Struct, frozen=True, kw_only=True, gc=False):
    """The discard was taken back: the run is a dead letter again."""

    step: Step
    part: int
    ordinal: int
    by: str
    note: Note
    at: datetime


ProcessEvent = StepSucceeded | StepFailed | StepRetried | StepDiscarded | StepRestored
