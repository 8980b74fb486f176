"""Interface and data types for storing and querying dead letters.

A dead letter is a failed job or a rejected message. The database stores one row per dead letter, with its state, last
error and body. When an operator retries or discards a dead letter, one transaction updates the row and records an
event.

Events about a failed job are stored with the customer order that the job belongs to. A rejected message does not always
belong to a customer order, so each rejected message has its own event stream.
"""

from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum
from typing import Protocol

from orderwright.application.pipeline.ports.messaging import MAX_BODY_BYTES
from orderwright.application.pipeline.ports.store import Transaction
from orderwright.domain import personal
from orderwright.domain.process.core.jobs import JobKey
from orderwright.domain.redaction import redact_repr

BODY_LIMIT = MAX_BODY_BYTES
"""Maximum stored body size. Any message that a queue accepts is stored in full."""
UNREADABLE_LIMIT = 64 * 1024
"""Undecodable messages are truncated to this many bytes."""


class DeadLetterState(StrEnum):
    """The state of a dead letter.

    `open` awaits an operator, and `obsolete` means that the order no longer needs the job. The other states result from
    operator actions.
    """

    OPEN = "open"
    RETRIED = "retried"
    DISCARDED = "discarded"
    EDITED = "edited"
    CONCLUDED = "concluded"
    OBSOLETE = "obsolete"


@redact_repr("headers", "body")
@dataclass(frozen=True, slots=True, kw_only=True)
class DeadLetterRecord:
    """A stored dead letter. `run` is None for a message.

    `size` is the original length of `body`, which may be truncated. List queries omit `body` and `headers`. `owner`
    identifies the key that encrypts both; `body` is None once that key is destroyed.
    """

    id: int
    state: DeadLetterState
    run: JobKey | None
    attempts: int
    deaths: int
    reason: str
    cause: str
    group: str
    origin: str
    message_id: str
    size: int
    sha256: str
    headers: Mapping[str, object] = field(default_factory=dict)
    body: bytes | None = None
    original_of: int | None = None
    first_tried_at: datetime | None = None
    first_died_at: datetime
    died_at: datetime
    noted_by: str | None = None
    noted_at: datetime | None = None
    noted_reason: str | None = None
    owner: str = ""

    @property
    def kind(self) -> str:
        return "message" if self.run is None else "run"

    @property
    def location(self) -> str:
        """The step or queue where the failure occurred."""
        return self.origin if self.run is None else self.run.step.value

    @property
    def is_erased(self) -> bool:
        """Whether the encryption key was destroyed. Valid only for a record loaded with its body."""
        return bool(self.owner) and self.body is None

    @property
    def has_full_body(self) -> bool:
        """Whether the body was stored without truncation."""
        return self.body is not None and len(self.body) == self.size


@redact_repr("body", "headers")
@dataclass(frozen=True, slots=True, kw_only=True)
class RejectedMessage:
    """A rejected message to store. `copy_id` identifies the broker's copy, so a redelivery is counted once."""

    reason: str
    origin: str
    body: bytes
    size: int
    sha256: str
    message_id: str = ""
    copy_id: str = ""
    headers: Mapping[str, object] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadLetterGroup:
    """Dead letters with the same cause. `example` is the failure reason of the newest one."""

    group: str
    place: str
    cause: str
    example: str
    letters: int
    first_died_at: datetime
    died_at: datetime


@dataclass(frozen=True, slots=True)
class FilterTerm:
    """A filter condition: `field` equals one of `values`, or contains one if `within` is set.

    `negated` inverts the result.
    """

    field: str
    values: tuple[object, ...]
    negated: bool = False
    within: bool = False


@dataclass(frozen=True, slots=True)
class Filter:
    """Conditions that must all match.

    Fields: id, kind, state, step, order, reason, cause, group, queue, since, until.
    """

    terms: tuple[FilterTerm, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Resolution:
    """An operator's action on a dead letter: the new state, the operator and the reason."""

    dead_letter_id: int
    state: DeadLetterState
    by: str
    reason: personal.Note


class DeadLetterStore(Protocol):
    """Dead-letter storage, used by the dead-letter consumer and by operator commands."""

    def add(self, message: RejectedMessage) -> int:
        """Store a message, or increment its failure count if it exists, and return the dead letter's ID.

        Raises `Poison` if the database cannot store the headers.
        """

    def page(
        self, criteria: Filter, *, after: int = 0, limit: int = 100, newest: bool = False
    ) -> Sequence[DeadLetterRecord]:
        """Return dead letters without bodies, in ID order, starting after the ID `after`.

        With `newest`, the order is descending and `after=0` starts at the newest.
        """

    def count(self, criteria: Filter) -> int: ...

    def groups(self, criteria: Filter, *, limit: int = 100) -> Sequence[DeadLetterGroup]:
        """Group the matching dead letters by cause, largest group first."""

    def get(self, ids: Sequence[int]) -> Sequence[DeadLetterRecord]:
        """Return dead letters with bodies and headers. Unknown IDs are skipped."""

    def transaction(self) -> AbstractContextManager["DeadLetterTransaction"]:
        """Open a transaction that changes dead letters and events together. It rolls back if the block raises."""


class DeadLetterTransaction(Transaction, Protocol):
    """A transaction on dead letters and events.

    Lock consistency keys before dead letters. Workers lock in that order, and the opposite order could deadlock.
    """

    def get_for_update(self, ids: Sequence[int]) -> Mapping[int, DeadLetterRecord]:
        """Lock dead letters until the transaction ends and return them without bodies."""

    def resolve(self, notes: Sequence[Resolution]) -> None: ...

    def copy(self, original: DeadLetterRecord, body: bytes, sha256: str, note: Resolution) -> int:
        """Add an open dead letter with an edited body, linked to the original, and return its ID."""
