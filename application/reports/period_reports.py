"""The payment, shipment, return and stock reports for a range of days, computed from the events.

Each report is a row type and a function that streams its rows. `REPORTS` lists them by name, with the sales report.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import date
from decimal import Decimal
from itertools import chain
from typing import Any, NamedTuple, get_args

from orderwright.application.concurrency.batches import batches
from orderwright.application.engine.job_queue_repair import read_histories
from orderwright.application.engine.loaded_order import view_of
from orderwright.application.engine.stock_cache import EVENTS_PER_READ, STREAMS_PER_READ
from orderwright.application.ports.store import RecordedEvent, StockStore
from orderwright.application.queries.point_in_time import HistoryStore, read_history
from orderwright.application.reports.period import Period
from orderwright.application.reports.sales import SalesRow, sales_rows
from orderwright.application.reports.shop_refunds import returns_refunded_in_shop
from orderwright.application.returns.queries import replacement_links
from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as order_aggregate
from orderwright.domain import payment as payments
from orderwright.domain import returns
from orderwright.domain import stock as stocks
from orderwright.domain.bundles import as_ordered
from orderwright.domain.fulfillment import Fulfillment, HandedOver, SentAnyway
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import Order, OrderPlaced
from orderwright.domain.payment import Payment
from orderwright.domain.process import OrderView, order_stream
from orderwright.domain.process.core.shop_connection import ShopRefundRecorded
from orderwright.domain.returns import Resolution, ReturnReceived, ReturnSettled
from orderwright.domain.streams import order_id_of, parse_stream, require_order_id, stock_stream, warehouse_and_sku
from orderwright.domain.values import Units, major_units

_PAYMENT_SOURCES: dict[type[Any], str] = {
    payments.Authorized: "checkout",
    payments.CapturedExternally: "provider",
    payments.RefundedExternally: "provider",
    payments.ExternalRefundFailed: "provider",
    payments.Disputed: "provider",
    payments.DisputeDecided: "provider",
}
_RETURN_ACTIONS: Mapping[type, str] = {
    returns.ReturnRequested: "requested",
    returns.ClaimOpened: "claimed",
    returns.ReturnRejected: "rejected",
    returns.ReturnCancelled: "cancelled",
}
_SETTLEMENTS = {Resolution.REFUND: "refunded", Resolution.REPLACE: "replaced", Resolution.NONE: "not_compensated"}
_STOCK_MOVEMENTS = (stocks.StockReceived, stocks.StockShipped, stocks.StockAdjusted, stocks.StockTransferred)


class PaymentRow(NamedTuple):
    """One capture, refund or chargeback, with the amounts that reconciliation compares with the provider's records.

    Amounts are in major units. `payment` and `reference` are the provider's IDs of the payment and the operation.
    """

    date: date
    order_id: str
    type: str
    currency: str
    captured: Decimal
    refunded: Decimal
    charged_back: Decimal
    net: Decimal
    source: str
    payment: str
    reference: str
    recorded_at: str
    position: int


def payment_rows(store: HistoryStore, period: Period) -> Iterator[PaymentRow]:
    """Yield the period's rows, oldest first. Only the payments of one page of events are in memory."""
    for page in read_history(store, get_args(payments.PaymentEvent), since=period.start, until=period.end):
        positions, rows = {recorded.position for recorded in page}, []
        states: defaultdict[str, Payment] = defaultdict(Payment)
        for recorded in store.read({recorded.stream: 0 for recorded in page}):
            before = states[recorded.stream]
            after = states[recorded.stream] = payments.DECIDER.evolve(before, recorded.event)
            if recorded.position in positions:
                rows += [
                    _payment_row(movement, recorded, after, period) for movement in _money_movements(before, after)
                ]
        yield from sorted(rows, key=lambda row: row.position)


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


class ReturnRow(NamedTuple):
    """One order line in a step of a return, such as being requested or being received.

    Amounts are in major units. Only the first row of a settlement has them, so that the columns can be summed.
    `bundle_line_id` is the shop's ID of the bundle's line, if the row is about a single component.
    """

    date: date
    order_id: str
    return_number: int
    action: str
    line: int
    line_id: str
    sku: str
    quantity: int
    reason: str
    warehouse: str
    currency: str
    refund: Decimal
    fee: Decimal
    replacement_id: str
    original_order_id: str
    position: int
    bundle_line_id: str


def return_rows(store: HistoryStore, period: Period) -> Iterator[ReturnRow]:
    """Yield the period's rows, oldest first. Only one page of orders is in memory."""
    types = (*_RETURN_ACTIONS, ReturnReceived, ReturnSettled, ShopRefundRecorded)
    for page in read_history(store, types, since=period.start, until=period.end):
        order_ids = {recorded.stream: order_id_of(recorded.stream) or "" for recorded in page}
        views = {}
        in_shop: dict[int, dict[int, int]] = {}
        for order_id, history in read_histories(store, list(set(order_ids.values()))).items():
            views[order_id] = view_of(order_id, history)
            in_shop |= returns_refunded_in_shop(order_id, history)
        for recorded in page:
            view = views[order_ids[recorded.stream]]
            refunds = in_shop.get(recorded.position, {})
            own = [] if isinstance(recorded.event, ShopRefundRecorded) else [recorded.event.number]
            for number in sorted({*own, *refunds}):
                yield from _rows_of_return_step(recorded, view, number, refunds.get(number, 0), period)


class StockMovementRow(NamedTuple):
    """A SKU's units on hand at one warehouse: `opening + received - shipped + adjusted + transferred = closing`.

    `in_transit` units were on their way to this warehouse at the end of the period.
    """

    warehouse: str
    sku: str
    opening: int = 0
    received: int = 0
    shipped: int = 0
    adjusted: int = 0
    closing: int = 0
    transferred: int = 0
    in_transit: int = 0


def stock_rows(store: HistoryStore, period: Period) -> Iterator[StockMovementRow]:
    """Yield the rows sorted by warehouse and SKU. Memory grows with the number of SKUs, not events.

    The report subtracts the later movements from the current levels, so it does not replay earlier days.
    """
    ledgers, end = _current_ledgers(store.stock), period.end
    totals = {stream: _levels(ledger.stock()) for stream, ledger in ledgers.items()}
    for recorded in chain.from_iterable(read_history(store, _STOCK_MOVEMENTS, since=period.start)):
        if recorded.stream not in ledgers or recorded.version > ledgers[recorded.stream].version:
            continue  # newer than the levels
        row, event, is_later = totals[recorded.stream], recorded.event, recorded.recorded_at > end
        for kind, change in stocks.movements(event).items():
            row["opening"] -= change
            row["closing" if is_later else kind] += -change if is_later or kind == "shipped" else change
        if is_later and isinstance(event, stocks.StockTransferred):
            destination = stock_stream(event.destination, warehouse_and_sku(recorded.stream)[1])
            totals[destination]["in_transit"] -= event.quantity
        elif is_later and isinstance(event, stocks.StockReceived):
            row["in_transit"] += event.transferred
    zeros = {stream for stream, row in totals.items() if not any(row.values())}
    for stream in sorted(totals.keys() - zeros.difference(store.stock.moved_by(zeros, end))):
        warehouse, sku = warehouse_and_sku(stream)
        yield StockMovementRow(warehouse, decode_id(sku), **totals[stream])


class Report(NamedTuple):
    """A report's columns and the function that streams its rows."""

    description: str
    columns: Sequence[str]
    rows: Callable[[HistoryStore, Period], Iterator[Sequence[object]]]


REPORTS: Mapping[str, Report] = {
    "sales": Report("shipments and refunds with tax, country and means of payment", SalesRow._fields, sales_rows),
    "payments": Report("captures, refunds and chargebacks", PaymentRow._fields, payment_rows),
    "shipments": Report("shipped order lines with tracking numbers", ShipmentRow._fields, shipment_rows),
    "returns": Report("returned, refunded and replaced units", ReturnRow._fields, return_rows),
    "stock": Report("opening stock, movements and closing stock", StockMovementRow._fields, stock_rows),
}


class _MoneyMovement(NamedTuple):
    type: str
    payment: str = ""
    captured: int = 0
    refunded: int = 0
    charged_back: int = 0


def _money_movements(before: Payment, after: Payment) -> Iterator[_MoneyMovement]:
    # A sync can record a refund before the capture of the same payment.
    refunded_payments = [refund.payment for refund in after.external_refunds.values()]
    for reference in dict.fromkeys([*after.references(), *refunded_payments]):
        if captured := after.captured_on(reference) - before.captured_on(reference):
            yield _MoneyMovement("capture", reference, captured=captured)
        if refunded := after.refunded_on(reference) - before.refunded_on(reference):
            yield _MoneyMovement("refund" if refunded > 0 else "refund_failed", reference, refunded=refunded)
    if lost := after.taken_back() - before.taken_back():
        yield _MoneyMovement("chargeback" if lost > 0 else "chargeback_reversed", charged_back=lost)


def _payment_row(movement: _MoneyMovement, recorded: RecordedEvent, payment: Payment, period: Period) -> PaymentRow:
    currency, reference = _currency_and_reference(recorded.event, payment)
    return PaymentRow(
        date=period.day_of(recorded),
        order_id=decode_id(require_order_id(recorded.stream)),
        type=movement.type,
        currency=currency,
        captured=major_units(movement.captured, currency),
        refunded=major_units(movement.refunded, currency),
        charged_back=major_units(movement.charged_back, currency),
        net=major_units(movement.captured - movement.refunded - movement.charged_back, currency),
        source=_PAYMENT_SOURCES.get(type(recorded.event), "orderwright"),
        payment=movement.payment,
        reference=reference,
        recorded_at=period.format_time(recorded.recorded_at),
        position=recorded.position,
    )


def _currency_and_reference(event: Any, payment: Payment) -> tuple[str, str]:  # noqa: ANN401 - an event that moved money
    match event:
        case payments.Authorized():
            return event.amount.currency, event.taken
        case payments.CapturedExternally():
            return event.amount.currency, event.payment
        case payments.DisputeDecided():
            return payment.disputes[event.reference].amount.currency, event.reference
        case payments.RefundPending() | payments.RefundRefused() | payments.RefundBounced() | payments.RefundSettled():
            share = payment.refunds[event.number].shares[event.fulfillment_id]
            return share.amount.currency, share.reference
        case _:
            return event.amount.currency, event.reference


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
            sku=decode_id(units.sku),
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


def _rows_of_return_step(
    recorded: RecordedEvent, view: OrderView, number: int, shop_refund: int, period: Period
) -> Iterator[ReturnRow]:
    event = recorded.event
    placed = view.placed
    item, currency = view.returns.require(number), placed.total.currency
    lines = placed.lines_by_number()
    settled = event if isinstance(event, ReturnSettled) and not shop_refund else None
    refund, fee = (settled.refunded.amount, settled.fee) if settled and settled.refunded else (shop_refund, 0)
    in_shop = {"refunded_in_shop": item.settlement.units} if shop_refund and item.settlement else None
    for action, group in (in_shop or _units_by_action(event, item)).items():
        for units in as_ordered(placed.bundles, group):
            bundle = lines.get(lines[units.line].bundle)
            yield ReturnRow(
                date=period.day_of(recorded),
                order_id=decode_id(view.order_id),
                return_number=number,
                action=action,
                line=units.line,
                line_id=lines[units.line].line_id,
                sku=decode_id(units.sku),
                quantity=units.quantity,
                reason=item.reason,
                warehouse=event.warehouse if isinstance(event, ReturnReceived) else item.opened.warehouse,
                currency=currency,
                refund=major_units(refund, currency),
                fee=major_units(fee, currency),
                replacement_id=decode_id(settled.replacement_id) if settled else "",
                original_order_id=decode_id(view.paid_order_id()) if view.returns.link else "",
                position=recorded.position,
                bundle_line_id=bundle.line_id if bundle else "",
            )
            refund = fee = 0


def _units_by_action(event: object, item: returns.Return) -> Mapping[str, Sequence[Units]]:
    match event:
        case ReturnReceived():
            return {"restocked": event.restocked, "written_off": event.written_off}
        case ReturnSettled():
            return {_SETTLEMENTS[event.resolution]: event.units, "already_refunded": event.already_refunded}
        case _:
            return {_RETURN_ACTIONS[type(event)]: item.opened.units}


def _current_ledgers(store: StockStore) -> dict[str, stocks.Ledger]:
    """Return all stock as of one instant, so that both warehouses of a transfer agree."""
    snapshots = store.snapshots(list(store.versions()))
    versions = store.versions()  # read after the snapshots, so that no snapshot is newer
    ledgers = {stream: stocks.Ledger(*snapshots.get(stream, (None, 0))) for stream in versions}
    for batch in batches(versions, STREAMS_PER_READ):
        behind = batch
        while behind:
            found = store.events({stream: ledgers[stream].version for stream in behind}, EVENTS_PER_READ)
            for stream, events in found.items():
                for event in events[: versions[stream] - ledgers[stream].version]:
                    ledgers[stream].apply(event)
            behind = [stream for stream in found if ledgers[stream].version < versions[stream]]
    return ledgers


def _levels(stock: stocks.Stock) -> Counter[str]:
    in_transit = sum(item.outstanding for item in stock.incoming.values() if item.origin)
    return Counter(opening=stock.on_hand, closing=stock.on_hand, in_transit=in_transit)
