"""Find an order's surplus: the units that left in a parcel although they were cancelled or removed from it.

A surplus unit is in one of three states. If the order still has to ship such a unit, a worker accepts the surplus in
its place. If the unit was cancelled, an operator can charge for it. Otherwise it has shipped twice.
"""

from collections.abc import Sequence

from orderwright.domain.bundles import loose_components
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.capture_amounts import gross_value, has_credit, unused_credit
from orderwright.domain.values import Units, by_line, common_units, subtract_units

UnitsByParcel = dict[int, tuple[Units, ...]]

_UNKNOWN_AMOUNT = (
    "money for this order was taken or returned outside Orderwright, so the amount to charge is unknown; bill the "
    "customer another way, then record it as paid elsewhere"
)
_PREPAID = (
    "the customer has paid in advance for goods that have not shipped, and these goods would use up that money; try "
    "again when the rest has shipped or is cancelled"
)


def surplus(view: OrderView) -> UnitsByParcel:
    """Return the units that were neither accepted as a shipment nor included in a return."""
    unaccepted = {number: parcel.sent for number, parcel in view.fulfillments.items() if parcel.sent}
    if not unaccepted:
        return {}
    for accepted in filter(None, (parcel.accepted for parcel in view.fulfillments.values())):
        unaccepted[accepted.source] = subtract_units(unaccepted[accepted.source], accepted.units)
    returned = [
        Units(line=line, sku="", quantity=quantity)
        for item in view.returns.by_number.values()
        if item.is_unbilled()
        for line, quantity in item.reserved().items()
    ]
    # A parcel that came back is the most likely source of returned goods.
    candidates = dict(
        sorted(unaccepted.items(), key=lambda entry: view.fulfillments[entry[0]].undelivered != "returned")
    )
    return _without(unaccepted, _take(candidates, returned))


def owed_surplus(view: OrderView) -> UnitsByParcel:
    """Return the surplus that can replace units which the order still has to ship."""
    units = _with_customer(view)
    return units and _take(units, open_units(view.order, view.handed_over()))


def unbilled_surplus(view: OrderView) -> UnitsByParcel:
    """Return the surplus about which an operator must decide."""
    return _without(surplus(view), owed_surplus(view))


def cancelled_surplus(view: OrderView) -> UnitsByParcel:
    """Return the surplus for which an operator can charge, because the customer ordered and then cancelled it.

    The cancelled units of a replacement order stay cancelled once they are compensated.
    """
    compensated = [Units(line=line, sku="", quantity=quantity) for line, quantity in view.returns.claimed(None).items()]
    return _take(_without(_with_customer(view), owed_surplus(view)), subtract_units(view.order.cancelled, compensated))


def reason_not_to_collect(view: OrderView, *, charge: bool) -> str:
    """Return why the cancelled surplus cannot be charged (or, without `charge`, settled), or an empty string."""
    if charge:
        is_credit_refunded = has_credit(view) and any(refund.automatic for refund in view.payment.refunds.values())
        is_unknown = view.payment.external_captures or view.process.settled or is_credit_refunded
        return _UNKNOWN_AMOUNT if is_unknown else ""
    placed = view.order.placed
    parcels = [parcel for parcel in view.fulfillments.values() if parcel.handed_over]
    shipped = by_line(units for parcel in parcels for units in parcel.units)
    is_prepaid = unused_credit(view) or (placed and placed.settled_elsewhere() > gross_value(placed, shipped))
    return _PREPAID if is_prepaid and view.has_unshipped_goods() else ""


def _with_customer(view: OrderView) -> UnitsByParcel:
    """Omit the rest of a bundle that was partly taken back, because it cannot count as a shipment."""
    units, bundles = surplus(view), view.order.placed.bundles if view.order.placed else ()
    kept = units and {number: part for number, part in units.items() if not view.fulfillments[number].undelivered}
    return kept and _without(kept, {number: loose_components(bundles, part) for number, part in kept.items()})


def _take(by_parcel: UnitsByParcel, limit: Sequence[Units]) -> UnitsByParcel:
    """Select units parcel by parcel, up to `limit` in total."""
    taken = {}
    for number, units in by_parcel.items():
        if part := common_units(units, limit):
            taken[number], limit = part, subtract_units(limit, part)
    return taken


def _without(by_parcel: UnitsByParcel, removed: UnitsByParcel) -> UnitsByParcel:
    return {n: rest for n, units in by_parcel.items() if (rest := subtract_units(units, removed.get(n, ())))}
