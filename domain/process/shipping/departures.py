"""Record that a parcel has left, as reported by staff, a warehouse service or a carrier's scan.

Usually the parcel left as planned, and its allocated stock is deducted. The rest of this module handles a parcel that
staff had already packed when a cancellation, an edit or a write-off changed it. Such a box can differ from the records,
and what physically happened takes precedence:

- Units that left although they had been removed from the parcel are "unplanned". They have no allocation, so this module
  deducts them separately. `surplus.py` then decides whether the customer pays for them.
- Each change to a packed parcel has opened a "check", which asks staff what the box contains. A report that lists the
  units answers those checks. After a report without units, such as a carrier's scan, the contents stay in doubt.
  A check "questions" some units. Its cause is `shortage` after a write-off, or else `removal` or `addition`.
- If the stock may be wrong afterward, a new check asks staff to count it.
"""

from collections.abc import Sequence
from datetime import datetime

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import stock as stocks
from orderwright.domain.bundles import loose_components
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import HoldReason, editing
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process.core.check_requests import CONTENT_CAUSES, questioned_units, request_check
from orderwright.domain.process.core.context import (
    Changes,
    Context,
    after,
    on_fulfillment,
    on_order,
    on_stock,
    on_stocks,
)
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shipping.goods_checks import left_with_unknown_contents
from orderwright.domain.process.shipping.label_holds import release_label_hold
from orderwright.domain.process.shipping.lost_shipments import unrecorded_parcels
from orderwright.domain.process.shipping.printouts import may_leave_with_old_label
from orderwright.domain.process.shipping.surplus import owed_surplus
from orderwright.domain.process.shipping.text_changes import check_service_shipment
from orderwright.domain.streams import fulfillment_id, stock_stream
from orderwright.domain.values import Units, by_sku, common_units, subtract_units, take_sku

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
    left_at: datetime | None = None,
) -> Changes:
    """Mark the parcel as shipped, deduct its stock, and answer its open checks. Raises `CommandRefused`.

    `units` is everything that left, which includes the planned contents. It is empty if the report lists no units. The
    parcel then counts as shipped with its latest contents. `left_at` is the departure time, if the report has one.
    """
    parcel = require_parcel(view, number)
    unplanned = _unplanned_units(parcel, units)

    # If an edit has given some of the units new line numbers, record that first and start again with those numbers.
    if renumbering := _renumber_after_edits(view, number, unplanned, context):
        changes = on_fulfillment(view, number, fulfillments.Record(event=renumbering))
        view = after(view, changes)
        units = renumbering.apply_to(tuple(units))
        return changes + record_shipped(
            view, number, context, by=by, tracking=tracking, carrier=carrier, units=units, left_at=left_at
        )

    if not parcel.needs_label() and tracking == pickup_reference(view, number):
        tracking = ""  # the warehouse service repeated the value from the request
    at = left_at or context.now
    report = fulfillments.ReportShipped(tracking=tracking, carrier=carrier, by=by, at=at, unplanned=unplanned)
    changes = on_fulfillment(view, number, report)

    has_allocation = not (parcel.has_left() or parcel.stood_down)
    if has_allocation:
        changes += deduct_allocated(view, number, context, left_at)
        changes += _release_label_hold(view, number, by, context)
        changes += release_label_hold(view, number, by, context)
        changes += check_service_shipment(view, number, context)
    if may_leave_with_old_label(view, number, tracking):
        changes += request_check(view, number, "label", unplanned if parcel.stood_down else parcel.units, context)
    if unplanned and not parcel.is_untracked():
        changes += _deduct_unplanned(view, number, unplanned, by, context)

    adds_nothing = not changes and not units  # a repeated report without units
    if not parcel.checks or adds_nothing:
        return changes
    shipped = after(view, changes)
    in_doubt = () if units else _units_in_doubt(view, shipped, number, unplanned)
    if in_doubt:
        return changes + _hold_if_units_may_ship_twice(shipped, number, in_doubt, context)
    return changes + _confirm_contents(view, shipped, number, by, context)


def deduct_allocated(view: OrderView, number: int, context: Context, left_at: datetime | None = None) -> Changes:
    """Deduct the units that are allocated to the parcel from the stock on hand, unless a count has done that."""
    parcel_id = fulfillment_id(view.order_id, number)
    period = _departure_period(view, number, context, left_at)
    commands: list[tuple[str, stocks.StockCommand]] = []
    for stream in sorted(view.parcel_stock(number)):
        if period:
            allocated = context.stock[stream].allocations.get(parcel_id, 0)
            commands.append((stream, stocks.AllowForCount(quantity=-allocated, period=period, at=context.now)))
        commands.append((stream, stocks.ConfirmShipped(fulfillment_id=parcel_id, left_at=left_at)))
    return on_stocks(context, commands)


def require_parcel(view: OrderView, number: int) -> fulfillments.Fulfillment:
    """Return a parcel of physical goods. Raises `CommandRefused` for any other number."""
    parcel = view.fulfillments.get(number)
    if parcel is None or not parcel.warehouse():
        raise CommandRefused(
            f"there is no parcel {number} in this order; check the parcel number", field="parcel", code="not_found"
        )
    return parcel


def is_held_for_unknown_contents(view: OrderView) -> bool:
    """Return whether a shipment placed the hold `UNKNOWN_CONTENTS`. An operator can use the same reason."""
    hold = view.order.holds.get(UNKNOWN_CONTENTS)
    return hold is not None and hold.by == _HOLDER


def pickup_reference(view: OrderView, number: int) -> str:
    """Return the substitute for the tracking number of a parcel without a label, which services require."""
    return f"{decode_id(view.order_id)}-{number}"


def _departure_period(view: OrderView, number: int, context: Context, left_at: datetime | None) -> stocks.Period | None:
    """Return when the parcel can have left, or None if every count so far had to include it, as staff's counts do."""
    if left_at:
        return stocks.Period(earliest=left_at, latest=left_at)
    if context.records_lost_calls or HoldReason.RECOVERY in view.order.holds or unrecorded_parcels(view):
        # A restore may have lost the first report. An operator's command has no `restore`.
        return stocks.Period(earliest=context.restore.since if context.restore else view.placed.placed_at)
    warehouse = view.fulfillments[number].warehouse()
    picked = [parcel for parcel in view.fulfillments.values() if parcel.last_pick and parcel.warehouse() == warehouse]
    requests = [parcel.pick_requested_at for parcel in picked if parcel.pick_requested_at]  # a box has none of its own
    if requests and context.policy.setup_of(warehouse).reports_times:  # counts have relied on a time
        return stocks.Period(earliest=min(requests), is_routine=True)
    return None


def _unplanned_units(parcel: fulfillments.Fulfillment, reported: Sequence[Units]) -> tuple[Units, ...]:
    """Return the units that left, but that are neither planned for the parcel nor already recorded as shipped."""
    if parcel.has_left():
        return subtract_units(reported, parcel.shipped_units())
    if not parcel.stood_down:
        return subtract_units(reported, parcel.units)
    # Nothing is planned for a cancelled parcel.
    return tuple(reported) if reported else parcel.last_units


def _renumber_after_edits(
    view: OrderView, number: int, unplanned: Sequence[Units], context: Context
) -> fulfillments.UnitsRenumbered | None:
    """Return the event that moves unplanned units from their old lines to the lines that edits made of them, if any.

    For example, staff pack a lamp as line 1. One edit swaps it for a vase, and another swaps the vase back, so the lamp
    is now line 3. If the box leaves, its lamp must count as line 3, or the order would ship a second lamp.
    """
    if not (unplanned and view.order.edited_out):
        return None
    placed = view.placed
    to_ship = _to_ship_in_other_parcels(view, number)

    # The old lines: units in the box that the order does not need under these numbers, because an edit removed them.
    not_needed = subtract_units(unplanned, to_ship)
    old_units = common_units(not_needed, view.order.edited_out)

    # The new lines: units that the order still needs, and that no unplanned units of any box cover yet.
    uncovered = subtract_units(to_ship, unplanned)
    for surplus in owed_surplus(view).values():
        uncovered = subtract_units(uncovered, surplus)
    _, new_units = editing.pair_by_sku(placed, old_units, uncovered, across_origins=False)
    new_units = subtract_units(new_units, loose_components(placed.bundles, new_units))  # a bundle ships only whole

    old_units, new_units = editing.pair_by_sku(placed, old_units, new_units, across_origins=False)
    if not old_units:
        return None
    return fulfillments.UnitsRenumbered(before=old_units, after=new_units, were_removed=True, at=context.now)


def _to_ship_in_other_parcels(view: OrderView, number: int) -> tuple[Units, ...]:
    """Return the units that the order still has to ship once this parcel has left."""
    return open_units(view.order, view.handed_over() | {fulfillment_id(view.order_id, number)})


def _release_label_hold(view: OrderView, number: int, by: str, context: Context) -> Changes:
    """Release the hold for a rejected or voided label, if the parcel that left was the only one with that problem."""
    if HoldReason.SHIPPING_LABEL not in view.order.holds or _parcels_without_labels(view) != [number]:
        return ()
    return on_order(view, orders.ReleaseHold(reason=HoldReason.SHIPPING_LABEL, note="", by=by, at=context.now))


def _parcels_without_labels(view: OrderView) -> list[int]:
    """Return the unshipped parcels whose label was rejected or voided."""
    return [number for number, parcel in view.unshipped_parcels().items() if parcel.voided or parcel.label_error]


def _deduct_unplanned(view: OrderView, number: int, units: tuple[Units, ...], by: str, context: Context) -> Changes:
    """Deduct units that left without an allocation, and ask staff to check wherever the stock may be wrong.

    Units that were written off from this parcel were never lost, so their write-off is reversed first. Only unallocated
    stock can be deducted, because the rest belongs to other parcels.
    """
    parcel = view.fulfillments[number]
    parcel_id = fulfillment_id(view.order_id, number)
    # Of the `missing` units, the `intact` ones stayed in stock, and the `sent` ones were in an earlier report.
    written_off = subtract_units(parcel.missing, parcel.intact + parcel.sent)
    found = common_units(units, written_off)
    reason = f"written off, but shipped in {decode_id(parcel_id)}"

    # Staff may have added the written-off units again. A count may have missed the others while they were in the box,
    # but those that the order does not need are listed as unbilled anyway.
    still_needed = common_units(subtract_units(units, found), _to_ship_in_other_parcels(view, number))
    placed_at = view.placed.placed_at
    written_off_at = min((check.at for check in parcel.checks if check.cause == "shortage"), default=placed_at)
    since_write_off = stocks.Period(earliest=written_off_at, may_be_adjusted=True)
    since_order = stocks.Period(earliest=placed_at, may_be_adjusted=True)

    changes: Changes = ()
    undeducted: list[Units] = []
    for sku, quantity in sorted(by_sku(units).items()):
        stream = stock_stream(parcel.warehouse(), sku)
        changes += on_stock(
            context,
            stream,
            stocks.AllowForCount(quantity=by_sku(found).get(sku, 0), period=since_write_off, at=context.now),
            stocks.Adjust(quantity=by_sku(found).get(sku, 0), reason=reason, by=by, at=context.now),
            stocks.SupplyUntracked(quantity=quantity, at=context.now),
        )
        deducted = min(quantity, context.stock[stream].unallocated())
        if deducted:
            changes += on_stock(
                context,
                stream,
                stocks.AllowForCount(quantity=-by_sku(still_needed).get(sku, 0), period=since_order, at=context.now),
                stocks.Allocate(fulfillment_id=parcel_id, order_id=view.order_id, quantity=deducted),
                stocks.ConfirmShipped(fulfillment_id=parcel_id),
            )
        undeducted += take_sku(units, sku, quantity - deducted)
    return changes + request_check(view, number, "undeducted", undeducted, context)


def _units_in_doubt(
    before: OrderView, shipped: OrderView, number: int, unplanned: Sequence[Units]
) -> tuple[Units, ...]:
    """Return the units that may or may not have been in the box, after a report that lists no units.

    `before` and `shipped` are the order before and after the report. The `unplanned` units count as having left.
    """
    parcel = before.fulfillments[number]
    questioned = questioned_units(before, number, "shortage", "removal")
    if parcel.stood_down:  # `unplanned` are its last contents, which may be other units of a questioned line
        removed = common_units(questioned, subtract_units(parcel.removed, unplanned))
    else:
        removed = subtract_units(questioned, unplanned)
    added = questioned_units(shipped, number, "addition")
    return removed + added


def _hold_if_units_may_ship_twice(view: OrderView, number: int, in_doubt: Sequence[Units], context: Context) -> Changes:
    """Hold the order if it would send replacements for written-off units that may have been in the box."""
    written_off = common_units(in_doubt, questioned_units(view, number, "shortage"))
    to_ship = open_units(view.order, view.handed_over())
    if not common_units(written_off, to_ship) or view.order.is_ending():
        return ()
    note = f"parcel {number} may have contained units that were written off"
    return on_order(view, orders.PlaceHold(reason=UNKNOWN_CONTENTS, note=note, by=_HOLDER, at=context.now))


def _confirm_contents(before: OrderView, shipped: OrderView, number: int, by: str, context: Context) -> Changes:
    """Close the checks of the parcel's contents. Release the order if it was held only because they were unknown."""
    if not questioned_units(shipped, number, *CONTENT_CAUSES):
        return ()
    confirmed = fulfillments.ContentsConfirmed(by=by, at=context.now)
    changes = on_fulfillment(shipped, number, fulfillments.Record(event=confirmed))
    was_last_unknown = left_with_unknown_contents(before) == [number]
    if was_last_unknown and is_held_for_unknown_contents(shipped):
        changes += on_order(shipped, orders.ReleaseHold(reason=UNKNOWN_CONTENTS, note="", by=by, at=context.now))
    return changes
