"""The steps of a parcel at a warehouse: on its list, off it again, sent. Where a person is the warehouse, nobody is asked.

What a service tells, and what a person reports, goes the same way: `record_shipped` and `short`.
"""

from collections.abc import Sequence
from datetime import timedelta

from msgspec.structs import replace

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import outside
from orderwright.domain import payment as payments
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import HoldReason, PlaceHold
from orderwright.domain.process.order_view import OrderView, extend, fulfillment_id, stock_stream
from orderwright.domain.process.runs import RunKey
from orderwright.domain.process.scheduling import LIST_RECHECK
from orderwright.domain.process.steps.context import (
    Changes,
    Context,
    StepResult,
    accepted,
    ask,
    by_sku,
    held_by,
    intent,
    on_fulfillment,
    on_order,
    on_payment,
    on_stock,
    parcel_stock,
    release,
    unexpected_response,
)
from orderwright.domain.process.steps.parcels import may_leave
from orderwright.domain.process.steps.payments import expires_too_soon
from orderwright.domain.values import Units

WAREHOUSE = "warehouse"
ASKED = (timedelta(seconds=1), timedelta(seconds=10), timedelta(minutes=1), timedelta(minutes=10))


def begin_pick(view: OrderView, key: RunKey, context: Context) -> StepResult:
    """Ask the warehouse to send the parcel; a person finds it on the list."""
    parcel, placed = view.fulfillments[key.part], accepted(view)
    if not parcel.open and (waits := may_leave(view, context)) is not None:
        return waits
    due = context.now + context.policy.pick_within
    start = fulfillments.StartPick(due=due, at=context.now)
    if parcel.created and parcel.created.sender == "person":
        return StepResult(changes=on_fulfillment(view, key.part, start, fulfillments.RecordPick(at=context.now)))
    changes = on_fulfillment(view, key.part, start)
    request = outside.PickParcel(
        key=intent(changes, parcel.open_key),
        fulfillment_id=fulfillment_id(key.order_id, key.part),
        warehouse=parcel.created.warehouse if parcel.created else "",
        person=(*view.order.former_people, placed.person)[parcel.address],
        units=parcel.units,
        service=placed.service,
        tracking=parcel.tracking or "",
        due=due if changes else parcel.due or due,
    )
    return ask(changes, request, parcel.open_since, context)


def conclude_pick(view: OrderView, key: RunKey, answer: outside.Answer, context: Context) -> StepResult:
    match answer:
        case outside.PickAccepted(reference=reference):
            taken = fulfillments.RecordPick(reference=reference, at=context.now)
            return StepResult(changes=on_fulfillment(view, key.part, taken))
        case outside.PickShort(missing=missing):
            refused = fulfillments.RecordPick(refused="short", at=context.now)
            return StepResult(changes=_told_short(view, key.part, missing, refused, context))
        case outside.Refused(code=code):
            refused = fulfillments.RecordPick(refused=code, at=context.now)
            hold = PlaceHold(reason=HoldReason.OTHER, note=f"pick refused ({code})", by=WAREHOUSE, at=context.now)
            return StepResult(changes=held_by(view, on_fulfillment(view, key.part, refused), hold))
        case _:
            raise unexpected_response(key, answer)


def begin_ship(view: OrderView, key: RunKey, context: Context) -> StepResult:
    """Has it left? A person says so without being asked. Meanwhile the authorization must stay fit to pay for it."""
    parcel = view.fulfillments[key.part]
    if expires_too_soon(view, context) and (changes := on_payment(view, payments.RecordExpiring(at=context.now))):
        return StepResult(changes=changes, again_after=ASKED[0])
    if parcel.pick:
        return StepResult(request=outside.FollowPick(reference=parcel.pick))
    return StepResult(again_after=LIST_RECHECK)


def conclude_ship(view: OrderView, key: RunKey, answer: outside.Answer, context: Context) -> StepResult:
    if not isinstance(answer, outside.PickStatus):
        raise unexpected_response(key, answer)
    parcel = view.fulfillments[key.part]
    if parcel.open:
        return StepResult()  # the warehouse is asked to stand down: its word on that counts
    match answer.status:
        case "picking":
            since = parcel.picking_since or context.now
            return StepResult(again_after=_interval(context.now - since))
        case "shipped":
            return StepResult(
                changes=record_shipped(
                    view, key.part, context, tracking=answer.tracking, carrier=answer.carrier, by=WAREHOUSE
                )
            )
        case "short":
            withdrawn = fulfillments.WithdrawPick(at=context.now)
            return StepResult(changes=_told_short(view, key.part, answer.missing, withdrawn, context))


def _interval(waiting: timedelta) -> timedelta:
    """The longer it takes, the more seldom it is asked."""
    return next((interval for interval in ASKED if waiting < interval * 20), ASKED[-1])


def begin_stand_down(view: OrderView, key: RunKey, context: Context) -> StepResult:
    parcel = view.fulfillments[key.part]
    start = fulfillments.StartStandDown(at=context.now)
    if not parcel.pick:
        return StepResult(changes=on_fulfillment(view, key.part, start, fulfillments.RecordStandDown(at=context.now)))
    changes = on_fulfillment(view, key.part, start)
    request = outside.StandDownPick(key=intent(changes, parcel.open_key), reference=parcel.pick)
    return ask(changes, request, parcel.open_since if parcel.open else None, context)


def conclude_stand_down(view: OrderView, key: RunKey, answer: outside.Answer, context: Context) -> StepResult:
    match answer:
        case outside.PickStoodDown():
            command = fulfillments.RecordStandDown(at=context.now)
        case outside.Refused(code=code):
            command = fulfillments.RecordStandDown(refused=code, at=context.now)
        case _:
            raise unexpected_response(key, answer)
    return StepResult(changes=on_fulfillment(view, key.part, command))


def record_shipped(view: OrderView, number: int, context: Context, *, by: str, tracking: str, carrier: str) -> Changes:
    """The whole parcel has left the warehouse. Raises `CommandRefused`."""
    parcel = require_parcel(view, number)
    report = fulfillments.ReportShipped(tracking=tracking, carrier=carrier, by=by, at=context.now)
    left = on_fulfillment(view, number, report)
    if left and not parcel.stood_down:
        identity = fulfillment_id(view.order_id, number)
        for stream in sorted(parcel_stock(view, number)):
            left += on_stock(context, stream, stocks.ConfirmShipped(fulfillment_id=identity))
    return left


def short(view: OrderView, number: int, missing: Sequence[Units], by: str, context: Context) -> Changes:
    """These units are not on the shelf, and so no others of the article either that nobody was promised: the stock is corrected.

    The order plans them anew. Raises `CommandRefused`.
    """
    parcel = require_parcel(view, number)
    missing = units_in(parcel, missing)
    identity = fulfillment_id(view.order_id, number)
    warehouse = parcel.created.warehouse if parcel.created else ""
    report = fulfillments.ReportShortPick(units=missing, cause="short pick", by=by, at=context.now)
    changes = on_fulfillment(view, number, report)
    changes += on_order(view, orders.ReduceAssignment(fulfillment_id=identity, units=missing, at=context.now))
    changes += release(warehouse, identity, missing, context)
    for sku in sorted(by_sku(missing)):
        stream = stock_stream(warehouse, sku)
        free = context.stock[stream].on_hand - context.stock[stream].allocated
        gone = stocks.Adjust(quantity=-free, reason="short pick", by=by, at=context.now)
        changes += on_stock(context, stream, gone)
    return changes


def _told_short(
    view: OrderView, number: int, missing: Sequence[Units], heard: fulfillments.FulfillmentCommand, context: Context
) -> Changes:
    """By a service, which speaks of the parcel as it was asked for; some of it may have been taken out since."""
    changes = on_fulfillment(view, number, heard)
    for stream, events in changes:
        view = extend(view, stream, events)  # type: ignore[arg-type]
    parcel = view.fulfillments[number]
    has = {units.line: units.quantity for units in parcel.units}
    still = [replace(one, quantity=min(one.quantity, has[one.line])) for one in missing if one.line in has]
    return changes + short(view, number, still, WAREHOUSE, context) if changes and still else changes


def require_parcel(view: OrderView, number: int) -> fulfillments.Fulfillment:
    parcel = view.fulfillments.get(number)
    if parcel is None or parcel.created is None or not parcel.created.warehouse:
        raise CommandRefused(f"there is no parcel {number}", field="parcel")
    return parcel


def units_in(parcel: fulfillments.Fulfillment, some: Sequence[Units]) -> tuple[Units, ...]:
    """The units with their articles. Raises `CommandRefused` if the parcel does not have so many."""
    has = {units.line: units for units in parcel.units}
    for units in some:
        if units.line not in has or units.quantity > has[units.line].quantity:
            there = has[units.line].quantity if units.line in has else 0
            raise CommandRefused(f"of line {units.line} {there or 'nothing'} is in this parcel", field="line")
    return tuple([Units(line=one.line, sku=has[one.line].sku, quantity=one.quantity) for one in some])
