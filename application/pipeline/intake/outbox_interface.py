"""The interface for reading submitted orders from a transactional outbox table in the shop's own database."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal, NamedTuple, Protocol

from orderwright.application.pipeline.submission import FieldError
from orderwright.domain.redaction import redact_repr


@dataclass(frozen=True, slots=True, kw_only=True)
class OutboxStatus:
    """The status of an order in the outbox.

    Attributes:
        state: `pending` until Orderwright accepts or rejects the order. An identical resubmission is also `accepted`.
        errors: The reasons for a rejection.
        dead_letter_id: For a rejected order, the ID of its entry in the dead-letter queue.
    """

    state: Literal["pending", "accepted", "rejected"]
    errors: Sequence[FieldError] = ()
    dead_letter_id: int | None = None


@redact_repr("document")
class PendingOrder(NamedTuple):
    document: bytes
    traceparent: str | None


BatchHandler = Callable[[Mapping[int, PendingOrder]], Mapping[int, OutboxStatus]]
"""Receives pending orders by row ID, and returns the new status of each row."""


class Outbox(Protocol):
    """The outbox table. Methods raise `StoreUnavailable`, also if the table or a privilege is missing."""

    def process_batch(self, handle: BatchHandler) -> int:
        """Lock pending rows, replace their documents with the results of `handle`, and return the number of rows.

        Rows that another process has locked are skipped. If `handle` raises an exception, all rows stay pending.
        """

    def prune(self, retention: timedelta) -> int:
        """Delete one batch of rows that were forwarded more than `retention` ago, and return the number of rows."""

    def accepted_since(self, since: datetime) -> list[str]:
        """Return the IDs of the orders that were accepted since then."""

    def backlog(self) -> tuple[int, timedelta]:
        """Return the number of pending orders and the age of the oldest. Reads no documents."""

    def check_privileges(self) -> None:
        """Raise `StoreUnavailable` unless the database role can forward orders."""
