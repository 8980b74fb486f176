"""Calculate how many units of each order line a customer can still return, or report as lost or damaged."""

from collections import Counter
from datetime import datetime, timedelta

from orderwright.domain.errors import CommandRefused
from orderwright.domain.fulfillment import Fulfillment
from orderwright.domain.process.order_view import OrderView
from orderwright.domain.process.steps.context import require_placed
from orderwright.domain.values import Units, by_line


def shipped_parcels(view: OrderView) -> dict[int, Fulfillment]:
    """Return the physical parcels that were handed over, by number."""
    return {n: p for n, p in sorted(view.fulfillments.items()) if p.handed_over and p.created and p.created.warehouse}


def shipped_units(view: OrderView) -> Counter[int]:
    return by_line(units for parcel in shipped_parcels(view).values() for units in parcel.units)


def claimable_units(view: OrderView, parcel: int) -> Counter[int]:
    """Return the units of a shipped parcel that are in no claim or return."""
    return _unclaimed(view, parcel) & _unreserved(view)


def returnable_units(view: OrderView) -> Counter[int]:
    """Return the units that the customer can send back. Parcels in transit count, because tracking can lag."""
    undelivered = [_unclaimed(view, number) for number, parcel in shipped_parcels(view).items() if parcel.undelivered]
    return _unreserved(view) - sum(undelivered, Counter[int]())


def units_within_window(view: OrderView, window: timedelta, now: datetime) -> Counter[int]:
    """Return the returnable units whose return window is open. Each parcel's window starts at its delivery."""
    recent = [
        _unclaimed(view, number)
        for number, parcel in shipped_parcels(view).items()
        if not parcel.undelivered and now - (parcel.delivered_at or now) <= window
    ]
    return returnable_units(view) & sum(recent, Counter[int]())


def cancelled_replacement_units(view: OrderView) -> Counter[int]:
    """Return the cancelled units of a replacement order for which the customer has received nothing."""
    return by_line(view.order.cancelled) - view.returns.claimed(None) if view.returns.link else Counter()


def origin_warehouse(view: OrderView, quantities: Counter[int]) -> str:
    """Return the warehouse of the parcel that contained most of these units, or an empty string."""
    parcel = max(shipped_parcels(view).values(), key=lambda p: (by_line(p.units) & quantities).total(), default=None)
    return parcel.created.warehouse if parcel and parcel.created else ""


def units_of(view: OrderView, quantities: Counter[int]) -> tuple[Units, ...]:
    """Return the quantities with their SKUs. Raises `CommandRefused` for an unknown line."""
    skus = {line.number: line.sku for line in require_placed(view).lines}
    if unknown := quantities.keys() - skus.keys():
        raise CommandRefused(f"there is no line {min(unknown)} in this order", field="lines")
    return tuple(Units(line=line, sku=skus[line], quantity=quantity) for line, quantity in sorted(quantities.items()))


def _unclaimed(view: OrderView, parcel: int) -> Counter[int]:
    return by_line(view.fulfillments[parcel].units) - view.returns.claimed(parcel)


def _unreserved(view: OrderView) -> Counter[int]:
    return shipped_units(view) - sum((item.reserved() for item in view.returns.by_number.values()), Counter[int]())
