"""Query one dead letter (a failed job or rejected message), with its history and the ways to resolve it."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Literal, NamedTuple

from orderwright.application.pipeline.damaged_orders import naming_order
from orderwright.application.pipeline.dead_letters import DeadLetterManager
from orderwright.application.pipeline.dead_letters.dry_run import DryRunResult
from orderwright.application.pipeline.dead_letters.search import DeadLetterSearch
from orderwright.application.pipeline.order_views import view_of
from orderwright.application.pipeline.ports.dead_letters import DeadLetterRecord, DeadLetterState
from orderwright.application.pipeline.ports.encryption import KeyStore
from orderwright.application.pipeline.ports.store import QueryStore, RecordedEvent
from orderwright.application.pipeline.queries.event_view import REDACTED
from orderwright.domain.errors import Poison
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import StepFailed
from orderwright.domain.process.payments.earlier_refunds import awaits_decision
from orderwright.domain.process.steps import can_resolve
from orderwright.domain.process.steps.manual_resolution import is_rejected_refund
from orderwright.domain.redaction import redact_repr

Resolution = Literal["unknown_outcome", "refused_refund", "repeated_refund"]
RetryResult = Literal["pending", "succeeded", "obsolete"]


@redact_repr("note")
class HistoryEntry(NamedTuple):
    at: datetime
    type: str
    by: str
    note: str


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadLetterDetail:
    """A dead letter with its history.

    `retry` is what a retry would do. `resolution` is set if an operator can resolve the dead letter manually.
    """

    record: DeadLetterRecord
    retry: DryRunResult
    history: Sequence[HistoryEntry]
    advice: str
    resolution: Resolution | None
    retry_result: RetryResult | None
    """What became of a job that an operator retried."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadLetterQuery:
    manager: DeadLetterManager
    keys: Callable[[], KeyStore]
    store: QueryStore

    def get(self, dead_letter_id: int, *, personal_data: bool = False) -> DeadLetterDetail:
        """Return the dead letter. Raises `CommandRefused` if it does not exist.

        `personal_data` applies to the history and the error. The caller decides whether to show the body of `record`.
        """
        [record] = self.search(personal_data=personal_data).decrypt([self.manager.get(dead_letter_id)])
        [retry] = self.manager.dry_run([dead_letter_id])
        events = self.manager.history(record)
        keys = self.keys() if personal_data and events else REDACTED
        with naming_order(record.run and decode_id(record.run.order_id)):
            history = [
                HistoryEntry(row.recorded_at, type(row.event).__name__, row.event.by, keys.decrypt_note(row.event.note))
                for row in events
            ]
        return DeadLetterDetail(
            record=record,
            retry=retry,
            history=history,
            advice=self.manager.advice(record),
            resolution=self._resolution(record),
            retry_result=self._retry_result(record, events),
        )

    def search(self, *, personal_data: bool) -> DeadLetterSearch:
        """Return the search for a reader who may or may not see personal data."""
        return DeadLetterSearch(self.manager.dead_letters, self.store, self.keys if personal_data else None)

    def _resolution(self, record: DeadLetterRecord) -> Resolution | None:
        job = record.run
        if job is None or record.state not in {DeadLetterState.OPEN, DeadLetterState.DISCARDED}:
            return None
        try:
            view = view_of(job.order_id, self.manager.store.read_orders([job.order_id]))
        except Poison:  # the advice already reports an unreadable order
            return None
        if view.order.placed is None:
            return None
        if awaits_decision(view, job[1:]):
            return "repeated_refund"
        if is_rejected_refund(view, job):
            return "refused_refund"
        return "unknown_outcome" if can_resolve(view, job) else None

    def _retry_result(self, record: DeadLetterRecord, history: Sequence[RecordedEvent]) -> RetryResult | None:
        """A job that fails again reopens its dead letter. One that an order drops records no result."""
        job = record.run
        if job is None or record.state is not DeadLetterState.RETRIED or not history:
            return None
        if any(row.key == job for row in self.store.runs(job.order_id)):
            return "pending"
        since_retry = [row for row in self.store.read_orders([job.order_id]) if row.position > history[-1].position]
        own = sorted((row for row in since_retry if row.meta.causation_id == str(job)), key=lambda row: row.position)
        last_run = [row.event for row in own if row.meta.command_id == own[-1].meta.command_id]
        return "succeeded" if last_run and not any(isinstance(event, StepFailed) for event in last_run) else "obsolete"
