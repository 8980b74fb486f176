"""Record that a warehouse service will not ship a parcel, at once or after it had accepted the request.

The parcel keeps its stock, and the order gets a hold whose release requests the parcel again. If the service's code is
about the address, the hold's reason is `INCORRECT_ADDRESS`, so that a new address releases it.
"""

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import outside
from orderwright.domain.order import Hold, HoldReason, PlaceHold
from orderwright.domain.order.holds import generated_name
from orderwright.domain.outside_text import PLACEHOLDER, is_address_code
from orderwright.domain.process.core.context import Changes, Context, after, on_fulfillment, on_order
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shipping.boxes import WAREHOUSE
from orderwright.domain.process.stock.parcel_contents import withdraw_parcel

REST_UNKNOWN = "rest_unknown"
"""Replaces the service's code if it ended a pick without saying what became of the rest."""


def record_refusal(view: OrderView, number: int, code: str, context: Context) -> Changes:
    """Send a refused parcel to another warehouse, or else hold the order. No warehouse can ship to a wrong address."""
    code = code or "rejected"
    rejection = on_fulfillment(view, number, fulfillments.RecordPick(refused=code, at=context.now))
    if not rejection:  # the response is already recorded
        return ()
    if not is_address_code(code) and _can_route_again(view, number, context):
        # The order allocates the units without this warehouse, and refunds the parcel's label.
        return rejection + withdraw_parcel(after(view, rejection), number, "refused", context, reroute=True)
    return rejection + hold_for_refusal(view, number, code, context)


def record_late_refusal(view: OrderView, number: int, report: outside.PickStatus, context: Context) -> Changes:
    """Hold the order, because the warehouse has rejected an accepted pick, or has put it on hold.

    The hold makes a worker cancel a pick that is still open. If the warehouse refuses that, the polls continue, so an
    order that staff release is held again for as long as the warehouse reports its own hold.
    """
    parcel = view.fulfillments[number]
    if not parcel.picking:
        return ()
    code = report.reason or report.status
    changes: Changes = ()
    if code != parcel.pick_error:
        changes += on_fulfillment(view, number, fulfillments.RecordLateRefusal(code=code, at=context.now))
    if report.status == "rejected":
        changes += on_fulfillment(view, number, fulfillments.WithdrawPick(at=context.now))
    return changes + hold_for_refusal(after(view, changes), number, code, context)


def hold_for_refusal(view: OrderView, number: int, code: str, context: Context) -> Changes:
    """Hold the order once per reason. Another holder's hold does not count, because it has its own release."""
    parcel = view.fulfillments[number]
    reason = _hold_reason(code)
    is_held = any(hold.by == WAREHOUSE and hold.reason is reason for hold in view.order.holds.values())
    # Staff can change the address while the refusal of the old one is on its way. The next request has the new one.
    is_corrected = is_address_code(code) and parcel.address != view.order.address
    if is_held or view.order.is_ending() or (is_corrected and not (parcel.leaving or parcel.is_pickup())):
        return ()
    name = generated_name(view.order, reason)
    note = f"pick refused ({code})"
    return on_order(view, PlaceHold(reason=reason, name=name, note=note, by=WAREHOUSE, at=context.now))


def refused_parcels(view: OrderView, hold: Hold) -> dict[int, fulfillments.Fulfillment]:
    """Return, by number, the parcels whose refusal by a warehouse service explains the hold."""
    if hold.by != WAREHOUSE:
        return {}
    return {
        number: parcel
        for number, parcel in view.fulfillments.items()
        if parcel.pick_error and not parcel.stood_down and _hold_reason(parcel.pick_error) is hold.reason
    }


def repeats_message(view: OrderView, number: int, response: outside.Answer) -> bool:
    """Return whether the order's notes have the warehouse's free text for its hold, which each further poll repeats."""
    reports_hold = isinstance(response, outside.PickStatus) and response.status == "on_hold"
    if not reports_hold or view.fulfillments[number].pick_error != PLACEHOLDER:
        return False
    return view.order.is_ending() or any(number in refused_parcels(view, hold) for hold in view.order.holds.values())


def _hold_reason(code: str) -> HoldReason:
    return HoldReason.INCORRECT_ADDRESS if is_address_code(code) else HoldReason.OTHER


def _can_route_again(view: OrderView, number: int, context: Context) -> bool:
    """Return whether a refused parcel could go to another service. A pickup stays where the customer expects it."""
    parcel = view.fulfillments[number]
    if parcel.is_pickup() or view.order.is_ending():
        return False
    setups = context.policy.warehouse_setups.values()
    has_own_services = bool(parcel.service_name()) or any(setup.own_service for setup in setups)
    has_other_warehouse = any(warehouse.id != parcel.warehouse() for warehouse in context.warehouses)
    return has_own_services and has_other_warehouse
