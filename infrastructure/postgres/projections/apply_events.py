"""Applies a batch of events to a projection, stopping at the first event that cannot be applied.

If a batch fails, this module rolls the batch back and uses bisection to find the failing event. It applies all events
that precede the failing event.

A temporary error, such as a lost connection, does not start this search. This module raises the error, so that the
caller can retry the batch.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from traceback import format_tb

import psycopg

from orderwright.application.pipeline.projections.envelope import EventEnvelope, Undecodable
from orderwright.application.pipeline.projections.projection import Projection
from orderwright.application.support.user_calls.calls import log_user_exception, run_user_code
from orderwright.application.support.user_calls.failures import is_interrupt, message_of
from orderwright.domain.errors import OrderwrightError
from orderwright.domain.streams import order_id_of
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.projections.row_store import PostgresRowStore

_TRANSIENT_ERRORS = (psycopg.OperationalError, psycopg.InterfaceError, MemoryError)
_MAX_REASON_LENGTH = 500
_MAX_FRAMES = 30


@dataclass(frozen=True, slots=True, kw_only=True)
class Stop:
    """The event at which a projection stopped, and the reason."""

    position: int
    stream: str
    reason: str
    traceback: str


def apply(connection: Connection, model: Projection, events: Sequence[EventEnvelope]) -> Stop | None:
    """Apply the events in the model's categories, inside the caller's transaction."""
    relevant = [envelope for envelope in events if envelope.category in model.categories]
    if Undecodable not in {envelope.kind for envelope in relevant}:
        return _apply(connection, model, relevant)
    index = next(index for index, envelope in enumerate(relevant) if envelope.kind is Undecodable)
    return _apply(connection, model, relevant[:index]) or _stop(relevant[index], relevant[index].event)


def is_transient(error: BaseException) -> bool:
    """Return whether the same events may succeed in another attempt."""
    return isinstance(error, _TRANSIENT_ERRORS) and not isinstance(error, psycopg.errors.ProgramLimitExceeded)


def _apply(connection: Connection, model: Projection, events: Sequence[EventEnvelope]) -> Stop | None:
    if not events:
        return None
    try:
        with connection.transaction():
            run_user_code(lambda: model.apply(PostgresRowStore(connection), events))
    except BaseException as error:
        if is_interrupt(error) or is_transient(error):
            raise
        if len(events) == 1:
            _log_failure(model, events[0], error)
            return _stop(events[0], error)
        middle = len(events) // 2
        return _apply(connection, model, events[:middle]) or _apply(connection, model, events[middle:])
    return None


def _log_failure(model: Projection, envelope: EventEnvelope, error: BaseException) -> None:
    order_id = order_id_of(envelope.stream) or getattr(envelope.event, "order_id", None)
    log_user_exception(
        "a projection raised an exception", error, projection=model.name, position=envelope.position, order_id=order_id
    )


def _stop(envelope: EventEnvelope, error: BaseException) -> Stop:
    """Describe a failure. Database error details are omitted because they contain whole rows."""
    message = str(error) if isinstance(error, OrderwrightError) else f"{type(error).__name__}: {message_of(error)}"
    if isinstance(error, psycopg.Error):
        message = f"{type(error).__name__}: {error.diag.message_primary or 'refused'}"
    message = message[:_MAX_REASON_LENGTH].replace("\0", "").encode(errors="replace").decode()  # storable as text
    kind = "" if envelope.kind is Undecodable else f"{envelope.kind.__name__} in "
    reason = (
        f"{kind}{envelope.stream} (event {envelope.version} of the stream, position {envelope.position}): {message}"
    )
    frames = "".join(format_tb(error.__traceback__, limit=-_MAX_FRAMES))
    traceback = frames and f"Traceback (most recent call last):\n{frames}{message}"
    return Stop(position=envelope.position, stream=envelope.stream, reason=reason, traceback=traceback)
