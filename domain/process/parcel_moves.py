"""Move an unshipped parcel to another warehouse at the request of staff.

The old parcel is withdrawn like one that a warehouse service refused: its stock is released, a worker refunds its label,
and staff must pull it if it is printed or packed. If it ships anyway, its units replace those of the new parcel.

Unlike a refusal, a move creates the new parcel in the same transaction. No other order can therefore take the stock in
between, bundles and `ship-complete` orders stay whole, and a held order can move. The order does not avoid the old
warehouse afterward, so staff can move the parcel back. Custom steps before `dispatch` run again for the new parcel.

This module imports `recovery/`, so it cannot be in `shipping/`, which that imports.
"""

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain.errors import CommandRefused, Poison
from orderwright.domain.process.core.context import Changes, Context, after, on_fulfillment
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shipping.boxes import awaits_last_poll
from orderwright.domain.process.shipping.departures import require_parcel
from orderwright.domain.process.shipping.label_holds import release_label_hold
from orderwright.domain.process.shipping.lost_shipments import unrecorded_parcels
from orderwright.domain.process.shipping.surplus import owed_surplus
from orderwright.domain.process.stock.backorders import available_units
from orderwright.domain.process.stock.parcel_contents import create_parcel, withdraw_parcel
from orderwright.domain.process.stock.sourcing import candidate_warehouses, is_excluded
from orderwright.domain.streams import fulfillment_id, order_stream
from orderwright.domain.values import by_sku


def move_parcel(view: OrderView, number: int, destination: str, context: Context, *, by: str) -> Changes:
    """Replace the parcel with a new one at `destination`. Raises `CommandRefused`."""
    parcel = require_parcel(view, number)
    if _is_at(view, parcel, destination):
        return ()
    _require_movable(view, number)
    _require_goods(view, parcel, destination, context)

    new_number = max(view.fulfillments) + 1
    new_id = fulfillment_id(view.order_id, new_number)
    assignment = orders.Assignment(fulfillment_id=new_id, warehouse=destination, units=parcel.units)
    # The units never wait for stock, so the order keeps the backorders that it had before the withdrawal.
    assigned = orders.AssignmentExtended(
        added=assignment,
        was_cancelled=False,
        stood_down=(),
        reduced=(),
        backorders=view.order.backorders,
        at=context.now,
    )
    changes = withdraw_parcel(view, number, "moved", context)
    changes += ((order_stream(view.order_id), (assigned,)),)
    changes += create_parcel(view, assignment, context.policy.setup_for(view.placed, destination), context)
    changes += _copy_details(after(view, changes), parcel, new_number, context)
    return changes + release_label_hold(view, number, by, context)  # the new parcel gets its own hold


def _is_at(view: OrderView, parcel: fulfillments.Fulfillment, warehouse: str) -> bool:
    """Return whether the parcel is at the warehouse, or was replaced by one that is still there."""
    if not parcel.stood_down:
        return parcel.warehouse() == warehouse
    there = [other.created for other in view.fulfillments.values() if other.created and not other.stood_down]
    return any((new.warehouse, new.units, new.at) == (warehouse, parcel.units, parcel.cancelled_at) for new in there)


def _require_movable(view: OrderView, number: int) -> None:
    parcel = view.fulfillments[number]
    order = view.order
    if parcel.has_left() or parcel.leaving:
        raise CommandRefused(f"parcel {number} has shipped or can no longer be stopped, so it cannot be moved")
    if parcel.stood_down:
        raise CommandRefused(f"parcel {number} was cancelled or already moved; check the order's current parcels")
    if parcel.is_pickup():
        raise CommandRefused(
            f"the customer expects to collect parcel {number} at {parcel.warehouse()}, so it cannot be moved"
        )
    if parcel.open or awaits_last_poll(view, number) or order.cancelling or order.editing or owed_surplus(view):
        raise CommandRefused(
            f"parcel {number} is waiting for a change of the order, or for the carrier or warehouse to respond; "
            "try again later",
            code="operation_pending",
        )
    if parcel.picking and not parcel.is_for_staff():
        raise CommandRefused(
            f"the warehouse service of {parcel.warehouse()} could still ship parcel {number}; put the order on hold, "
            "wait until the service has cancelled the pick, move the parcel, and release the hold"
        )
    if view.process.recovery.requested_at or orders.HoldReason.RECOVERY in order.holds or unrecorded_parcels(view):
        raise CommandRefused(
            f"parcel {number} may have shipped before the database was restored; finish the order's recovery first"
        )


def _require_goods(view: OrderView, parcel: fulfillments.Fulfillment, destination: str, context: Context) -> None:
    """Refuse a warehouse from which the allocation step could not take the whole parcel."""
    try:
        candidates = candidate_warehouses(view, parcel.units, context)
    except Poison as error:
        raise CommandRefused(f"cannot check which warehouses may ship the order: {error}") from error
    if all(warehouse.id != destination for warehouse in candidates):
        raise CommandRefused(f"the warehouse rule does not let {destination} ship this order", field="destination")

    needed = by_sku(parcel.units)
    allowed = [item.id for item in candidates if not any(is_excluded(view, item.id, sku) for sku in needed)]
    if destination not in allowed:
        raise CommandRefused(f"{destination} has reported that it cannot ship these goods", field="destination")

    available = available_units(view, parcel.units, candidates, context)
    stocked = [name for name in allowed if all(available[name, sku] >= units for sku, units in needed.items())]
    if destination not in stocked:
        others = [name for name in stocked if name != parcel.warehouse()]
        advice = f"choose {' or '.join(others)}" if others else "no other warehouse has them either"
        raise CommandRefused(
            f"{destination} does not have all of the parcel's goods available; {advice}",
            field="destination",
            code="insufficient_stock",
        )


def _copy_details(view: OrderView, old: fulfillments.Fulfillment, number: int, context: Context) -> Changes:
    """Keep the entered measurements and customs data. A chosen service or export filing depends on the origin."""
    details = old.details
    if details is None or view.fulfillments[number].buys_label():
        return ()
    lines = {units.line for units in old.units}
    customs = tuple(entry for entry in details.customs if entry.line in lines)
    copy = fulfillments.SetDetails(
        weight_g=details.weight_g, size_cm=details.size_cm, customs=customs, by=details.by, at=context.now
    )
    return on_fulfillment(view, number, copy)
