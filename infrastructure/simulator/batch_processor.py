"""Execute requests to the fake external services in batches, with one SQLite transaction per batch.

The simulator sends a response only after the transaction is on disk. With batching, many requests share one disk flush.
This module also chooses which requests get a simulated fault.

A repeated request with the same idempotency key and the same body gets the stored response. A request that reuses a key
with a different body gets HTTP 409. A request with an expired key executes as a new request, as it would at a real
payment gateway. Its response goes in a new database row, and the expired row is kept for auditing.

To imitate a slow operation, the service stores the result immediately, with a completion time in the future. Until that
time, the service responds with "pending". The key's time to live starts at the completion time.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence
from heapq import heappop, heappush
from typing import NamedTuple

import orjson

from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.infrastructure.simulator.call_types import (
    Call,
    Mutation,
    OperationResult,
    Query,
    Reply,
    RequestContext,
    StatusLookup,
    error_reply,
    failure,
    success,
)
from orderwright.infrastructure.simulator.carrier import with_label_file
from orderwright.infrastructure.simulator.ledger import Ledger, Row
from orderwright.infrastructure.simulator.settings import FAULTS_BEFORE_EXECUTION, Behavior, Capacity, Fault, Operation

log = get_logger()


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
            record = _to_record(self._ledger.row(query, service=lookup.service, key=lookup.subject))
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


class BatchProcessor:
    """Executes calls against one ledger. Not thread-safe. The behavior may be replaced between batches."""

    def __init__(self, ledger: Ledger, *, seed: int, behavior: Behavior, clock_ms: Callable[[], int]) -> None:
        self.behavior = behavior
        self._ledger = ledger
        self._idempotency = IdempotencyStore(ledger)
        self._seed = seed
        self._clock_ms = clock_ms
        self._failed_reads: Counter[tuple[Operation, str]] = Counter()
        self._usage: dict[str, CapacityTracker] = defaultdict(CapacityTracker)

    def set_behavior(self, behavior: Behavior) -> None:
        with self._ledger.transaction():
            self._ledger.run("add_control", at=self._clock_ms(), behaviour=behavior.model_dump_json())
        self.behavior = behavior

    def serve(self, calls: Sequence[Call]) -> list[Reply]:
        """Commit the calls and return their replies in order. On failure, roll back and reply 500 to all."""
        try:
            return self.execute(calls)
        except Exception:
            log.exception("batch rolled back", calls=len(calls))
            return [error_reply(500, "ledger_failed", "the ledger could not be written; nothing was done")] * len(calls)

    def execute(self, calls: Sequence[Call]) -> list[Reply]:
        """Like `serve`, but a failure is raised after the rollback."""
        with self._ledger.transaction():
            return [self._serve(call) for call in calls]

    def context(self, key: str) -> RequestContext:
        """Create the context for an operation that runs now, without an idempotency record."""
        return self._new_context(key, self._clock_ms(), 0)

    def _serve(self, call: Call) -> Reply:
        at = self._clock_ms()
        if self._exceeds_capacity(call, at):
            reply = self._error_reply("too_many")
        else:
            reply = self._mutate(call) if isinstance(call, Mutation) else self._read(call)
        self._ledger.run("add_call", at=at, operation=call.operation, subject=call.subject, fault=reply.fault)
        if reply.fault is not None:
            self._ledger.run("count_fault", operation=call.operation, fault=reply.fault)
        return reply

    def _exceeds_capacity(self, call: Call, now_ms: int) -> bool:
        for service, capacity in self.behavior.capacity_of.items():
            if service == call.service:
                duration_s = self.behavior.delay_s(self._seed, call.operation, call.subject)
                return not self._usage[service].admit(capacity, now_ms / 1000, duration_s)
        return False

    def _mutate(self, call: Mutation) -> Reply:
        now_ms = self._clock_ms()
        record, generation = self._idempotency.find(call, self.behavior, now_ms)
        fault = self.behavior.fault(self._seed, call.operation, call.key, record.attempts + 1 if record else 1)
        if fault in FAULTS_BEFORE_EXECUTION:
            self._idempotency.count_attempt(call, record, generation, now_ms)
            return self._error_reply(fault)
        if record is not None and record.answer is not None:
            self._idempotency.count_attempt(call, record, generation, now_ms)
            return self._replay(call, record, now_ms, fault)
        response = call.perform(self._new_context(call.key, now_ms, generation), call.body)
        echo = {"request_digest": call.request_digest} if call.request_digest else {}
        text = _json({**response.body, **echo})
        pending_ms = self.behavior.pending_ms_of(self._seed, call.service, call.key)
        self._idempotency.record(call, record, generation, now_ms, (response.status, text), now_ms + pending_ms)
        if pending_ms:
            response = self._pending(call.key, generation, now_ms, pending_ms)
            text = _json(response.body)
        return self._reply(call, response.status, text, fault)

    def _replay(self, call: Mutation, record: IdempotencyRecord, now_ms: int, fault: Fault | None) -> Reply:
        if record.body_hash != call.body_hash():
            return error_reply(409, "key_reused", f"key {call.key} was used for another request")
        response = self._stored_response(call.key, record, now_ms)
        return self._reply(call, response.status, _json(response.body), fault)

    def _read(self, call: StatusLookup | Query) -> Reply:
        read_key = (call.operation, call.subject)
        fault = self.behavior.fault(self._seed, *read_key, self._failed_reads[read_key] + 1)
        if fault is not None:  # reads have no idempotency record, so count attempts here to let retries differ
            self._failed_reads[read_key] += 1
        if fault in FAULTS_BEFORE_EXECUTION:
            return self._error_reply(fault)
        if isinstance(call, StatusLookup):
            response = self._look_up_status(call)
        else:
            response = call.perform(self.context(call.subject), call.subject)
        return self._reply(call, response.status, _json(response.body), fault)

    def _look_up_status(self, lookup: StatusLookup) -> OperationResult:
        now_ms = self._clock_ms()
        record = self._idempotency.inquire(lookup, self.behavior, now_ms)
        if record is None:
            return failure(404, "unknown_key", "no operation with this key is known")
        return self._stored_response(lookup.subject, record, now_ms)

    def _stored_response(self, key: str, record: IdempotencyRecord, now_ms: int) -> OperationResult:
        if pending_ms := record.pending_ms(now_ms):
            return self._pending(key, record.generation, now_ms, pending_ms)
        return OperationResult(status=record.status or 200, body=orjson.loads(record.answer or "{}"))

    def _pending(self, key: str, generation: int, now_ms: int, pending_ms: int) -> OperationResult:
        reference = self._new_context(key, now_ms, generation).reference("pending")
        return success("pending", reference=reference, after_s=pending_ms / 1000)

    def _new_context(self, key: str, now_ms: int, generation: int) -> RequestContext:
        return RequestContext(
            ledger=self._ledger,
            behavior=self.behavior,
            seed=self._seed,
            now_ms=now_ms,
            key=key,
            generation=generation,
        )

    def _reply(self, call: Call, status: int, text: str, fault: Fault | None) -> Reply:
        delay_s = self.behavior.delay_s(self._seed, call.operation, call.subject)
        body = (_with_wrong_amount(text) if fault == "other_amount" else text).encode()
        if self.behavior.label_bytes:
            body = with_label_file(body, self.behavior.label_bytes)
        return Reply(status=500 if fault == "error_after" else status, body=body, fault=fault, delay_s=delay_s)

    def _error_reply(self, fault: Fault | None) -> Reply:
        if fault == "too_many":
            reply = error_reply(429, "too_many", "rate limit exceeded")
            return Reply(status=429, body=reply.body, fault=fault, retry_after_s=self.behavior.retry_after_s)
        status = 503 if fault == "unavailable" else 500
        return Reply(status=status, body=error_reply(status, "internal", "injected").body, fault=fault)


class CapacityTracker:
    """One service's requests in progress, and a token bucket that holds one second of requests."""

    def __init__(self) -> None:
        self._end_times: list[float] = []
        self._bucket_full_at = float("-inf")

    def admit(self, capacity: Capacity, now: float, duration_s: float) -> bool:
        """Count a request and return True, or return False if it would exceed a limit."""
        while self._end_times and self._end_times[0] <= now:
            heappop(self._end_times)
        if capacity.concurrent is not None and len(self._end_times) >= capacity.concurrent:
            return False
        if capacity.per_s is not None:
            full_at = max(now, self._bucket_full_at) + 1 / capacity.per_s
            if full_at > now + 1:
                return False
            self._bucket_full_at = full_at
        heappush(self._end_times, now + duration_s)
        return True


def _to_record(row: Row | None) -> IdempotencyRecord | None:
    return None if row is None else IdempotencyRecord(*row)


def _json(body: Mapping[str, object]) -> str:
    return orjson.dumps(body).decode()


def _with_wrong_amount(text: str) -> str:
    body = orjson.loads(text)
    return _json({**body, "amount": body["amount"] + 1} if "amount" in body else body)
