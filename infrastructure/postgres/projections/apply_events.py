"""Applies a batch of events to a projection, stopping at the first event that cannot be applied.

If a batch fails, this module rolls the batch back and uses bisection to find the failing event. It applies all events
that precede the failing event. A built-in projection does not stop at an event of an order, but sets that order aside
(see `set_aside`). It does stop at a database error that no data causes, such as a missing privilege.

A temporary error, such as a lost connection, does not start this search. This module raises the error, so that the
caller can retry the batch.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby
from traceback import format_tb

import psycopg

from orderwright.application.pipeline.damaged_orders import DamagedOrder
from orderwright.application.pipeline.projections.envelope import EventEnvelope, Undecodable
from orderwright.application.pipeline.projections.projection import Projection
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.user_calls.calls import log_user_exception, run_user_code
from orderwright.application.support.user_calls.failures import is_interrupt, message_of
from orderwright.domain.errors import OrderwrightError
from orderwright.domain.streams import order_id_of
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.projections import set_aside
from orderwright.infrastructure.postgres.projections.event_pages import EventPageReader
from orderwright.infrastructure.postgres.projections.row_store import PostgresRowStore
from orderwright.infrastructure.postgres.projections.set_aside import Entry, OrderProjection, order_of

log = get_logger()

_TRANSIENT_ERRORS = (psycopg.OperationalError, psycopg.InterfaceError, MemoryError)
_DATA_ERRORS = (psycopg.DataError, psycopg.IntegrityError, psycopg.errors.ProgramLimitExceeded)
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
    if not isinstance(model, OrderProjection):
        return _apply(connection, model, relevant, {})
    current = set_aside.without_set_aside(connection, model, relevant)
    damaged = _undecodable_orders(current)
    stop = _apply(connection, model, current, damaged)
    if damaged:
        set_aside.save(connection, model, damaged.values())
        reason = next(iter(damaged.values())).reason
        log.error("projection.orders_set_aside", projection=model.name, orders=len(damaged), reason=reason)
    return stop


def take_up(
    connection: Connection, model: Projection, pages: EventPageReader, *, up_to: int, partition: int, partitions: int
) -> bool:
    """Retry some of a partition's set-aside orders in the caller's transaction. Return whether any is current again."""
    if not isinstance(model, OrderProjection):
        return False
    positions = set_aside.remove_for_retry(connection, model, partition=partition, partitions=partitions)
    missed = pages.read_orders(connection, positions, up_to=up_to) if positions else []
    damaged = []
    for _, group in groupby(missed, order_of):
        events = list(group)
        if error := _attempt(connection, model.for_missed_events(up_to), events):
            damaged.append(_entry(events[0], error))
    set_aside.save(connection, model, damaged)
    return len(damaged) < len(positions)


def is_transient(error: BaseException) -> bool:
    """Return whether the same events may succeed in another attempt."""
    return isinstance(error, _TRANSIENT_ERRORS) and not isinstance(error, psycopg.errors.ProgramLimitExceeded)


def _apply(
    connection: Connection, model: Projection, events: Sequence[EventEnvelope], damaged: dict[str, Entry]
) -> Stop | None:
    """Apply the events, except those of the `damaged` orders, to which this function adds."""
    if damaged:
        events = [envelope for envelope in events if order_of(envelope) not in damaged]
    error = _attempt(connection, model, events) if events else None
    if error is None:
        return None
    if len(events) > 1:
        middle = len(events) // 2
        stop = _apply(connection, model, events[:middle], damaged)
        return stop or _apply(connection, model, events[middle:], damaged)
    (envelope,) = events
    is_caused_by_data = isinstance(error, _DATA_ERRORS) or not isinstance(error, psycopg.Error)
    if isinstance(model, OrderProjection) and order_of(envelope) and is_caused_by_data:
        damaged[envelope.subject] = _entry(envelope, error)
        return None
    if envelope.kind is Undecodable:
        return _stop(envelope, envelope.event)
    _log_failure(model, envelope, error)
    return _stop(envelope, error)


def _attempt(connection: Connection, model: Projection, events: Sequence[EventEnvelope]) -> BaseException | None:
    """Apply all of the events, or none and return the error."""
    for envelope in events:
        if envelope.kind is Undecodable:
            return _decoding_error(envelope)
    try:
        with connection.transaction():
            run_user_code(lambda: model.apply(PostgresRowStore(connection), events))
    except BaseException as error:
        if is_interrupt(error) or is_transient(error):
            raise
        return error
    return None


def _undecodable_orders(events: Sequence[EventEnvelope]) -> dict[str, Entry]:
    """Return an entry for each order with an undecodable event. Bisection would be slow if there are thousands."""
    undecodable = {order_of(envelope): envelope for envelope in reversed(events) if envelope.kind is Undecodable}
    first = {order_of(envelope): envelope for envelope in reversed(events)} if undecodable else {}
    return {
        order_id: _entry(first[order_id], _decoding_error(envelope))
        for order_id, envelope in undecodable.items()
        if order_id
    }


def _decoding_error(envelope: EventEnvelope) -> DamagedOrder:
    return DamagedOrder(envelope.subject, str(envelope.event), position=envelope.position)


def _entry(first_missed: EventEnvelope, error: BaseException) -> Entry:
    """Describe a damaged order. The messages of foreign errors are omitted, because they can quote event data."""
    if not isinstance(error, DamagedOrder):
        cause = str(error) if isinstance(error, OrderwrightError) else type(error).__name__
        error = DamagedOrder(first_missed.subject, f"its events cannot be applied ({cause})")
    reason = str(error)[:_MAX_REASON_LENGTH]
    return Entry(first_missed.subject, first_missed.position, first_missed.at, reason)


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
