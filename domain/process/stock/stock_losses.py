"""Take allocated stock back from orders when loss or damage leaves a warehouse with too few units.

The parcels that have progressed least lose their units first, and their orders go through stock allocation again. Stock
is never taken from a parcel while a call to the carrier is in progress or a warehouse service is picking it.

Staff may pack a parcel long before they report it, and a count of the shelves misses those units. A write-off that
affects such a parcel therefore asks a person to check, and the worker asks the carrier before it allocates again.
The `quantity` of a `loss` is negative. `progress` and `removed` are keyed by fulfillment ID.
"""

from collections.abc import Mapping
from enum import IntEnum

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain.bundles import rest_of_bundles
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.core.check_requests import questioned_units, request_check
from orderwright.domain.process.core.context import Changes, Context, on_fulfillment, on_order, release
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.stock import Adjust, Stock
from orderwright.domain.streams import fulfillment_id
from orderwright.domain.text import Text, are, plural
from orderwright.domain.values import Units, add_units, common_units, subtract_units, take_sku


class Progress(IntEnum):
    """How far a parcel has come. `LOCKED` means a pending call, a warehouse service's pick or a shipment."""

    PLANNED = 0
    LABELLED = 1
    WITHDRAWN = 2
    PICKING = 3
    PACKED = 4
    READY_FOR_PICKUP = 5
    LOCKED = 6

    def may_be_packed(self) -> bool:
        return Progress.WITHDRAWN <= self <= Progress.READY_FOR_PICKUP


def progress_of(view: OrderView, number: int) -> Progress:
    """Return how far a parcel has come. `WITHDRAWN` means that it is not being picked, but may have been packed."""
    parcel = view.fulfillments.get(number)
    if parcel is None or parcel.open is not None or parcel.handed_over or parcel.pick:
        return Progress.LOCKED
    if parcel.picking and parcel.ready_for_pickup:
        return Progress.READY_FOR_PICKUP
    if parcel.packed:
        return Progress.PACKED
    if parcel.picking:
        return Progress.PICKING
    if parcel.may_be_packed():
        return Progress.WITHDRAWN
    return Progress.LABELLED if parcel.tracking else Progress.PLANNED


def shortage_of(stock: Stock, loss: Adjust) -> int:
    """Return how many allocated units the loss takes. Raises `CommandRefused` if it exceeds the stock on hand."""
    if stock.on_hand + loss.quantity < 0:
        raise CommandRefused(
            Text("cannot remove ", plural(-loss.quantity), f": only {stock.on_hand} on hand"),
            field="quantity",
            code="insufficient_stock",
        )
    return max(0, -loss.quantity - stock.unallocated())


def allocations_to_remove(stock: Stock, loss: Adjust, progress: Mapping[str, Progress]) -> dict[str, int]:
    """Return the units that each parcel in `progress` loses: least progress first, then newest first.

    Raises `CommandRefused` if the loss exceeds the stock that can be removed.
    """
    missing = shortage_of(stock, loss)
    newest_first = reversed(list(stock.allocations))
    changeable = [name for name in newest_first if progress.get(name, Progress.LOCKED) < Progress.LOCKED]
    removed: dict[str, int] = {}
    for parcel_id in sorted(changeable, key=progress.__getitem__):
        if not missing:
            break
        removed[parcel_id] = min(stock.allocations[parcel_id], missing)
        missing -= removed[parcel_id]
    if missing:
        raise CommandRefused(
            Text(
                "cannot reduce the stock yet: ",
                plural(missing),
                are(missing),
                " in parcels awaiting a response from the carrier or warehouse; try again later",
            ),
            field="quantity",
            code="operation_pending",
        )
    return removed


def parcel_missed_by_count(
    stock: Stock, loss: Adjust, progress: Mapping[str, Progress], removed: Mapping[str, int]
) -> str | None:
    """Return a parcel that keeps its units and may be packed. When it ships, they could be deducted a second time.

    For example, 10 cups are on hand, and 2 of them are in a packed parcel. Staff count 8 on the shelf and write off 2,
    which come out of the unallocated stock. When the parcel ships, the stock falls to 6, although the shelf holds 8.
    """
    for parcel_id, parcel_progress in progress.items():
        lost = removed.get(parcel_id, 0)
        # If the parcel loses all its units or bears the whole loss, the check from `short_pick` is enough.
        is_covered = lost in {stock.allocations[parcel_id], -loss.quantity}
        if parcel_progress.may_be_packed() and not is_covered:
            return parcel_id
    return None


def request_count_check(view: OrderView, number: int, sku: str, loss: Adjust, context: Context) -> Changes:
    """Ask a person whether the write-off came from a count that missed packed parcels, unless that is asked already."""
    if any(units.sku == sku for units in questioned_units(view, number, "count")):
        return ()
    parcel = view.fulfillments[number]
    contents = parcel.units + parcel.reportable_units()  # a bundle may have taken the SKU's other units with it
    line = next(units.line for units in contents if units.sku == sku)
    return request_check(view, number, "count", [Units(line=line, sku=sku, quantity=-loss.quantity)], context)


def units_to_remove(
    view: OrderView, number: int, sku: str, quantity: int
) -> tuple[tuple[Units, ...], tuple[Units, ...]]:
    """Return the units that a parcel loses, and the rest of their bundles. Units outside bundles are taken first."""
    bundles = view.placed.bundles
    components = {line for bundle in bundles for line in bundle.numbers()}
    components_first = sorted(view.fulfillments[number].units, key=lambda units: units.line not in components)
    lost = take_sku(components_first, sku, quantity)  # it starts at the end
    return lost, common_units(rest_of_bundles(bundles, lost), subtract_units(components_first, lost))


def short_pick(view: OrderView, number: int, sku: str, quantity: int, loss: Adjust, context: Context) -> Changes:
    """Remove lost units of a SKU and the rest of their bundles from a parcel, so that the order allocates them again."""
    parcel = view.fulfillments[number]
    lost, intact = units_to_remove(view, number, sku, quantity)
    units = add_units(lost, intact)
    parcel_id = fulfillment_id(view.order_id, number)
    report = fulfillments.ReportShortPick(units=units, cause=loss.reason, by=loss.by, at=loss.at, intact=intact)
    reduced = orders.ReduceAssignment(fulfillment_id=parcel_id, units=units, at=loss.at)
    return (
        on_fulfillment(view, number, report)
        + request_check(view, number, "shortage" if parcel.may_be_packed() else "delay", units, context)
        + on_order(view, reduced)
        + release(parcel.warehouse(), parcel_id, units, context)
    )
