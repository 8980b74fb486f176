"""Handle the jobs of an order that cannot be loaded, because reading its events fails or crashes the worker.

The worker either schedules each job for a retry or moves the job to the dead-letter queue. For a job in the dead-letter
queue, the worker also tries to store a `StepFailed` event. That event stops the processing of the order until an
operator intervenes, for example by running `orderwright dlq retry`.
"""

from collections.abc import Iterable
from datetime import datetime

from orderwright.application.engine.order_runner import Inputs, failure_disposition
from orderwright.application.engine.retry import MAX_CRASHES, GiveUp, Retry
from orderwright.application.ports.store import AppendRequest, EventReader, Meta
from orderwright.domain.errors import Poison
from orderwright.domain.process import StepFailed, process_stream
from orderwright.domain.process.core.jobs import Job

MAX_DEAD_LETTER_CRASHES = 3


def crashes_on_load(inputs: Inputs) -> bool:
    """Return whether several attempts to dead-letter a job in the normal way also crashed the worker."""
    return any(job.crashes > MAX_CRASHES + MAX_DEAD_LETTER_CRASHES for job in inputs.to_start)


def quarantine_request(
    reader: EventReader, order_id: str, decisions: Iterable[tuple[Job, Retry | GiveUp]], *, now: datetime, actor: str
) -> AppendRequest:
    """Build the append request that reschedules or dead-letters these jobs. Raises `StoreUnavailable`."""
    pairs = list(decisions)
    failed = [_step_failed(job, decision, now) for job, decision in pairs if isinstance(decision, GiveUp)]
    stream = process_stream(order_id)
    version = _stream_version(reader, stream) if failed else None
    cause = pairs[0][0]
    return AppendRequest(
        lock=order_id,
        expected={} if version is None else {stream: version},
        events=() if version is None else [(stream, event) for event in failed],
        meta=Meta(command_id=f"set aside:{cause.key}@{cause.epoch}", correlation_id=order_id, actor=actor),
        settled=[failure_disposition(decision, job) for job, decision in pairs],
    )


def _step_failed(job: Job, decision: GiveUp, now: datetime) -> StepFailed:
    key = job.key
    return StepFailed(
        step=key.step,
        part=key.part,
        ordinal=key.ordinal,
        attempts=job.attempts,
        reason=decision.reason,
        at=now,
        unknown=decision.unknown,
    )


def _stream_version(reader: EventReader, stream: str) -> int | None:
    try:
        return len(reader.read({stream: 0}))
    except Poison:
        return None
