"""Find an order's surplus: the units that left in a parcel although they were cancelled or removed from it.

A surplus unit is in one of three states. If the order still has to ship such a unit, a worker accepts the surplus in
its place. If the unit was cancelled, an operator can charge for it. Otherwise it has shipped twice.
`parcel.sent` lists all units that left in this way, including those that were accepted or returned since.
"""

from collections.abc import Mapping, Sequence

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
    for parcel in view.fulfillments.values():
        if accepted := parcel.accepted:
            unaccepted[accepted.source] = subtract_units(unaccepted[accepted.source], accepted.units)

    returned: list[Units] = []
    for item in view.returns.by_number.values():
        if item.is_unbilled():
            returned += units_without_skus(item.reserved())
    # A parcel that came back is the most likely source of returned goods.
    numbers = sorted(unaccepted, key=lambda number: view.fulfillments[number].undelivered != "returned")
    sources = {number: unaccepted[number] for number in numbers}
    return _without(unaccepted, _take(sources, returned))


def owed_surplus(view: OrderView) -> UnitsByParcel:
    """Return the surplus that can replace units which the order still has to ship."""
    with_customer = _with_customer(view)
    if not with_customer:
        return {}
    return _take(with_customer, open_units(view.order, view.handed_over()))


def unbilled_surplus(view: OrderView) -> UnitsByParcel:
    """Return the surplus about which an operator must decide."""
    return _without(surplus(view), owed_surplus(view))


def cancelled_surplus(view: OrderView) -> UnitsByParcel:
    """Return the surplus for which an operator can charge, because the customer ordered and then cancelled it."""
    compensated = units_without_skus(view.returns.claimed(parcel=None))  # cancelled replacement units in a claim
    chargeable = subtract_units(view.order.cancelled, compensated)
    not_owed = _without(_with_customer(view), owed_surplus(view))
    return _take(not_owed, chargeable)


def reason_not_to_charge(view: OrderView) -> str:
    """Return why the gateway cannot charge for the cancelled surplus, or an empty string."""
    is_credit_refunded = has_credit(view) and any(refund.automatic for refund in view.payment.refunds.values())
    repaid_debts = view.process.settled  # what operators have paid the customer outside Orderwright
    is_amount_unknown = view.payment.external_captures or repaid_debts or is_credit_refunded
    return _UNKNOWN_AMOUNT if is_amount_unknown else ""


def reason_not_to_settle(view: OrderView) -> str:
    """Return why the cancelled surplus cannot be written off or recorded as paid elsewhere, or an empty string.

    Accepted surplus uses up advance payments. Only a charge requests a new authorization for the unshipped goods.
    """
    shipped = [units for parcel in view.fulfillments.values() if parcel.handed_over for units in parcel.units]
    placed = view.order.placed
    is_prepaid_elsewhere = placed is not None and placed.settled_elsewhere() > gross_value(placed, by_line(shipped))
    is_prepaid = unused_credit(view) or is_prepaid_elsewhere
    return _PREPAID if is_prepaid and view.has_unshipped_goods() else ""


def units_without_skus(quantities: Mapping[int, int]) -> list[Units]:
    """Convert quantities by line number to units that can be subtracted from others, which compares only lines."""
    return [Units(line=line, sku="", quantity=quantity) for line, quantity in quantities.items()]


def _with_customer(view: OrderView) -> UnitsByParcel:
    """Return the surplus that the customer has or will get, and that can therefore count as a shipment.

    That excludes a lost or returned parcel, and the rest of a bundle that was partly taken back.
    """
    bundles = view.order.placed.bundles if view.order.placed else ()
    with_customer = {}
    for number, units in surplus(view).items():
        whole = subtract_units(units, loose_components(bundles, units))
        if whole and not view.fulfillments[number].undelivered:
            with_customer[number] = whole
    return with_customer


def _take(by_parcel: UnitsByParcel, limit: Sequence[Units]) -> UnitsByParcel:
    """Select units parcel by parcel, up to `limit` in total."""
    taken = {}
    for number, units in by_parcel.items():
        if part := common_units(units, limit):
            taken[number] = part
            limit = subtract_units(limit, part)
    return taken


def _without(by_parcel: UnitsByParcel, removed: UnitsByParcel) -> UnitsByParcel:
    """Subtract units parcel by parcel, and omit the parcels that have none left."""
    remaining = {}
    for number, units in by_parcel.items():
        if rest := subtract_units(units, removed.get(number, ())):
            remaining[number] = rest
    return remaining
