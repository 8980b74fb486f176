"""Record that a parcel has left, as reported by staff, a warehouse service or a carrier's scan.

What physically happened takes precedence over the plan. Units that left although they were cancelled or removed from
the parcel are recorded as surplus and deducted from the stock. `surplus_acceptance.py` decides what follows. Where
the report cannot show what left or whether the stock is right, a person is asked to check.
"""

from collections.abc import Sequence

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import stock as stocks
from orderwright.domain.bundles import loose_components
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import HoldReason, editing
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process.core.check_requests import CONTENT_CAUSES, questioned_units
from orderwright.domain.process.core.context import (
    Changes,
    Context,
    after,
    by_sku,
    on_fulfillment,
    on_order,
    on_stock,
    parcel_stock,
    request_check,
    require_placed,
    take_sku,
)
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shipping.goods_checks import left_with_unknown_contents
from orderwright.domain.process.shipping.surplus import owed_surplus
from orderwright.domain.streams import fulfillment_id, stock_stream
from orderwright.domain.values import Units, common_units, subtract_units

UNKNOWN_CONTENTS = HoldReason.INVENTORY_OUT_OF_STOCK
"""The hold that keeps units from shipping again while it is unknown whether they have left."""
_HOLDER = "warehouse"


def record_shipped(  # noqa: PLR0913 - one argument per report field
    view: OrderView,
    number: int,
    context: Context,
    *,
    by: str,
    tracking: str,
    carrier: str,
    units: Sequence[Units] = (),
) -> Changes:
    """Mark the parcel as shipped and deduct its stock. Raises `CommandRefused`.

    `units` is everything that left, which includes the planned contents. It defaults to the parcel's latest contents.
    """
    parcel = require_parcel(view, number)
    if moved := _move_to_successors(view, _unplanned_units(parcel, units), number, context):
        changes = on_fulfillment(view, number, fulfillments.Record(event=moved))
        units = moved.apply_to(tuple(units))
        shipment = record_shipped(
            after(view, changes), number, context, by=by, tracking=tracking, carrier=carrier, units=units
        )
        return changes + shipment
    if not parcel.needs_label() and tracking == pickup_reference(view, number):
        tracking = ""  # the warehouse service repeated the value from the request
    unplanned = _unplanned_units(parcel, units)
    report = fulfillments.ReportShipped(tracking=tracking, carrier=carrier, by=by, at=context.now, unplanned=unplanned)
    changes = on_fulfillment(view, number, report)
    if not (parcel.has_left() or parcel.stood_down):
        changes += _ship_allocated(view, number, by, context)
    if unplanned and not parcel.is_untracked():
        changes += _deduct_unplanned(view, number, unplanned, by, context)
    if not parcel.checks or not (changes or units):
        return changes
    shipped = after(view, changes)
    questioned = questioned_units(view, number, "shortage", "removal")
    in_doubt = subtract_units(questioned, unplanned)
    if parcel.stood_down:  # its last units may be other units of a questioned line
        in_doubt = common_units(questioned, subtract_units(parcel.removed, unplanned))
    in_doubt += questioned_units(shipped, number, "addition")
    return changes + _answer_checks(view, shipped, number, by, context, in_doubt=() if units else in_doubt)


def require_parcel(view: OrderView, number: int) -> fulfillments.Fulfillment:
    parcel = view.fulfillments.get(number)
    if parcel is None or parcel.created is None or not parcel.created.warehouse:
        raise CommandRefused(f"there is no parcel {number} in this order; check the parcel number", field="parcel")
    return parcel


def is_held_for_unknown_contents(view: OrderView) -> bool:
    """Return whether a shipment placed the hold `UNKNOWN_CONTENTS`. An operator can use the same reason."""
    hold = view.order.holds.get(UNKNOWN_CONTENTS)
    return hold is not None and hold.by == _HOLDER


def pickup_reference(view: OrderView, number: int) -> str:
    """Return the substitute for the tracking number of a parcel without a label, which services require."""
    return f"{decode_id(view.order_id)}-{number}"


def _unplanned_units(parcel: fulfillments.Fulfillment, reported: Sequence[Units]) -> tuple[Units, ...]:
    if parcel.has_left():
        return subtract_units(reported, parcel.shipped_units())
    return tuple(reported or parcel.last_units) if parcel.stood_down else subtract_units(reported, parcel.units)


def _move_to_successors(
    view: OrderView, unplanned: Sequence[Units], number: int, context: Context
) -> fulfillments.UnitsRenumbered | None:
    """Give unplanned units the line that later edits made of theirs, if the order still has to ship that SKU."""
    if not (unplanned and view.order.edited_out):
        return None
    placed = require_placed(view)
    to_ship = open_units(view.order, view.handed_over() | {fulfillment_id(view.order_id, number)})
    replaced = common_units(subtract_units(unplanned, to_ship), view.order.edited_out)
    covered = [*unplanned, *(item for units in owed_surplus(view).values() for item in units)]
    origins, successors = editing.origins(placed), subtract_units(to_ship, covered)
    matched = editing.pair_by_sku(origins, replaced, successors, across_origins=False)[1]
    whole = subtract_units(matched, loose_components(placed.bundles, matched))
    before, current = editing.pair_by_sku(origins, replaced, whole, across_origins=False)
    moved = fulfillments.UnitsRenumbered(before=before, after=current, were_removed=True, at=context.now)
    return moved if before else None


def _ship_allocated(view: OrderView, number: int, by: str, context: Context) -> Changes:
    changes: Changes = ()
    for stream in sorted(parcel_stock(view, number)):
        shipped = stocks.ConfirmShipped(fulfillment_id=fulfillment_id(view.order_id, number))
        changes += on_stock(context, stream, shipped)
    if HoldReason.SHIPPING_LABEL in view.order.holds and _parcels_without_labels(view) == [number]:
        changes += on_order(view, orders.ReleaseHold(reason=HoldReason.SHIPPING_LABEL, note="", by=by, at=context.now))
    return changes


def _parcels_without_labels(view: OrderView) -> list[int]:
    """Return the unshipped parcels whose label was rejected or voided."""
    return [
        number
        for number, parcel in view.fulfillments.items()
        if (parcel.voided or parcel.label_error) and not (parcel.handed_over or parcel.stood_down)
    ]


def _deduct_unplanned(view: OrderView, number: int, units: tuple[Units, ...], by: str, context: Context) -> Changes:
    """Ship units that have no allocation. Those that were written off are added back first: they were not lost."""
    parcel, parcel_id = view.fulfillments[number], fulfillment_id(view.order_id, number)
    found = common_units(units, subtract_units(parcel.missing, parcel.intact + parcel.sent))
    changes: Changes = ()
    undeducted: list[Units] = []
    written_off_at = min((check.at for check in parcel.checks if check.cause == "shortage"), default=context.now)
    recounted = set()
    for sku, quantity in sorted(by_sku(units).items()):
        stream = stock_stream(parcel.created.warehouse if parcel.created else "", sku)
        counted_at = context.stock[stream].counted_at
        if counted_at and counted_at > written_off_at:
            recounted.add(sku)
        reason = f"written off, but shipped in {decode_id(parcel_id)}"
        reversal = stocks.Adjust(quantity=by_sku(found).get(sku, 0), reason=reason, by=by, at=context.now)
        changes += on_stock(context, stream, reversal)
        if deducted := min(quantity, context.stock[stream].unallocated()):
            allocate = stocks.Allocate(fulfillment_id=parcel_id, order_id=view.order_id, quantity=deducted)
            changes += on_stock(context, stream, allocate, stocks.ConfirmShipped(fulfillment_id=parcel_id))
        undeducted += take_sku(units, sku, quantity - deducted)
    # Only an open check without a later count shows that nobody has corrected the stock. Unbilled units are listed anyway.
    replacing = common_units(subtract_units(units, found), open_units(view.order, view.handed_over() | {parcel_id}))
    uncorrected = [item for item in questioned_units(view, number, "shortage") if item.sku not in recounted]
    doubtful = (*subtract_units(found, uncorrected), *replacing)
    changes += request_check(view, number, "undeducted", undeducted, context)
    return changes + request_check(view, number, "deduction", subtract_units(doubtful, undeducted), context)


def _answer_checks(
    before: OrderView, view: OrderView, number: int, by: str, context: Context, *, in_doubt: Sequence[Units]
) -> Changes:
    """Confirm the contents. If they are still in doubt, hold the order while it would ship those units again."""
    if in_doubt:
        to_ship = open_units(view.order, view.handed_over())
        if not common_units(common_units(in_doubt, questioned_units(view, number, "shortage")), to_ship):
            return ()
        note = f"parcel {number} may have contained units that were written off"
        hold = orders.PlaceHold(reason=UNKNOWN_CONTENTS, note=note, by=_HOLDER, at=context.now)
        return () if view.order.is_ending() else on_order(view, hold)
    if not questioned_units(view, number, *CONTENT_CAUSES):
        return ()
    confirmed = fulfillments.Record(event=fulfillments.ContentsConfirmed(by=by, at=context.now))
    changes = on_fulfillment(view, number, confirmed)
    if left_with_unknown_contents(before) == [number] and is_held_for_unknown_contents(view):
        changes += on_order(view, orders.ReleaseHold(reason=UNKNOWN_CONTENTS, note="", by=by, at=context.now))
    return changes
