"""The movements report: every receipt and repayment, inside and outside the gateway."""

from collections.abc import Iterator, Sequence
from datetime import date
from decimal import Decimal
from functools import partial
from typing import Any, NamedTuple, get_args

from orderwright.application.back_office.reports.outside_journal import OUTSIDE_EVENTS, Entry
from orderwright.application.back_office.reports.payments import PaymentRow, gateway_rows
from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.reshipped_cash import related_entries
from orderwright.application.back_office.reports.sales import ORDERS_PER_READ
from orderwright.application.pipeline.order_views import readable
from orderwright.application.pipeline.ports.encryption import Decryptor
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.queries.event_view import REDACTED
from orderwright.application.pipeline.queries.point_in_time import HistoryStore, read_history
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.payment import AuthorizationStarted, CaptureStarted, PaymentEvent
from orderwright.domain.process import AwaitedPaymentReceived, BankDetailsRecorded, OrderView, RecordedPaymentReversed
from orderwright.domain.streams import payment_stream, require_order_id
from orderwright.domain.values import major_units

MAX_PENDING_EVENTS = 100_000  # limits the memory for the rows of later pages

_GATEWAY_EVENTS = set(get_args(PaymentEvent)) - {AuthorizationStarted, CaptureStarted}  # these two move no money
_EVENTS = frozenset[type[Any]]({*OUTSIDE_EVENTS, *_GATEWAY_EVENTS})


class MovementRow(NamedTuple):
    """Money that arrived or went back, in major units. `payment` and `reference` are the gateway's IDs."""

    date: date
    order_id: str
    type: str
    payment_method: str
    currency: str
    received: Decimal
    returned: Decimal
    net: Decimal
    payment: str
    reference: str
    original_order_id: str
    recorded_at: str
    position: int
    bank_date: str = ""
    bank_reference: str = ""


def movement_rows(store: HistoryStore, period: Period, *, decryptor: Decryptor = REDACTED) -> Iterator[MovementRow]:
    """Yield the period's rows, oldest first. Without a `decryptor`, the bank references are redacted.

    The report reads an order at its first event in the period, and keeps the rows of its later events in memory. It
    reads the order again only if those rows exceeded the memory limit, or if an event committed after the first read.
    """
    pending: dict[int, list[MovementRow]] = {}

    def add_rows(page: Sequence[RecordedEvent], order_id: str, history: list[RecordedEvent]) -> None:
        history = sorted(history, key=lambda recorded: recorded.position)
        last = history[-1] if len(pending) < MAX_PENDING_EVENTS else page[-1]
        positions = range(page[0].position, last.position + 1)
        pending.update(_rows_by_position(store, order_id, history, positions, period, decryptor=decryptor))

    for page in read_history(store, _EVENTS, since=period.start, until=period.end):
        order_ids = {require_order_id(recorded.stream) for recorded in page if recorded.position not in pending}
        for batch in batches(order_ids, ORDERS_PER_READ):
            readable(store, batch, partial(add_rows, page))
        for recorded in page:
            yield from pending.pop(recorded.position, ())  # the order can be damaged, or lost in a failover


def _rows_by_position(
    store: HistoryStore,
    order_id: str,
    history: Sequence[RecordedEvent],
    positions: range,
    period: Period,
    *,
    decryptor: Decryptor,
) -> dict[int, list[MovementRow]]:
    """Return a list of rows, which can be empty, for each of the report's events within `positions` and the period."""
    start = period.start
    end = period.end
    rows: dict[int, list[MovementRow]] = {
        recorded.position: []
        for recorded in history
        if type(recorded.event) in _EVENTS and recorded.position in positions and start <= recorded.recorded_at <= end
    }
    stream = payment_stream(order_id)
    payment_events = [recorded for recorded in history if recorded.stream == stream]
    for row in gateway_rows(payment_events, rows, period):
        rows[row.position].append(_gateway_row(row))
    bank_details = {each.meta.command_id: each.event for each in history if isinstance(each.event, BankDetailsRecorded)}
    for recorded, view, entry in related_entries(store, order_id, history):
        if recorded.position in rows:
            movement = _outside_row(entry, recorded, view, period)
            details = bank_details.get(_payment_of(recorded, history).meta.command_id)
            if details and entry.received:
                reference = decryptor.decrypt_note(details.note) if details.note else ""
                movement = movement._replace(bank_date=str(details.bank_date or ""), bank_reference=reference)
            rows[recorded.position].append(movement)
    return rows


def _payment_of(recorded: RecordedEvent, history: Sequence[RecordedEvent]) -> RecordedEvent:
    """Return the payment that this event reverses, or else the event itself."""
    if not isinstance(recorded.event, RecordedPaymentReversed):
        return recorded
    payments = [each for each in history if isinstance(each.event, AwaitedPaymentReceived)]
    return payments[recorded.event.number - 1]


def _gateway_row(row: PaymentRow) -> MovementRow:
    return MovementRow(
        date=row.date,
        order_id=row.order_id,
        type=row.type,
        payment_method="gateway",
        currency=row.currency,
        received=row.captured,
        returned=row.refunded + row.charged_back,
        net=row.net,
        payment=row.payment,
        reference=row.reference,
        original_order_id="",
        recorded_at=row.recorded_at,
        position=row.position,
    )


def _outside_row(entry: Entry, recorded: RecordedEvent, view: OrderView, period: Period) -> MovementRow:
    currency = view.placed.total.currency
    kind = "receipt" if entry.received else "repayment"
    return MovementRow(
        date=period.day_of(recorded),
        order_id=decode_id(view.order_id),
        type=kind if entry.received + entry.returned > 0 else f"{kind}_reversed",
        payment_method=entry.means,
        currency=currency,
        received=major_units(entry.received, currency),
        returned=major_units(entry.returned, currency),
        net=major_units(entry.received - entry.returned, currency),
        payment="",
        reference="",
        original_order_id=decode_id(view.paid_order_id()) if view.returns.link else "",
        recorded_at=period.format_time(recorded.recorded_at),
        position=recorded.position,
    )
