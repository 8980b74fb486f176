"""Hold the parcels of a customer who has paid the import duties, until a person decides on their labels.

With an ordinary label, the customer pays the duties again on delivery. Unless the carrier adapter buys it a duty-paid
(DDP) label, each parcel gets one hold with the reason `SHIPPING_LABEL` and the name `duties-N`. Because the hold is
named, neither new parcel details nor the release of another hold ends it.
"""

from orderwright.domain.order import Hold, HoldReason, OrderPlaced, PlaceHold, ReleaseHold
from orderwright.domain.order.events import DUTIES_FEE
from orderwright.domain.process.core.context import Changes, Context, on_order
from orderwright.domain.process.core.order_view import OrderView

_HOLD_PREFIX = "duties-"
_HOLDER = "carrier"


def hold_for_duties(view: OrderView, number: int, context: Context) -> Changes:
    """Return the holds that must precede the parcel's label or pick: one for each parcel that has not had its own."""
    if not has_paid_duties(view.placed):
        return ()
    is_duty_paid = context.policy.labels_are_duty_paid or view.placed.country in context.policy.duty_paid_countries
    earlier = {hold.name for hold in view.order.all_holds}
    undecided = [
        other
        for other, parcel in view.unshipped_parcels().items()
        if parcel.warehouse()
        and not (parcel.is_pickup() or parcel.open)
        and _hold_name(other) not in earlier
        and (parcel.buys_label() or not is_duty_paid)
    ]
    if number not in undecided:
        return ()
    holds = [
        PlaceHold(reason=HoldReason.SHIPPING_LABEL, name=_hold_name(other), note="", by=_HOLDER, at=context.now)
        for other in undecided
    ]
    return on_order(view, *holds)


def release_duties_hold(view: OrderView, number: int, by: str, context: Context) -> Changes:
    """Release the hold of a parcel that has left or was moved."""
    hold = view.order.holds.get(_hold_name(number))
    if hold is None or not parcel_held_for_duties(hold):
        return ()
    return on_order(view, ReleaseHold(reason=None, name=hold.name, note="", by=by, at=context.now))


def parcel_held_for_duties(hold: Hold) -> int:
    """Return the number of the parcel if `hold_for_duties` placed this hold, or else 0."""
    number = hold.name.removeprefix(_HOLD_PREFIX)
    return int(number) if hold.by == _HOLDER and number.isdecimal() else 0


def has_paid_duties(placed: OrderPlaced) -> bool:
    """Return whether the customer has paid the duties. An order that an earlier release imported has only the fee."""
    return placed.duties_paid or bool(placed.shop and any(fee.name == DUTIES_FEE for fee in placed.fees))


def _hold_name(number: int) -> str:
    return f"{_HOLD_PREFIX}{number}"
