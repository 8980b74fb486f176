"""The in-memory dead letter table, which records failed jobs and rejected messages."""

import hashlib
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from datetime import datetime

from orderwright.application.pipeline.ports.dead_letters import (
    BODY_LIMIT,
    DeadLetterRecord,
    DeadLetterState,
    RejectedMessage,
    Resolution,
)
from orderwright.domain.process.core.jobs import JobKey, JobRow
from tests.kit.memory.dead_letter_grouping import cause_of, group_of
from tests.kit.memory.undo_log import UndoLog


class DeadLetterTable:
    """Dead letter rows. The caller must hold the store's lock. Changes are recorded in the undo log."""

    def __init__(self, changes: UndoLog, clock: Callable[[], datetime]) -> None:
        self._changes = changes
        self._clock = clock
        self._rows: dict[int, DeadLetterRecord] = {}
        self._copy_ids: dict[int, str] = {}

    def all(self) -> list[DeadLetterRecord]:
        return list(self._rows.values())

    def get(self, ids: Iterable[int]) -> list[DeadLetterRecord]:
        return [self._rows[record_id] for record_id in sorted(set(ids)) if record_id in self._rows]

    def add_run(self, row: JobRow, reason: str, first_tried_at: datetime | None) -> None:
        """Insert or reopen the run's dead letter, as the SQL function `change_jobs` does."""
        existing = next((record for record in self._rows.values() if record.run == row.key), None)
        if existing is None:
            self._put(replace(self._new(reason, row.key), attempts=row.attempts, first_tried_at=first_tried_at))
            return
        self._reopen(existing, reason, attempts=row.attempts)

    def mark_obsolete(self, key: JobKey) -> None:
        """Mark the run's open dead letter obsolete, because the order no longer needs the run."""
        for record in self.all():
            if record.run == key and record.state is DeadLetterState.OPEN:
                self._put(replace(record, state=DeadLetterState.OBSOLETE))

    def add_message(self, message: RejectedMessage) -> int:
        identity = (message.origin, message.message_id, message.sha256)
        existing = next((row for row in self._rows.values() if row.run is None and _identity(row) == identity), None)
        if existing is None:
            record = self._message(message)
            self._put(record)
            self._copy_ids[record.id] = message.copy_id
            return record.id
        if message.copy_id not in ("", self._copy_ids.get(existing.id, "")):
            self._reopen(existing, message.reason, attempts=0)
            self._copy_ids[existing.id] = message.copy_id
        return existing.id

    def resolve(self, notes: Sequence[Resolution]) -> None:
        for note in notes:
            record = self._rows[note.dead_letter_id]
            self._put(
                replace(record, state=note.state, noted_by=note.by, noted_reason=note.reason, noted_at=self._clock())
            )

    def copy(self, original: DeadLetterRecord, body: bytes, sha256: str, note: Resolution) -> int:
        copy = replace(
            self._rows[original.id],
            id=self._next_id(),
            state=DeadLetterState.OPEN,
            body=body,
            size=len(body),
            sha256=sha256,
            message_id=f"letter-{original.id}-{sha256[:8]}",
            original_of=original.id,
            first_died_at=self._clock(),
            died_at=self._clock(),
            deaths=1,
            noted_by=note.by,
            noted_reason=note.reason,
            noted_at=self._clock(),
        )
        existing = next((row for row in self._rows.values() if _identity(row) == _identity(copy)), None)
        self._put(replace(existing, state=DeadLetterState.OPEN) if existing else copy)
        return existing.id if existing else copy.id

    def _reopen(self, record: DeadLetterRecord, reason: str, *, attempts: int) -> None:
        reopened = replace(
            record,
            state=DeadLetterState.OPEN,
            attempts=attempts,
            deaths=record.deaths + 1,
            reason=reason,
            cause=cause_of(reason),
            group=group_of(record.location, reason),
            died_at=self._clock(),
        )
        self._put(reopened)

    def _message(self, message: RejectedMessage) -> DeadLetterRecord:
        return replace(
            self._new(message.reason[:2000], None, message.origin),
            message_id=message.message_id,
            body=message.body[:BODY_LIMIT],
            size=message.size,
            sha256=message.sha256 or hashlib.sha256(message.body).hexdigest(),
            headers=dict(message.headers),
        )

    def _new(self, reason: str, run: JobKey | None, origin: str = "") -> DeadLetterRecord:
        now = self._clock()
        return DeadLetterRecord(
            id=self._next_id(),
            state=DeadLetterState.OPEN,
            run=run,
            attempts=0,
            deaths=1,
            reason=reason,
            cause=cause_of(reason),
            group=group_of(run.step.value if run else origin, reason),
            origin=origin,
            message_id="",
            size=0,
            sha256="",
            first_died_at=now,
            died_at=now,
        )

    def _next_id(self) -> int:
        return len(self._rows) + 1

    def _put(self, record: DeadLetterRecord) -> None:
        existing = self._rows.get(record.id)
        if existing is None:
            self._changes.on_rollback(lambda: self._rows.pop(record.id))
        else:
            self._changes.on_rollback(lambda: self._rows.update({existing.id: existing}))
        self._rows[record.id] = record


def _identity(record: DeadLetterRecord) -> tuple[str, str, str]:
    return record.origin, record.message_id, record.sha256
