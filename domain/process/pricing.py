"""What a parcel is worth, and what of it the payment gateway collects.

A line's frozen amount is shared over its units cumulatively, `amount * n // quantity` for the first n units, so the parcels of a
fully shipped line add up to the line to the last cent, however it was split. The shipping and all fees go with the first parcel that
is captured: if the rest of the order is cancelled later, they have been earned. What is not shipped earns them only in an order that has nothing else.

What is settled elsewhere covers what is captured first; the gateway collects what exceeds it.
"""

from collections import Counter
from collections.abc import Collection, Sequence

from orderwright.domain.fulfillment import Fulfillment
from orderwright.domain.order import OrderPlaced
from orderwright.domain.process.order_view import OrderView, fulfillment_id
from orderwright.domain.values import Money, OrderLine


def parcel_value(view: OrderView, number: int, *, after: Collection[int] = ()) -> Money:
    """What to capture for the nth fulfillment, given what was captured before, or will be: that of those `after` which it comes."""
    before: Counter[int] = Counter()
    for other, parcel in view.fulfillments.items():
        if other in after or view.payment.is_paid(fulfillment_id(view.order_id, other)):
            before += units_of(parcel)
    return _value_after(view, before, units_of(view.fulfillments[number]))


def value_to_come(view: OrderView) -> Money:
    """What can still be captured: everything that is neither captured nor cancelled."""
    before: Counter[int] = Counter()
    to_come: Counter[int] = Counter({units.line: units.quantity for units in view.order.to_plan()})
    for number, parcel in view.fulfillments.items():
        if view.payment.is_paid(fulfillment_id(view.order_id, number)):
            before += units_of(parcel)
        elif not parcel.stood_down:
            to_come += units_of(parcel)
    return _value_after(view, before, to_come)


def value_ordered(view: OrderView) -> Money:
    """What the gateway would have collected for the whole order."""
    lines = view.order.placed.lines if view.order.placed else ()
    return _value_after(view, Counter(), Counter({line.number: line.quantity for line in lines}))


def value_handed_over(view: OrderView) -> Money:
    """What the gateway may collect for everything the customer has or the carrier: no more than this is ever captured."""
    units: Counter[int] = Counter()
    for parcel in view.fulfillments.values():
        if parcel.handed_over:
            units += units_of(parcel)
    return _value_after(view, Counter(), units)


def value_cancelled(view: OrderView, units: Counter[int]) -> Money:
    """Return how much less the gateway collects if these units are cancelled on top of earlier cancellations."""
    lines = view.order.placed.lines if view.order.placed else ()
    kept = Counter({line.number: line.quantity for line in lines})
    for cancelled in (*view.order.cancelled, *view.order.cancelling_units):
        kept[cancelled.line] -= cancelled.quantity
    return _value_after(view, kept - units, units)


def _value_after(view: OrderView, captured: Counter[int], units: Counter[int]) -> Money:
    """What these units add to those captured before."""
    placed = view.order.placed
    if placed is None:
        raise ValueError(f"{view.order_id}: there is no such order")
    amount = _collected(placed, captured + units) - _collected(placed, captured)
    return Money(amount=amount, currency=placed.total.currency)


def units_of(parcel: Fulfillment) -> Counter[int]:
    units: Counter[int] = Counter()
    for some in parcel.units:
        units[some.line] += some.quantity
    return units


def _collected(placed: OrderPlaced, units: Counter[int]) -> int:
    """By the gateway, when so many units of each line are captured."""
    amount = sum([line.amount * units[line.number] // line.quantity for line in placed.lines])
    if any(units[line.number] for line in _earning(placed)):
        amount += placed.shipping.amount + sum([fee.amount for fee in placed.fees])
    return max(0, amount - placed.settled_elsewhere())


def _earning(placed: OrderPlaced) -> Sequence[OrderLine]:
    """The lines whose first unit earns the shipping and the fees."""
    return [line for line in placed.lines if not line.digital] or placed.lines
