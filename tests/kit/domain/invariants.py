"""Invariants of orders, payments and stock, checked after every simulated step."""

from collections import Counter
from collections.abc import Mapping, Sequence

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import payment as payments
from orderwright.domain import stock as stocks
from orderwright.domain.process import (
    OrderView,
    Policy,
    failures,
    fulfillment_id,
    fulfillment_stream,
    payment_stream,
    stock_stream,
)
from orderwright.domain.process.accounts.capture_amounts import value_handed_over

PICKING = (fulfillments.LabelStarted, fulfillments.HandOverStarted)
STARTED = (payments.AuthorizationStarted, payments.CaptureStarted, payments.VoidStarted, payments.RefundStarted)
NEW_WORK = (*PICKING, orders.FulfillmentPlanned, payments.AuthorizationStarted)
ENDED = (
    payments.Authorized,
    payments.AuthorizationDeclined,
    payments.Captured,
    payments.CaptureFailed,
    payments.Voided,
    payments.VoidFailed,
    payments.Refunded,
    payments.OperationNotDone,
)
Log = Mapping[str, Sequence[object]]


def check_change(view: OrderView, stream: str, event: object) -> None:
    """Check that `event` is allowed in the order's current state."""
    order = view.order
    if isinstance(event, NEW_WORK):
        assert not failures(view, Policy()), f"{stream}: {event} while blocked by a dead letter"
    _check_payment_preconditions(view, stream, event)
    if isinstance(event, (*PICKING, orders.FulfillmentPlanned)):
        pauses_backorders = isinstance(event, orders.FulfillmentPlanned) and not event.assignments
        assert not order.holds or pauses_backorders, f"{stream}: {event} while held"
        assert not order.cancelling, f"{stream}: {event} while being cancelled"
    if isinstance(event, orders.LinesCancelled):
        assert event.units, "a cancellation of nothing"
    if isinstance(event, orders.CancellationRequested):
        assert order.to_plan() or order.assignments, "cancellation of an already cancelled order"
    if isinstance(event, fulfillments.HandedOver):
        parcel = view.fulfillments[int(stream.rpartition("+")[2])]
        assert not parcel.stood_down, f"{stream}: handed over after it was cancelled"
    if order.closed:
        assert not isinstance(event, (*PICKING, orders.CancellationRequested, *STARTED[:3])), f"{event} after the close"


def _check_payment_preconditions(view: OrderView, stream: str, event: object) -> None:
    if isinstance(event, PICKING):
        assert not (view.payment.open and view.payment.open.unknown), f"{stream}: {event} with an unknown payment"
    if isinstance(event, (*PICKING, fulfillments.HandedOver)):
        assert view.payment.authorized, f"{stream}: {event} without an authorization"
    # A paid preorder is authorized at once, for no amount, so that it can reserve its units.
    authorizes_money = isinstance(event, payments.AuthorizationStarted) and event.amount.amount
    if (authorizes_money or isinstance(event, orders.FulfillmentPlanned)) and view.order.placed:
        nothing_to_plan = not view.order.to_plan()
        assert nothing_to_plan or event.at >= (view.order.placed.not_before or event.at), (
            f"{stream}: {event} before the preorder date"
        )


def check_order(view: OrderView, log: Log) -> None:
    """Check the lines, payment and parcels of one order."""
    _check_lines(view)
    _check_money(view)
    _check_operations(log.get(payment_stream(view.order_id), ()))
    _check_parcels(view, log)


def _check_lines(view: OrderView) -> None:
    order = view.order
    if order.placed is None:
        return
    parts: Counter[int] = Counter()
    assigned = [units for assignment in order.assignments for units in assignment.units]
    for units in [*order.cancelled, *assigned, *(b.units for b in order.backorders), *order.unplanned()]:
        parts[units.line] += units.quantity
    assert all(units.quantity > 0 for units in [*order.cancelled, *assigned, *order.unplanned()])
    assert parts == Counter({line.number: line.quantity for line in order.placed.lines})
    kept = {assignment.fulfillment_id for assignment in order.assignments}
    for number, parcel in view.fulfillments.items():
        assert parcel.stood_down == (fulfillment_id(view.order_id, number) not in kept)
        assert not (parcel.stood_down and parcel.past_pivot())


def _check_money(view: OrderView) -> None:
    payment = view.payment
    unshipped = payment.captured.get(fulfillment_id(view.order_id, 0))
    captured, authorized = payment.captured_total(), payment.authorized.amount if payment.authorized else 0
    voided = payment.voided.amount if payment.voided else 0
    assert captured + voided <= authorized
    if captured:
        assert captured - (unshipped.amount if unshipped else 0) <= value_handed_over(view).amount
    for key in payment.captured.keys() - {fulfillment_id(view.order_id, 0)}:
        assert payment.refundable(key) >= 0
        assert view.fulfillments[int(key.rpartition("+")[2])].handed_over


def _check_operations(events: Sequence[object]) -> None:
    """Check that payment operations never overlap and that no parcel is captured twice."""
    is_open, key = False, ""
    for event in events:
        if isinstance(event, payments.Captured) and event.key == key:
            continue  # another parcel in the same capture
        key = event.key if isinstance(event, payments.Captured) else ""
        if isinstance(event, STARTED):
            assert not is_open, f"{event} while another is open"
            is_open = True
        elif isinstance(event, payments.RefundRefused):
            is_open = False  # also follows RefundBounced, when no operation is open
        elif isinstance(event, ENDED):
            assert is_open, f"{event} without an open operation"
            is_open = False
    captures = Counter(event.fulfillment_id for event in events if isinstance(event, payments.Captured))
    assert all(count == 1 for count in captures.values()), "a parcel was captured twice"


def _check_parcels(view: OrderView, log: Log) -> None:
    for number in view.fulfillments:
        events = log[fulfillment_stream(view.order_id, number)]
        stood_down = [type(event) for event in events].count(fulfillments.StoodDown)
        handed_over = [type(event) for event in events].count(fulfillments.HandedOver)
        assert stood_down + handed_over <= 1


def check_stock(log: Log, views: Mapping[str, OrderView]) -> None:
    """Check that stock is conserved and that allocations, shipments and backorders match the orders."""
    expected_allocations: Counter[tuple[str, str]] = Counter()
    sent: Counter[tuple[str, str]] = Counter()
    waiting: Counter[tuple[str, str]] = Counter()
    for view in views.values():
        expected_allocations.update(_units_of(view, handed_over=False))
        sent.update(_units_to_deduct(view))
        for backorder in view.order.backorders:
            stream = stock_stream(backorder.warehouse, backorder.units.sku)
            waiting[stream, view.order_id] += backorder.units.quantity
    allocations: Counter[tuple[str, str]] = Counter()
    queued: Counter[tuple[str, str]] = Counter()
    shipped: Counter[tuple[str, str]] = Counter()
    for stream in (name for name in log if name.startswith("stock-")):
        stock = stocks.fold(log[stream])  # type: ignore[arg-type]
        check_ledger(log[stream], stock)
        allocations.update({(stream, key): quantity for key, quantity in stock.allocations.items()})
        queued.update({(stream, key): n - stock.claim_of(key).reserved for key, n in stock.backorders.items()})
        for event in log[stream]:
            if isinstance(event, stocks.StockShipped):
                shipped[stream, event.fulfillment_id] += event.quantity
    assert allocations == expected_allocations
    assert shipped == sent
    assert queued == waiting


def _units_to_deduct(view: OrderView) -> Counter[tuple[str, str]]:
    """Count the units that left, planned or not, except those that a person was asked to write off."""
    quantities = _units_of(view, handed_over=True)
    for number, parcel in view.fulfillments.items():
        undeducted = [units for check in parcel.checks if check.cause == "undeducted" for units in check.units]
        accepted = parcel.accepted.units if parcel.accepted else ()  # counted in the parcel in which they left
        for sign, part in ((1, parcel.sent), (-1, undeducted), (-1, accepted)):
            for units in part:
                key = stock_stream(parcel.created.warehouse, units.sku), fulfillment_id(view.order_id, number)
                quantities[key] += sign * units.quantity
    return quantities


def _units_of(view: OrderView, *, handed_over: bool) -> Counter[tuple[str, str]]:
    """Count the shipped or unshipped assigned units by stock stream and fulfillment."""
    quantities: Counter[tuple[str, str]] = Counter()
    sent = {fulfillment_id(view.order_id, number) for number, parcel in view.fulfillments.items() if parcel.handed_over}
    for assignment in view.order.assignments:
        if assignment.warehouse and (assignment.fulfillment_id in sent) == handed_over:
            for units in assignment.units:
                quantities[stock_stream(assignment.warehouse, units.sku), assignment.fulfillment_id] += units.quantity
    return quantities


def check_ledger(events: Sequence[object], stock: stocks.Stock) -> None:
    """Check that the totals match the events and that stock is not overallocated."""
    received = sum(e.quantity for e in events if isinstance(e, stocks.StockReceived | stocks.StockAdjusted))
    shipped = sum(e.quantity for e in events if isinstance(e, stocks.StockShipped))
    assert stock.on_hand == received - shipped
    assert 0 <= stock.allocated <= stock.on_hand
    assert stock.allocated == sum(stock.allocations.values())
    assert stock.backordered == sum(stock.backorders.values())
    assert all(quantity > 0 for quantity in stock.allocations.values())
    assert all(quantity >= 0 for quantity in stock.backorders.values())
