"""Apply an operator's report that a parcel was shipped, in whole or in part, or a correction of that report.

An edit, a cancellation or a write-off can change a parcel after staff have packed it. A report may therefore name units
that were removed from the parcel, omit units that were added, or concern a cancelled (`stood_down`) parcel.

This module asks the process manager whether the order is blocked, so it cannot be in `shipping/`, which that imports.
"""

from collections.abc import Sequence

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain.bundles import loose_components, require_whole, rest_of_bundles
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import editing
from orderwright.domain.outside import ShippedBox
from orderwright.domain.process.core.check_requests import questioned_units, request_check
from orderwright.domain.process.core.context import Changes, Context, after, on_box, on_fulfillment, on_order, release
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.warehouse_selection import WarehouseSetup
from orderwright.domain.process.manager import failures
from orderwright.domain.process.returns.eligibility import units_of
from orderwright.domain.process.shipping.boxes import require_number_of_unexpected_box, ship_box
from orderwright.domain.process.shipping.departures import record_shipped, require_parcel
from orderwright.domain.process.shipping.goods_checks import added_units
from orderwright.domain.process.shipping.short_picks import units_in
from orderwright.domain.process.stock.parcel_contents import create_parcel
from orderwright.domain.streams import fulfillment_id
from orderwright.domain.values import Units, add_units, by_line, common_units, subtract_units


def report_shipment(  # noqa: PLR0913 - one argument per report field
    view: OrderView,
    number: int,
    context: Context,
    *,
    by: str,
    tracking: str = "",
    carrier: str = "",
    units: Sequence[Units] = (),
) -> Changes:
    """Mark the parcel as shipped. With `units`, ship exactly those and move the rest to a new parcel.

    If a warehouse service was asked to ship the parcel, the shipped units move instead, so the rest keeps its pick.

    Raises `CommandRefused` if the report does not match the parcel.
    """
    parcel = require_parcel(view, number)
    bundles = view.placed.bundles
    if _is_earlier_box(view, number, tracking, units):
        return ()
    units = with_current_lines(view, number, units)
    units = units_in(parcel.reportable_units(), units)  # refuses units that the parcel has never had
    left_out = _additions_left_out(view, number, units)
    units = add_units(units, left_out)

    allowed_alone = common_units(loose_components(bundles, units), _removed_components(view, number))
    advice = ". If a part was left out, reship or refund that part afterward"
    require_whole(bundles, subtract_units(units, allowed_alone), advice)

    changes: Changes = ()
    if parcel.has_left():
        _require_same_shipment(number, parcel, tracking, carrier, units)
    elif units and not parcel.stood_down:
        remaining = subtract_units(parcel.units, units)
        # After a restore, the service may have confirmed that the parcel itself has left, so its pick has no rest.
        service_keeps_rest = parcel.last_pick and number not in view.process.recovery.shipped
        if service_keeps_rest and remaining and remaining != parcel.units:
            require_number_of_unexpected_box(view, number, tracking)
            box = ShippedBox(id="", units=units, tracking=tracking, carrier=carrier)
            return ship_box(view, number, parcel.last_pick, box, context, by=by)
        if remaining:
            changes = _split(view, number, remaining, context)
    changes += record_shipped(
        after(view, changes), number, context, by=by, tracking=tracking, carrier=carrier, units=units
    )

    claimed = units_of(view, view.returns.claimed(number))  # a claim already covers these, so they need no check
    changes += request_check(view, number, "addition", subtract_units(left_out, claimed), context)
    return changes + _record_other_carrier(after(view, changes), number, context, by=by, carrier=carrier)


def with_current_lines(view: OrderView, number: int, units: Sequence[Units]) -> Sequence[Units]:
    """Update a report's line numbers, as from an older packing slip, if an edit moved the same SKU to a new line."""
    parcel = view.fulfillments[number]
    contents = () if parcel.stood_down else parcel.units
    claimed = units_of(view, view.returns.claimed(number))  # staff have found that the box lacked these
    # Prefer a line of the current contents that has the same origin. Then accept any line that the parcel has had.
    for known, across_origins in ((contents, False), (parcel.reportable_units(), True)):
        replaced = common_units(view.order.edited_out, subtract_units(units, known))
        unreported = subtract_units(known, [*units, *claimed])
        old, current = editing.pair_by_sku(view.placed, replaced, unreported, across_origins=across_origins)
        if old:
            units = add_units(subtract_units(units, old), current)
    return units


def correct_tracking(
    view: OrderView, number: int, context: Context, *, by: str, tracking: str, carrier: str
) -> Changes:
    """Replace the tracking number or the carrier of a shipped parcel. Raises `CommandRefused`."""
    parcel = require_parcel(view, number)
    if not parcel.has_left():
        raise CommandRefused(f"parcel {number} is not recorded as shipped, so there is nothing to correct")
    if not has_other_tracking(parcel, tracking, carrier):
        return ()
    shown = parcel.as_shipped()
    has_number = shown.tracking and shown.is_numbered  # a real tracking number
    if not (tracking or has_number):
        raise CommandRefused(f"parcel {number} has no tracking number, so you must enter one", field="tracking")
    corrected = fulfillments.TrackingCorrected(
        tracking=tracking or shown.tracking or "", carrier=carrier or shown.carrier, by=by, at=context.now
    )
    return on_box(view, number, fulfillments.Record(event=corrected))


def is_first_tracking(parcel: fulfillments.Fulfillment, tracking: str) -> bool:
    """Return whether this is the first real number of a delivery that staff shipped with a placeholder or none."""
    is_shipped_delivery = parcel.handed_over and parcel.is_for_staff() and not parcel.is_pickup()
    has_number = parcel.tracking and parcel.is_numbered
    return is_shipped_delivery and not has_number and tracking not in {"", parcel.tracking}


def has_other_tracking(parcel: fulfillments.Fulfillment, tracking: str, carrier: str) -> bool:
    """Return whether a report names another tracking number or carrier than the recorded ones."""
    shown = parcel.as_shipped()
    is_other_number = tracking not in {"", shown.tracking}
    is_other_carrier = carrier.casefold() not in {"", shown.carrier.casefold()}
    return is_other_number or is_other_carrier


def _is_earlier_box(view: OrderView, number: int, tracking: str, units: Sequence[Units]) -> bool:
    """Return whether a report repeats a box that left ahead of the parcel. Refuse one that contradicts such a box."""
    parcel = view.fulfillments[number]
    if not tracking:
        return any(by_line(box.units) == by_line(units) for box in parcel.boxes)
    same_number = [box for box in parcel.boxes if tracking in view.fulfillments[box.parcel].tracking_numbers()]
    if any(by_line(box.units) == by_line(units) for box in same_number):
        return True
    if same_number and tracking != parcel.tracking:
        raise CommandRefused(
            f"parcel {same_number[0].parcel} is already recorded as shipped with {tracking}; repeat its lines, or "
            "enter the tracking number of the other box",
            field="tracking",
        )
    return False


def _removed_components(view: OrderView, number: int) -> list[Units]:
    """Return the removed components that a box can hold without their bundle, because an edit split or completed it."""
    parcel = view.fulfillments[number]
    bundles = view.placed.bundles
    changed_lines = {item.line for item in (*added_units(parcel), *loose_components(bundles, parcel.removed))}
    lines_of_changed_bundles: set[int] = set()
    for bundle in bundles:
        if not changed_lines.isdisjoint(bundle.numbers()):
            lines_of_changed_bundles.update(bundle.numbers())
    return [item for item in parcel.removed if item.line in lines_of_changed_bundles]


def _additions_left_out(view: OrderView, number: int, units: Sequence[Units]) -> tuple[Units, ...]:
    """Return the added units that a report omits, but that cannot move to another parcel.

    They belong to a bundle that left, or were recorded as shipped before staff were asked what the box contained. They
    stay recorded as shipped, and a check asks a person to reship or refund them.
    """
    if not units:
        return ()
    parcel = view.fulfillments[number]
    omitted = subtract_units(parcel.shipped_units(), units)
    answers_check = parcel.has_left() and questioned_units(view, number, "shortage", "removal")
    if not answers_check:
        omitted = common_units(omitted, rest_of_bundles(view.placed.bundles, units))
    return common_units(omitted, added_units(parcel))


def _record_other_carrier(view: OrderView, number: int, context: Context, *, by: str, carrier: str) -> Changes:
    """Record the carrier of a first report that kept the label's tracking number, if the label names another."""
    shown = view.fulfillments[number].as_shipped()
    if not (shown.tracking and has_other_tracking(shown, "", carrier)):
        return ()
    named = fulfillments.TrackingCorrected(tracking=shown.tracking, carrier=carrier, by=by, at=context.now)
    return on_fulfillment(view, number, fulfillments.Record(event=named))


def _require_same_shipment(
    number: int, parcel: fulfillments.Fulfillment, tracking: str, carrier: str, units: Sequence[Units]
) -> None:
    """Refuse a second report that contradicts the first. It may add units that had been removed from the parcel."""
    if units and subtract_units(parcel.shipped_units(), units):
        raise CommandRefused(
            f"cannot record a partial shipment: all of parcel {number} is already recorded as shipped, for "
            "example because the carrier scanned its label. If units were left out of the parcel, refund or "
            "reship those units"
        )
    is_from_earlier_release = parcel.sent_anyway and not parcel.sent  # it left although cancelled, with no units named
    if is_from_earlier_release and subtract_units(units, parcel.shipped_units()):
        raise CommandRefused(
            f"parcel {number} was recorded by an earlier version, which did not deduct its stock, so you cannot add "
            "units to it; correct the stock instead",
            field="lines",
        )
    if has_other_tracking(parcel, tracking, carrier):
        shown = parcel.as_shipped()
        recorded = f"{shown.carrier} {shown.tracking}".strip() if shown.tracking and shown.is_numbered else "no number"
        raise CommandRefused(
            f"parcel {number} is already recorded as shipped with {recorded}; if that is wrong, repeat this report "
            "as a correction",
            field="correct",
            code="correction_required",
        )


def _split(view: OrderView, number: int, remaining: tuple[Units, ...], context: Context) -> Changes:
    """Move the remaining units and their stock to a new parcel. If the order is blocked, they are planned later."""
    order = view.order
    parcel = view.fulfillments[number]
    parcel_id = fulfillment_id(view.order_id, number)
    warehouse = parcel.warehouse()
    is_changing = order.cancelling or order.editing or order.awaits_added_units
    is_blocked = order.holds or is_changing or failures(view, context.policy)

    left_with_only_removed_units = remaining == parcel.units
    is_at_service = bool(parcel.pick)  # a warehouse service could still ship it, so `SplitOff` refuses to empty it
    if left_with_only_removed_units and not is_at_service:
        changes = on_fulfillment(view, number, fulfillments.StandDown(reason="left with other units", at=context.now))
    else:
        changes = on_fulfillment(view, number, fulfillments.SplitOff(units=remaining, at=context.now))
    reduce = orders.ReduceAssignment(fulfillment_id=parcel_id, units=remaining, at=context.now)
    if is_blocked:
        changes += on_order(view, reduce)
        return changes + release(warehouse, parcel_id, remaining, context)

    new_id = fulfillment_id(view.order_id, max(view.fulfillments) + 1)
    assignment = orders.Assignment(fulfillment_id=new_id, warehouse=warehouse, units=remaining)
    plan = orders.PlanFulfillment(assignments=(assignment,), backorders=order.backorders, missing=(), at=context.now)
    setup = WarehouseSetup.of(parcel.created) if parcel.created else WarehouseSetup()
    changes += on_order(view, reduce, plan)
    changes += release(warehouse, parcel_id, remaining, context)
    return changes + create_parcel(view, assignment, setup, context)
