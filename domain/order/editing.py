"""Business rules for editing an order. An edit cancels units and appends lines, so existing lines never change."""

from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import datetime

from msgspec import Struct
from msgspec.structs import asdict, replace

from orderwright.domain.bundles import as_ordered, component_units
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.cancellation import open_units, select_units
from orderwright.domain.order.events import Backorder, EditRequested, OrderEdited, SettledElsewhere
from orderwright.domain.order.state import Order
from orderwright.domain.values import OrderLine, Units, by_line, subtract_units


class Swap(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Replace units of a line by another SKU.

    Attributes:
        line: The line's number.
        sku: The new SKU.
        name: The new product's name.
        quantity: The number of units. By default, all that have not shipped.
        amount: The new price of all these units with tax, in minor units. By default, their price, tax and discount stay.
        tax: The tax that `amount` includes.
    """

    line: int
    sku: str
    name: str = ""
    quantity: int | None = None
    amount: int | None = None
    tax: int = 0


class NewLine(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A line to add to an order.

    Attributes:
        amount: The price of all its units with tax, in minor units.
        tax: The tax that `amount` includes.
        weight_g: The weight of all its units.
        line_id: The shop's own ID of the line.
    """

    sku: str
    quantity: int
    amount: int
    name: str = ""
    tax: int = 0
    weight_g: int = 0
    line_id: str = ""


def changed_lines(
    order: Order, handed_over: frozenset[str], remove: Mapping[int, int], swaps: Sequence[Swap], add: Sequence[NewLine]
) -> tuple[tuple[Units, ...], tuple[OrderLine, ...]]:
    """Return the units that the edit cancels and the lines that it appends. Raises `CommandRefused`.

    The units may have shipped. A removed bundle appears as its components, and an appended one is not expanded yet.
    """
    placed = order.placed
    assert placed is not None  # noqa: S101 - only placed orders get commands
    lines, edit = placed.lines_by_number(), len(order.edits) + 1
    for number in {*remove, *(swap.line for swap in swaps)}:
        _require_own_line(lines, number)
    if add and all(line.digital for line in lines.values()):
        raise CommandRefused("the order has only digital goods, so nothing can be added for shipping", field="add")
    cancelled = by_line(as_ordered(placed.bundles, order.cancelled))
    unshipped = by_line(as_ordered(placed.bundles, open_units(order, handed_over)))
    removed, added = Counter(remove), list[OrderLine]()
    for number, swap in enumerate(swaps, max(lines) + 1):
        line = lines[swap.line]
        kept = line.quantity - cancelled[line.number] - removed[line.number]
        quantity = swap.quantity or max(unshipped[line.number] - removed[line.number], 0) or max(kept, 1)
        added.append(_swapped(line, swap, kept, quantity, number=number, edit=edit))
        removed[line.number] += quantity
    first = max(lines) + len(added) + 1
    added += [OrderLine(number=number, edit=edit, **asdict(line)) for number, line in enumerate(add, first)]
    for number, quantity in removed.items():
        if quantity > (kept := lines[number].quantity - cancelled[number]):
            raise CommandRefused(f"line {number} has {kept} unit(s) that are not cancelled or replaced")
    units = component_units(placed.bundles, removed.items())
    return tuple(replace(item, sku=lines[item.line].sku) for item in units), tuple(added)


def _require_own_line(lines: Mapping[int, OrderLine], number: int) -> None:
    if number not in lines:
        raise CommandRefused(f"there is no line {number}; the order has lines {min(lines)} to {max(lines)}")
    if (bundle := lines[number].bundle) in lines:
        raise CommandRefused(f"line {number} is a component of a bundle; edit the bundle's line {bundle} instead")


def _swapped(line: OrderLine, swap: Swap, kept: int, quantity: int, **numbers: int) -> OrderLine:
    """Return the line that replaces the last `quantity` of the `kept` units. Their values move to it exactly."""
    if swap.sku == line.sku and swap.amount is None:
        raise CommandRefused(f"line {line.number} already has this SKU", field="swap")

    def part(total: int) -> int:
        return total * kept // line.quantity - total * (kept - quantity) // line.quantity

    swapped = replace(
        line,
        sku=swap.sku,
        name=swap.name or (line.name if swap.sku == line.sku else ""),
        quantity=quantity,
        replaces=line.replaces or line.number,
        weight_g=part(line.weight_g) if swap.sku == line.sku else 0,  # the settings give the new SKU's weight
        **{name: part(getattr(line, name)) for name in ("amount", "tax", "discount", "share")},
        **numbers,
    )
    return swapped if swap.amount is None else replace(swapped, amount=swap.amount, tax=swap.tax, discount=0, share=0)


def is_possible(order: Order, edit: EditRequested, handed_over: frozenset[str]) -> bool:
    """Return whether the order still has units to ship, including all that the edit removes."""
    unshipped = open_units(order, handed_over)
    return bool(unshipped) and not subtract_units(edit.units, unshipped)


def apply(order: Order, edit: EditRequested, handed_over: frozenset[str], at: datetime) -> OrderEdited:
    """Return the event that applies a possible edit. It removes units in the same sequence as a cancellation."""
    placed = order.placed
    assert placed is not None  # noqa: S101 - it has an edit
    open_assignments = [item for item in order.assignments if item.fulfillment_id not in handed_over]
    selection = select_units(edit.units, order.to_plan(), order.backorders, open_assignments)
    selection = replace(selection, backorders=_keep_queue_positions(order, selection.backorders, edit.lines))
    cancelled, removed = by_line(order.cancelled), by_line(edit.units)
    total = placed.total.amount + sum(line.amount for line in edit.lines)
    for line in placed.lines:
        kept = line.quantity - cancelled[line.number]
        total -= line.amount * kept // line.quantity - line.amount * (kept - removed[line.number]) // line.quantity
    return OrderEdited(
        **asdict(selection),
        number=edit.number,
        lines=edit.lines,
        bundles=edit.bundles,
        total=replace(placed.total, amount=total),
        settled=SettledElsewhere(by=edit.paid_by, amount=edit.due) if edit.paid_by else None,
        at=at,
    )


def _keep_queue_positions(
    order: Order, remaining: tuple[Backorder, ...], added: Sequence[OrderLine]
) -> tuple[Backorder, ...]:
    """Move a backorder that ends to an added line of the same SKU, so that a new price does not cost its position."""
    waiting = {backorder.units.sku for backorder in remaining}
    ended = {backorder.units.sku: backorder for backorder in order.backorders if backorder.units.sku not in waiting}
    for line in added:
        if backorder := ended.pop(line.sku, None):
            units = Units(line=line.number, sku=line.sku, quantity=min(line.quantity, backorder.units.quantity))
            remaining += (replace(backorder, units=units),)
    return remaining
