"""Store idempotency keys for the fake external services, so that a repeated request gets its original response.

If a request repeats an expired key, the service executes the request again and stores the response in a new database
row. The service keeps the expired row for auditing.

To imitate a slow operation, the service stores the result immediately, with a completion time in the future. Until that
time, the service responds with "pending". The key's time to live starts at the completion time.
"""

from typing import NamedTuple

from orderwright.infrastructure.simulator.call_types import Mutation, StatusLookup
from orderwright.infrastructure.simulator.ledger import Ledger, Row
from orderwright.infrastructure.simulator.settings import Behavior


class IdempotencyRecord(NamedTuple):
    """A row of `requests`. `answer` and `acted_at` are None until an attempt executes the operation."""

    id: int
    operation: str
    body_hash: str
    status: int | None
    answer: str | None
    acted_at: int | None
    attempts: int
    generation: int

    def pending_ms(self, now_ms: int) -> int:
        return max(0, (self.acted_at or 0) - now_ms)


class IdempotencyStore:
    """Reads and writes idempotency records in the caller's transaction."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger

    def find(self, call: Mutation, behavior: Behavior, now_ms: int) -> tuple[IdempotencyRecord | None, int]:
        """Return the key's unexpired record, if any, and its current generation. Mark an expired record as such."""
        record = _to_record(self._ledger.row("find_request", service=call.service, key=call.key))
        if record is None or record.acted_at is None or behavior.is_within_key_ttl(now_ms - record.acted_at):
            return record, record.generation if record else 0
        self._ledger.run("forget_request", id=record.id, at=now_ms)
        return None, record.generation + 1

    def inquire(self, lookup: StatusLookup, behavior: Behavior, now_ms: int) -> IdempotencyRecord | None:
        """Return the key's latest executed operation, if it is within the status lookup TTL."""
        for query in ("find_request", "last_forgotten"):
            record = _to_record(self._ledger.row(query, service=lookup.service, key=lookup.key))
            if record and record.acted_at is not None and behavior.is_within_lookup_ttl(now_ms - record.acted_at):
                return record
        return None

    def count_attempt(self, call: Mutation, record: IdempotencyRecord | None, generation: int, now_ms: int) -> None:
        """Record an attempt that did not execute the operation."""
        if record is not None:
            self._ledger.run("count_attempt", id=record.id)
        else:
            self.record(call, None, generation, now_ms)

    def record(
        self,
        call: Mutation,
        record: IdempotencyRecord | None,
        generation: int,
        now_ms: int,
        response: tuple[int, str] | None = None,
        acted_at: int | None = None,
    ) -> None:
        """Record an attempt, with its response if it executed the operation."""
        status, text = response or (None, None)
        self._ledger.run(
            "record_answer" if record else "add_request",
            id=record.id if record else None,
            service=call.service,
            key=call.key,
            operation=call.operation,
            body_hash=call.body_hash(),
            at=now_ms,
            generation=generation,
            status=status,
            answer=text,
            acted_at=acted_at,
        )


def _to_record(row: Row | None) -> IdempotencyRecord | None:
    return None if row is None else IdempotencyRecord(*row)
