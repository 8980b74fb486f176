"""Hold the parcels for which an ordinary label would be wrong, until a person decides on their labels.

- `duties`: the customer has paid the import duties, and would pay them again unless the label is duty-paid (DDP).
- `cash`: the parcel must collect cash on delivery, which Orderwright's labels do not request. If staff ship the parcel,
  `Policy.setup_for` leaves the label to them instead, so this applies to warehouse services and to older parcels.

Each parcel gets one hold per cause, with the reason `SHIPPING_LABEL` and a name such as `duties-1`. Because the hold is
named, neither new parcel details nor the release of another hold ends it.
"""

from typing import Literal, get_args

from orderwright.domain.order import Hold, HoldReason, OrderPlaced, PlaceHold, ReleaseHold
from orderwright.domain.order.events import DUTIES_FEE
from orderwright.domain.process.core.context import Changes, Context, on_order
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.cash_on_delivery import payment_on_delivery

Cause = Literal["duties", "cash"]
_HOLDER = "carrier"


def hold_for_label(view: OrderView, number: int, context: Context) -> Changes:
    """Return the holds that must precede the parcel's label or pick: those that any parcel has not had yet."""
    policy = context.policy
    placed = view.placed
    has_duties = has_paid_duties(placed)
    has_cash = placed.cash_on_delivery and policy.labels_omit_cash
    if not (has_duties or has_cash):
        return ()
    is_duty_paid = policy.labels_are_duty_paid or placed.country in policy.duty_paid_countries
    undecided: dict[str, int] = {}
    for other, parcel in view.unshipped_parcels().items():
        if not parcel.warehouse() or parcel.is_pickup() or parcel.open:
            continue
        if has_duties and (parcel.buys_label() or not is_duty_paid):
            undecided[f"duties-{other}"] = other
        if has_cash and label_omits_cash(view, other):
            undecided[f"cash-{other}"] = other
    for hold in view.order.all_holds:
        undecided.pop(hold.name, None)
    if number not in undecided.values():
        return ()
    holds = [
        PlaceHold(reason=HoldReason.SHIPPING_LABEL, name=name, note="", by=_HOLDER, at=context.now)
        for name in undecided
    ]
    return on_order(view, *holds)


def release_label_hold(view: OrderView, number: int, by: str, context: Context) -> Changes:
    """Release the holds of a parcel that has left or was moved."""
    names = [name for name, hold in view.order.holds.items() if parcel_held_for_label(hold) == number]
    releases = [ReleaseHold(reason=None, name=name, note="", by=by, at=context.now) for name in names]
    return on_order(view, *releases) if releases else ()


def parcel_held_for_label(hold: Hold, cause: Cause | None = None) -> int:
    """Return the number of the parcel if `hold_for_label` placed this hold, by default for any cause, or else 0."""
    prefix, _, number = hold.name.partition("-")
    has_cause = prefix == cause if cause else prefix in get_args(Cause)
    return int(number) if hold.by == _HOLDER and has_cause and number.isdecimal() else 0


def label_omits_cash(view: OrderView, number: int) -> bool:
    """Return whether Orderwright gets the label of a parcel that still has cash to collect."""
    return view.fulfillments[number].needs_label() and payment_on_delivery(view, number) is not None


def has_paid_duties(placed: OrderPlaced) -> bool:
    """Return whether the customer has paid the duties. An order that an earlier release imported has only the fee."""
    return placed.duties_paid or bool(placed.shop and any(fee.name == DUTIES_FEE for fee in placed.fees))
