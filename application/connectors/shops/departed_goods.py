"""Record that an order's goods have left without Orderwright, because the shop has completed or shipped them.

A parcel that staff could have shipped leaves as it is. All other units leave in one new parcel that needs no label, so
the sale counts like any other. That parcel deducts a SKU only if no later count or opening stock already omits its units.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from msgspec import structs

from orderwright.application.back_office.orders.commands import ReleaseOrder
from orderwright.application.back_office.shipping.commands import ShipParcel
from orderwright.application.connectors.shops import shipments
from orderwright.application.connectors.shops.api import OrderSnapshot, Shipment
from orderwright.application.connectors.shops.draft import Draft
from orderwright.application.pipeline.commands.command import CommandContext, OrderCommand, Transition, with_skus
from orderwright.application.pipeline.commands.result import Effect
from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process import OrderView
from orderwright.domain.process.accounts.capture_amounts import outstanding_value
from orderwright.domain.process.core.check_requests import request_check
from orderwright.domain.process.core.context import Changes, on_fulfillment, on_order, on_stock
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.core.shop_connection import STATUS_HOLD, ShopOrderRead, ShopShipment
from orderwright.domain.process.core.warehouse_selection import WarehouseSetup
from orderwright.domain.process.payments.steps import begin_authorize
from orderwright.domain.process.shops.changes import (
    can_still_ship,
    conflict_key,
    departure_questions,
    has_shipped,
    is_completed_in_shop,
    unshipped_physical_units,
)
from orderwright.domain.process.stock.backorders import update_queues
from orderwright.domain.process.stock.parcel_contents import withdraw_parcel
from orderwright.domain.process.stock.sourcing import candidate_warehouses
from orderwright.domain.streams import fulfillment_id, stock_stream
from orderwright.domain.values import Units, add_units, by_line, by_sku, common_units, subtract_units, take_sku


@dataclass(frozen=True, kw_only=True)
class ConfirmGoodsLeft(OrderCommand):
    """Record that the goods have left which the connected shop shows as shipped, with the shop's tracking numbers.

    This command buys no label and moves no money.
    """

    operation = "goods-left"
    records = (fulfillments.HandedOver,)
    reads_new_stock = True
    doubts_repetition = False

    def stock_streams(self, view: OrderView) -> set[str]:
        return {name for number in view.unshipped_parcels() for name in view.parcel_stock(number)}

    def new_skus(self, view: OrderView) -> set[str]:
        return unshipped_skus(view)

    def decide(self, view: OrderView, context: CommandContext) -> Changes:
        draft = without_question_holds(view, context)
        questions = departure_questions(view)
        confirmed = [conflict.shipment for conflict in questions.values() if conflict.shipment]
        if is_completed_in_shop(view):
            confirmed.append(ShopShipment(id="", at=_completed_at(context)))
        for shipment in confirmed:
            _record(draft, shipment, left_by=None)  # the goods may have left after the shop showed that
        cancelled = _cancelled_units(draft, confirmed)
        _ask_to_count_cancelled(draft, cancelled)
        expected = Counter({line.id: line.quantity - line.refunded for line in draft.last_read.lines})
        if expected <= draft.kept():  # otherwise cancelled goods may have left, and the conflict stops their refund
            for number in view.process.shop.unresolved():
                if conflict_key(number) in questions:
                    draft.resolve(number)
        elif any(shipment.units is None for shipment in confirmed):
            _report_extra_units(draft, expected - draft.kept() - draft.totals(cancelled))
        return draft.changes

    def effect(self, change: Transition) -> Effect:
        before = open_units(change.before.order, change.before.handed_over())
        remaining = open_units(change.after.order, change.after.handed_over())
        return Effect(units=with_skus(change.before, by_line(subtract_units(before, remaining))))


def without_question_holds(view: OrderView, context: CommandContext) -> Draft:
    """Release the holds that ask whether the goods have left. Raise `CommandRefused` if there is none."""
    last_read = view.process.shop.last_read
    questions = departure_questions(view)
    if not (last_read and questions):
        raise CommandRefused("the order has no open question whether its goods have left; review its current items")
    draft = Draft(view, last_read, context)
    for conflict in questions.values():
        draft.run(ReleaseOrder, name=conflict.hold)
    return draft


def unshipped_skus(view: OrderView) -> set[str]:
    return {units.sku for units in open_units(view.order, view.handed_over())}


def is_certain(draft: Draft, order: OrderSnapshot) -> bool:
    """Return whether the shop's completion shows that goods have left which nobody has begun to ship here.

    Some plugins complete every order at its payment, so a delivery counts only with a tracking number, and a pickup
    only if it was completed later. With several parcels, a completion may mean only the first. After a refund, it is
    unknown which units have left.
    """
    view = draft.view
    if not shipments.is_newly_completed(draft, order):
        return False
    parcels = list(view.unshipped_parcels().values())
    is_begun = has_shipped(view) or len(parcels) > 1 or any(each.picking or each.open for each in parcels)
    is_changing = view.order.cancelling or view.order.editing or view.order.backorders
    is_in_doubt = order.refunded or order.payment_warnings or view.order.holds.keys() - {STATUS_HOLD}
    if not can_still_ship(view) or is_begun or is_changing or is_in_doubt:
        return False
    is_collected = view.placed.service is orders.Service.PICK_UP and not order.is_completed_at_checkout
    if not order.shipments:
        return order.is_sold_in_person or is_collected
    shipment, *others = order.shipments
    is_ours = draft.last_read.status in shipments.ACTIVE  # otherwise another location may have shipped it
    is_whole = not others and (not shipment.units or dict(shipment.units) == dict(+draft.to_ship()))
    return is_ours and is_whole and bool(shipment.tracking or is_collected)


def follow(draft: Draft, order: OrderSnapshot, *, counter_warehouse: str) -> None:
    """Record the departure that `is_certain` has found. If that is refused, `follow_shipments` asks an operator."""
    left_at = order.completed_at or order.updated_at
    shipment = shipments.as_stored(draft, order, order.shipments[0] if order.shipments else Shipment(id=""), left_at)
    attempt = Draft(draft.view, draft.last_read, draft.context)
    savepoint = draft.context.stock.savepoint()
    try:
        counter = counter_warehouse if order.is_sold_in_person else ""
        _record(attempt, shipment, counter, left_by=shipment.at, is_in_person=order.is_sold_in_person)
    except CommandRefused:
        draft.context.stock.roll_back(savepoint)
    else:
        draft.add(attempt.changes)


def _completed_at(context: CommandContext) -> datetime:
    """Return when the shop last changed the order to completed."""
    completed_at = context.now
    for read in reversed(context.recorded(ShopOrderRead)):
        if read.status != "completed":
            break
        completed_at = read.modified_at
    return completed_at


def _record(
    draft: Draft, shipment: ShopShipment, counter: str = "", *, left_by: datetime | None, is_in_person: bool = False
) -> None:
    """Hand over the shipment's unshipped goods. The shop already knows, so it gets no report. Raises `CommandRefused`."""
    view = draft.view
    context = draft.context
    is_at_service = any(parcel.open or (parcel.picking and parcel.pick) for parcel in view.unshipped_parcels().values())
    if view.order.cancelling or view.order.editing or is_at_service:
        raise CommandRefused("the order waits for a change or for a reply; try again later", code="operation_pending")
    if view.payment.authorized is None:
        if outstanding_value(view).amount:
            raise CommandRefused("the order's payment is not authorized yet; release it and mark it as shipped instead")
        draft.add(begin_authorize(view, JobKey(view.order_id, Step.AUTHORIZE, 0, 1), context).changes)  # sends nothing

    unreported_before = shipments.unreported_parcels(draft).keys()
    of_staff = shipments.staff_parcels(view)
    units = unshipped_physical_units(view)
    if shipment.units is not None:
        units = common_units(units, shipment.units)
    for number, parcel in view.unshipped_parcels().items():
        in_parcels = subtract_units(units, draft.view.order.to_plan())
        can_ship = number in of_staff and (shipment.tracking or parcel.tracking or not parcel.needs_label())
        if can_ship and not subtract_units(parcel.units, units):
            ship = ShipParcel(draft.order_id, parcel=number, tracking=shipment.tracking, carrier=shipment.carrier)
            draft.add(ship.decide(draft.view, context))
            units = subtract_units(units, parcel.units)
        elif common_units(parcel.units, in_parcels):  # a worker allocates its other units again
            draft.add(withdraw_parcel(draft.view, number, "left without Orderwright", context))
    if units:
        number = _plan_parcel(draft, units, counter, is_in_person=is_in_person)
        report = fulfillments.ReportShipped(
            tracking=shipment.tracking, carrier=shipment.carrier, by=context.actor, at=context.now
        )
        draft.add(on_fulfillment(draft.view, number, report))
        _deduct(draft, number, stocks.Period(earliest=shipment.at, latest=left_by, may_be_adjusted=True))
    for number in sorted(shipments.unreported_parcels(draft).keys() - unreported_before):
        shipments.mark_reported(draft, number, shipment.id)


def _plan_parcel(draft: Draft, units: tuple[Units, ...], counter: str, *, is_in_person: bool) -> int:
    """Create a parcel without stock at the `counter`, or else at the first warehouse with the most of these units."""
    view = draft.view
    context = draft.context
    known = [warehouse.id for warehouse in context.warehouses]
    if counter:
        candidates = [counter]
    else:
        context.require_warehouse_rule()
        candidates = [warehouse.id for warehouse in candidate_warehouses(view, units, context)]
    if not candidates or candidates[0] not in known:
        raise CommandRefused("no warehouse can have shipped the order; check the setting `warehouses`")
    warehouse = max(candidates, key=lambda name: sum(_in_stock(context, name, *each) for each in by_sku(units).items()))

    number = max(view.fulfillments, default=0) + 1
    parcel_id = fulfillment_id(view.order_id, number)
    assignment = orders.Assignment(fulfillment_id=parcel_id, warehouse=warehouse, units=units)
    plan = orders.PlanFulfillment(assignments=(assignment,), backorders=(), at=context.now)
    without_holds = structs.replace(view, order=structs.replace(view.order, holds={}))  # no hold stops goods that left
    is_collected = is_in_person or view.placed.service is orders.Service.PICK_UP
    setup = WarehouseSetup(
        sender="customer" if is_collected else "person",
        buys_label=not is_collected,
        untracked=context.policy.setup_of(warehouse).untracked,
    )
    draft.add(on_order(without_holds, plan) + update_queues(view, {}, context))
    draft.add(on_fulfillment(view, number, setup.create(view.order_id, assignment, context.now)))
    return number


def _in_stock(context: CommandContext, warehouse: str, sku: str, quantity: int) -> int:
    stock = context.stock[stock_stream(warehouse, sku)]
    return min(quantity, stock.unallocated()) if stock.is_tracked else quantity


def _deduct(draft: Draft, number: int, period: stocks.Period) -> None:
    """Deduct the parcel's units. Ask for a check of those that are missing or allocated to other parcels."""
    context = draft.context
    parcel = draft.view.fulfillments[number]
    if parcel.is_untracked():
        return
    order_id = draft.view.order_id
    parcel_id = fulfillment_id(order_id, number)
    undeducted: list[Units] = []
    for sku, quantity in sorted(by_sku(parcel.units).items()):
        stream = stock_stream(parcel.warehouse(), sku)
        stock = context.stock[stream]
        if not stock.is_tracked or _is_already_omitted(draft, sku, stock.corrections, period):
            continue
        deducted = _in_stock(context, parcel.warehouse(), sku, quantity)
        if deducted:
            allowance = stocks.AllowForCount(quantity=-deducted, period=period, at=context.now)
            allocate = stocks.Allocate(fulfillment_id=parcel_id, order_id=order_id, quantity=deducted)
            draft.add(on_stock(context, stream, allowance, allocate, stocks.ConfirmShipped(fulfillment_id=parcel_id)))
        undeducted += take_sku(parcel.units, sku, quantity - deducted)
    draft.add(request_check(draft.view, number, "undeducted", undeducted, context))


def _cancelled_units(draft: Draft, confirmed: Sequence[ShopShipment]) -> tuple[Units, ...]:
    """Return the units of these shipments that were cancelled before the answer."""
    before = draft.initial
    named = add_units((), [units for shipment in confirmed for units in shipment.units or ()])
    unrecorded = common_units(subtract_units(named, unshipped_physical_units(before)), before.order.cancelled)
    all_left_at = min((shipment.at for shipment in confirmed if shipment.units is None), default=None)
    if all_left_at:
        lines = before.placed.lines_by_number()
        later = [event for event in draft.context.recorded(orders.LinesCancelled) if event.at >= all_left_at]
        cancelled = [units for event in later for units in event.units if not lines[units.line].digital]
        unrecorded = common_units(add_units(unrecorded, cancelled), before.order.cancelled)
    return unrecorded


def _ask_to_count_cancelled(draft: Draft, cancelled: Sequence[Units]) -> None:
    """Ask about cancelled units that may have left, because no parcel deducts them."""
    before = draft.initial
    shipped = draft.view.handed_over()
    for number, parcel in sorted(draft.view.fulfillments.items()):
        parcel_id = fulfillment_id(before.order_id, number)
        if parcel_id in shipped and parcel_id not in before.handed_over() and not parcel.is_untracked():
            draft.add(request_check(draft.view, number, "deduction", cancelled, draft.context))
            return


def _report_extra_units(draft: Draft, extra: Counter[str]) -> None:
    """Report the units that only the shop's order has. `extra` has them by the ID of the shop's line.

    A stock check cannot name them, because it needs an order line, and an edit that was never applied has none.
    """
    goods = [f"{extra[line.id]} x {line.sku}" for line in draft.last_read.lines if extra[line.id]]
    if goods:
        advice = "if those goods have left, count their stock, or for a bundle that of its components"
        draft.conflict(f"the shop's order also has {', '.join(goods)}; {advice}", holds_goods=False)


def _is_already_omitted(draft: Draft, sku: str, corrections: stocks.Corrections, period: stocks.Period) -> bool:
    """Return whether the recorded stock stems from a count or an opening stock after the goods had left."""
    context = draft.context
    placed = draft.view.placed
    if corrections.counted_at and corrections.counted_at >= period.earliest:
        return corrections.include(period)
    if corrections.is_opened_since(period.earliest):
        # The connector adds the units of imported, unshipped orders to WooCommerce's quantity.
        return placed.shop.lower() != "woocommerce" or not corrections.is_opened_since(placed.placed_at)
    streams = [stock_stream(warehouse.id, sku) for warehouse in context.warehouses]
    return not context.stock_moved_by(streams, period.earliest)
