"""The shipment report: the order lines that were shipped in a range of days."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from datetime import date
from typing import NamedTuple

from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.returns.queries import replacement_links
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.queries.point_in_time import HistoryStore, read_history
from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as order_aggregate
from orderwright.domain.bundles import as_ordered
from orderwright.domain.fulfillment import Fulfillment, HandedOver, SentAnyway
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import Order, OrderPlaced
from orderwright.domain.process import order_stream
from orderwright.domain.streams import parse_stream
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
        parcels: defaultdict[str, Fulfillment] = defaultdict(Fulfillment)
        for recorded in store.read({recorded.stream: 0 for recorded in page}):
            parcels[recorded.stream] = fulfillments.DECIDER.evolve(parcels[recorded.stream], recorded.event)
        order_ids = {parcel.created.order_id for parcel in parcels.values() if parcel.created}
        orders = _orders(store, order_ids)
        links = replacement_links(store, orders.values())
        for recorded in page:
            yield from _rows_of_parcel(recorded, parcels[recorded.stream], orders, links, period)


def _orders(store: HistoryStore, order_ids: set[str]) -> dict[str, OrderPlaced]:
    """Return the orders by encoded ID."""
    states: defaultdict[str, Order] = defaultdict(Order)
    for recorded in store.read({order_stream(order_id): 0 for order_id in order_ids}):
        states[recorded.stream] = order_aggregate.evolve(states[recorded.stream], recorded.event)
    return {order.placed.order_id: order.placed for order in states.values() if order.placed}


def _rows_of_parcel(
    recorded: RecordedEvent,
    parcel: Fulfillment,
    orders: Mapping[str, OrderPlaced],
    links: Mapping[str, RecordedEvent],
    period: Period,
) -> Iterator[ShipmentRow]:
    _, order_id, number = parse_stream(recorded.stream)
    event = recorded.event
    warehouse = parcel.warehouse()
    shown = parcel.as_shipped()
    carrier, tracking = (shown.carrier, shown.tracking or "") if shown.is_numbered else ("", "")
    is_unplanned = isinstance(event, SentAnyway)
    lines = orders[order_id].lines_by_number()
    contents = (event.units or parcel.last_units) if is_unplanned else parcel.units
    for units in as_ordered(orders[order_id].bundles, contents):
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
            shop_order_id=orders[order_id].shop_order_id or decode_id(order_id),
            original_order_id=decode_id(links[order_id].event.paid_order_id) if order_id in links else "",
        )


def _parcel_status(parcel: Fulfillment) -> str:
    if parcel.sent_anyway:
        return "shipped_after_cancel"
    return "delivered" if parcel.delivered else parcel.undelivered or "in_transit"
