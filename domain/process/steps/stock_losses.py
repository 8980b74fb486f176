"""Goods that are gone although they are promised: who goes without them, and what becomes of these orders.

Whoever was promised his goods last gives them up, and is planned anew. A parcel that
the carrier is just asked about, or that a warehouse service packs, is left out: it may have left.
"""

from collections.abc import Collection

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.order_view import OrderView, fulfillment_id
from orderwright.domain.process.steps.context import Changes, Context, on_fulfillment, on_order, release
from orderwright.domain.stock import Adjust, Stock
from orderwright.domain.values import Units


def losers(stock: Stock, loss: Adjust, spared: Collection[str]) -> dict[str, int]:
    """How many units each fulfillment gives up, the newest first. Raises `CommandRefused` if more are gone than can be taken."""
    if stock.on_hand + loss.quantity < 0:
        raise CommandRefused(f"only {stock.on_hand} are there", field="quantity")
    missing = stock.allocated - (stock.on_hand + loss.quantity)
    given_up: dict[str, int] = {}
    for identity, quantity in reversed(list(stock.allocations.items())):
        if missing <= 0:
            break
        if identity not in spared:
            given_up[identity] = min(quantity, missing)
            missing -= given_up[identity]
    if missing > 0:
        raise CommandRefused(
            f"{missing} of them are in parcels that the carrier is being asked about; try again when it has answered",
            field="quantity",
        )
    return given_up


def is_spared(view: OrderView, number: int) -> bool:
    """Nothing can be taken out of this parcel now."""
    parcel = view.fulfillments.get(number)
    return parcel is None or parcel.open is not None or parcel.handed_over or bool(parcel.pick)


def short_pick(view: OrderView, number: int, sku: str, quantity: int, loss: Adjust, context: Context) -> Changes:
    """So many units of an article are not in this parcel; its order plans them anew."""
    parcel = view.fulfillments[number]
    units = _last_of(parcel.units, sku, quantity)
    identity = fulfillment_id(view.order_id, number)
    short = fulfillments.ReportShortPick(units=units, cause=loss.reason, by=loss.by, at=loss.at)
    reduced = orders.ReduceAssignment(fulfillment_id=identity, units=units, at=loss.at)
    warehouse = parcel.created.warehouse if parcel.created else ""
    return on_fulfillment(view, number, short) + on_order(view, reduced) + release(warehouse, identity, units, context)


def _last_of(units: tuple[Units, ...], sku: str, quantity: int) -> tuple[Units, ...]:
    """Of several lines with the article the last ones."""
    taken = []
    for some in reversed(units):
        if some.sku == sku and quantity:
            fewer = min(some.quantity, quantity)
            taken.append(Units(line=some.line, sku=sku, quantity=fewer))
            quantity -= fewer
    return tuple(taken)
