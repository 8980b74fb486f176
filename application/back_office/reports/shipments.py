"""The shipment report: the order lines that were shipped in a range of days."""

from collections.abc import Iterator
from datetime import date
from typing import NamedTuple

from orderwright.application.back_office.reports.period import Period
from orderwright.application.pipeline.order_views import readable, view_of
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.queries.point_in_time import HistoryStore, read_history
from orderwright.domain.bundles import as_ordered
from orderwright.domain.fulfillment import Fulfillment, HandedOver, SentAnyway
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView, order_stream
from orderwright.domain.streams import parse_stream, require_order_id, returns_stream
from orderwright.domain.variations import named_sku


class ShipmentRow(NamedTuple):
    """One order line in a shipped parcel. `line` counts from 1, and `status` is the parcel's current status."""

    date: date
    order_id: str
    parcel: int
    line: int
    line_id: str
    sku: str
    quantity: int
    warehouse: str
    carrier: str
    tracking_number: str
    status: str
    shipped_at: str
    position: int
    shop_order_id: str
    original_order_id: str


def shipment_rows(store: HistoryStore, period: Period) -> Iterator[ShipmentRow]:
    """Yield the period's rows, oldest first. Only one page of parcels is in memory."""
    for page in read_history(store, (HandedOver, SentAnyway), since=period.start, until=period.end):
        streams = {recorded.stream for recorded in page}
        order_ids = set(map(require_order_id, streams))
        streams.update(map(order_stream, order_ids), map(returns_stream, order_ids))
        views = readable(store, order_ids, view_of, streams=streams)
        for recorded in page:
            if view := views.get(require_order_id(recorded.stream)):
                yield from _rows_of_parcel(recorded, view, period)


def _rows_of_parcel(recorded: RecordedEvent, view: OrderView, period: Period) -> Iterator[ShipmentRow]:
    _, order_id, number = parse_stream(recorded.stream)
    parcel = view.fulfillments[number]
    event = recorded.event
    warehouse = parcel.warehouse()
    shown = parcel.as_shipped()
    carrier, tracking = (shown.carrier, shown.tracking or "") if shown.is_numbered else ("", "")
    is_unplanned = isinstance(event, SentAnyway)
    lines = view.placed.lines_by_number()
    contents = (event.units or parcel.last_units) if is_unplanned else parcel.units
    for units in as_ordered(view.placed.bundles, contents):
        yield ShipmentRow(
            date=period.day_of(recorded),
            order_id=decode_id(order_id),
            parcel=number,
            line=units.line,
            line_id=lines[units.line].line_id,
            sku=decode_id(named_sku(lines[units.line])),
            quantity=units.quantity,
            warehouse=warehouse,
            carrier=carrier,
            tracking_number=tracking,
            status=_parcel_status(parcel) if warehouse else "digital",
            shipped_at=period.format_time(event.at),
            position=recorded.position,
            shop_order_id=view.placed.shop_order_id or decode_id(order_id),
            original_order_id=decode_id(view.paid_order_id()) if view.returns.link else "",
        )


def _parcel_status(parcel: Fulfillment) -> str:
    if parcel.sent_anyway:
        return "shipped_after_cancel"
    return "delivered" if parcel.delivered else parcel.undelivered or "in_transit"
