"""Record that a warehouse service will not ship a parcel, at once or after it had accepted the request."""

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import outside
from orderwright.domain.order import HoldReason, PlaceHold
from orderwright.domain.process.core.context import (
    Changes,
    Context,
    after,
    on_fulfillment,
    with_hold,
)
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shipping.boxes import WAREHOUSE
from orderwright.domain.process.stock.parcel_contents import withdraw_parcel


def record_refusal(view: OrderView, number: int, code: str, context: Context) -> Changes:
    """Send a refused parcel to another warehouse, or else hold the order."""
    rejection = on_fulfillment(view, number, fulfillments.RecordPick(refused=code, at=context.now))
    if rejection and _can_route_again(view, number, context):
        # The order allocates the units without this warehouse, and refunds the parcel's label.
        return rejection + withdraw_parcel(after(view, rejection), number, "refused", context, reroute=True)
    hold = PlaceHold(reason=HoldReason.OTHER, note=f"pick refused ({code})", by=WAREHOUSE, at=context.now)
    return with_hold(view, rejection, hold)


def record_late_refusal(view: OrderView, number: int, report: outside.PickStatus, context: Context) -> Changes:
    """Hold the order, because the warehouse has rejected an accepted pick, or has put it on hold."""
    code = report.reason or report.status
    refuse = fulfillments.RecordLateRefusal(code=code, at=context.now)
    reason = HoldReason.INCORRECT_ADDRESS if code == "incorrect_address" else HoldReason.OTHER
    hold = PlaceHold(reason=reason, note=f"pick refused ({code})", by=WAREHOUSE, at=context.now)
    if report.status == "rejected":
        return with_hold(view, on_fulfillment(view, number, refuse, fulfillments.WithdrawPick(at=context.now)), hold)
    if view.fulfillments[number].leaving:
        return ()
    return with_hold(view, on_fulfillment(view, number, refuse), hold)  # the hold makes a worker cancel the pick


def _can_route_again(view: OrderView, number: int, context: Context) -> bool:
    """Return whether a refused parcel could go to another service. A pickup stays where the customer expects it."""
    parcel = view.fulfillments[number]
    if parcel.is_pickup() or view.order.is_ending():
        return False
    setups = context.policy.warehouse_setups.values()
    has_own_services = bool(parcel.service_name()) or any(setup.own_service for setup in setups)
    has_other_warehouse = any(warehouse.id != parcel.warehouse() for warehouse in context.warehouses)
    return has_own_services and has_other_warehouse
