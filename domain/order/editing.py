"""Business rules for editing an order. An edit cancels units and appends lines, so existing lines never change.

A download can be swapped or removed only before its delivery. If it is swapped for an unknown SKU, it stays a download.
"""

from collections import Counter
from collections.abc import Container, Mapping, Sequence
from datetime import datetime
from typing import TypeVar

from msgspec.structs import replace

from orderwright.domain.bundles import as_ordered, component_units
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.cancellation import open_units, select_units
from orderwright.domain.order.events import EditRequested, OrderEdited, OrderPlaced, SettledElsewhere
from orderwright.domain.order.state import Order
from orderwright.domain.public_model import PublicStruct
from orderwright.domain.text import Text, are, plural
from orderwright.domain.values import OrderLine, Units, by_line, subtract_units
from orderwright.domain.variations import keeps_product, named_sku

E = TypeVar("E", OrderPlaced, EditRequested)


class Swap(PublicStruct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Replace units of a line by another SKU.

    Attributes:
        line: The line's number.
        sku: The new SKU.
        name: The new product's name. By default, its name in the shop's product data.
        quantity: The number of units. By default, all that have not shipped.
        amount: The new price of all these units with tax, in minor units. By default, their price, tax and discount stay.
        tax: The tax that `amount` includes. If it is 0 and the SKU stays, the line's tax changes in proportion.
    """

    line: int
    sku: str
    name: str = ""
    quantity: int | None = None
    amount: int | None = None
    tax: int = 0


class NewLine(PublicStruct, frozen=True, kw_only=True, forbid_unknown_fields=True):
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


def changed_lines(  # noqa: PLR0913, PLR0917 - the parts of an edit, and the product data
    order: Order,
    handed_over: frozenset[str],
    remove: Mapping[int, int],
    swaps: Sequence[Swap],
    add: Sequence[NewLine],
    stocked: Container[str] = (),
    unit_weights: Mapping[str, int] | None = None,
) -> tuple[tuple[Units, ...], tuple[OrderLine, ...]]:
    """Return the units that the edit cancels and the lines that it appends. Raises `CommandRefused`.

    `remove` holds quantities by line number, `handed_over` the IDs of the shipped parcels, and `stocked` the new SKUs
    that a warehouse knows, which are therefore not digital. A removed bundle appears as its components, and an
    appended one is not expanded yet. The units may have shipped; `is_possible` checks that.

    With `unit_weights`, the grams per SKU in the shop's product data, a swap gets a weight as `_swap_weight` describes.
    """
    placed = order.placed
    assert placed is not None  # noqa: S101 - only placed orders get commands
    lines = placed.lines_by_number()
    edit_number = len(order.edits) + 1
    for number in {*remove, *(swap.line for swap in swaps)}:
        _require_editable_line(lines, number)
    cancelled = by_line(as_ordered(placed.bundles, order.cancelled))
    unshipped = by_line(as_ordered(placed.bundles, open_units(order, handed_over)))
    removed = Counter(remove)
    added: list[OrderLine] = []
    for number, swap in enumerate(swaps, max(lines) + 1):
        line = lines[swap.line]
        kept = line.quantity - cancelled[line.number] - removed[line.number]
        still_unshipped = unshipped[line.number] - removed[line.number]
        # If none is unshipped, name units anyway, so that the edit is refused instead of swapping nothing.
        default_quantity = still_unshipped if still_unshipped > 0 else max(kept, 1)
        quantity = swap.quantity or default_quantity
        swapped = replace(_swapped(line, swap, kept, quantity), number=number, edit=edit_number)
        if not keeps_product(line, swap.sku):
            replaced_weight_g = swapped.weight_g
            swapped = _as_other_product(swapped, swap, placed, stocked)
            if unit_weights is not None and not (swapped.weight_g or swapped.digital):
                swapped = replace(
                    swapped, weight_g=_swap_weight(swapped, named_sku(line), replaced_weight_g, unit_weights)
                )
        added.append(swapped)
        removed[line.number] += quantity
    first = max(lines) + len(added) + 1
    added += [
        OrderLine(
            number=number,
            edit=edit_number,
            sku=line.sku,
            quantity=line.quantity,
            amount=line.amount,
            name=line.name,
            tax=line.tax,
            weight_g=line.weight_g,
            line_id=line.line_id,
        )
        for number, line in enumerate(add, first)
    ]
    is_digital_order = all(line.digital for line in lines.values())
    if is_digital_order and any(not line.digital for line in added):
        raise CommandRefused(
            "the order has only digital goods, so nothing can be added for shipping; submit a separate order instead",
            field="add" if add else "swap",
        )
    for number, quantity in removed.items():
        kept = lines[number].quantity - cancelled[number]
        if quantity > kept:
            raise CommandRefused(
                Text(f"line {number} has ", plural(kept), " that", are(kept), " not cancelled or replaced")
            )
    components = component_units(placed.bundles, removed.items())
    units = tuple(replace(item, sku=lines[item.line].sku) for item in components)
    return units, tuple(added)


def _require_editable_line(lines: Mapping[int, OrderLine], number: int) -> None:
    if number not in lines:
        raise CommandRefused(
            f"there is no line {number}; the order has lines {min(lines)} to {max(lines)}", code="not_found"
        )
    bundle = lines[number].bundle
    if bundle in lines:
        raise CommandRefused(f"line {number} is a component of a bundle; edit the bundle's line {bundle} instead")


def _swapped(line: OrderLine, swap: Swap, kept: int, quantity: int) -> OrderLine:
    """Return the line that replaces the last `quantity` of the `kept` units. Their values move to it exactly."""
    if keeps_product(line, swap.sku) and swap.amount is None:
        raise CommandRefused(f"line {line.number} already has this SKU", field="swap")

    def part(total: int) -> int:  # the value of the kept units before the swap, less their value after it
        return total * kept // line.quantity - total * (kept - quantity) // line.quantity

    swapped = replace(
        line,
        name=swap.name or line.name,
        quantity=quantity,
        replaces=line.replaces or line.number,
        amount=part(line.amount),
        tax=part(line.tax),
        discount=part(line.discount),
        share=part(line.share),
        weight_g=part(line.weight_g),
    )
    if swap.amount is None:
        return swapped
    return replace(swapped, amount=swap.amount, tax=swap.tax, discount=0, share=0)


def _as_other_product(line: OrderLine, swap: Swap, placed: OrderPlaced, stocked: Container[str]) -> OrderLine:
    """Take the name, weight and `digital` of the order's latest line with the new SKU. Without one, the weight is 0."""
    line = replace(line, sku=swap.sku, variation="", options="")
    known = next((other for other in reversed(placed.ordered_lines()) if named_sku(other) == swap.sku), None)
    if known is None:
        return replace(line, name=swap.name, weight_g=0, digital=line.digital and swap.sku not in stocked)
    weight_g = known.weight_g * line.quantity // known.quantity
    return replace(line, name=swap.name or known.name, weight_g=weight_g, digital=known.digital)


def _swap_weight(line: OrderLine, replaced_sku: str, replaced_weight_g: int, unit_weights: Mapping[str, int]) -> int:
    """Return the new product's weight if it is known and differs, and else the weight of the replaced units.

    The two lines then have equal weights exactly if the parcel's weight stays, so a label from a portal stays valid.
    """
    new = unit_weights.get(line.sku)
    if new is None or (not replaced_weight_g and new == unit_weights.get(replaced_sku)):
        return replaced_weight_g
    return new * line.quantity


def with_names(event: E, names: Mapping[str, str]) -> E:
    """Fill in the missing names of lines and bundles from `names`, by SKU. A name that the customer saw stays."""

    def named(line: OrderLine) -> OrderLine:
        return replace(line, name=line.name or names.get(line.sku, ""))

    bundles = tuple(replace(bundle, line=named(bundle.line)) for bundle in event.bundles)
    return replace(event, lines=tuple(map(named, event.lines)), bundles=bundles)


def is_possible(order: Order, edit: EditRequested, handed_over: frozenset[str]) -> bool:
    """Return whether the order still has units to ship, including all that the edit removes."""
    unshipped = open_units(order, handed_over)
    return bool(unshipped) and not subtract_units(edit.units, unshipped)


def apply(order: Order, edit: EditRequested, handed_over: frozenset[str], at: datetime) -> OrderEdited:
    """Return the event for an edit that `is_possible`. It takes its units from where a cancellation would."""
    placed = order.placed
    assert placed is not None  # noqa: S101 - it has an edit
    selection = select_units(order, edit.units, handed_over)
    cancelled = by_line(order.cancelled)
    removed = by_line(edit.units)
    total = placed.total.amount + sum(line.amount for line in edit.lines)
    for line in placed.lines:
        kept = line.quantity - cancelled[line.number]
        price_before = line.amount * kept // line.quantity
        price_after = line.amount * (kept - removed[line.number]) // line.quantity
        total -= price_before - price_after
    return OrderEdited(
        units=selection.units,
        stood_down=selection.stood_down,
        reduced=selection.reduced,
        backorders=selection.backorders,
        number=edit.number,
        lines=edit.lines,
        bundles=edit.bundles,
        total=replace(placed.total, amount=total),
        settled=SettledElsewhere(by=edit.paid_by, amount=edit.due, paid_later=edit.paid_later)
        if edit.paid_by
        else None,
        at=at,
    )


def origins(placed: OrderPlaced) -> dict[int, int]:
    """Map each line number to its origin. Lines with one origin share a personalization.

    A component has the origin of its bundle, and a swap that of the line it replaces. Other lines are their own origin.
    """
    lines = placed.lines_by_number()
    ordered = {number: lines.get(line.bundle, line) for number, line in lines.items()}
    return {number: line.replaces or line.number for number, line in ordered.items()}


def products(placed: OrderPlaced) -> dict[int, tuple[str, str]]:
    """Map each line number to its SKU and options. Two variations share their stock, but are different goods."""
    lines = placed.lines_by_number()
    return {n: (line.sku, line.options or lines.get(line.bundle, line).options) for n, line in lines.items()}


def pair_by_sku(
    placed: OrderPlaced, old: Sequence[Units], new: Sequence[Units], *, across_origins: bool = True
) -> tuple[tuple[Units, ...], tuple[Units, ...]]:
    """Return the `old` and the `new` units that pair up by SKU, as two tuples whose entries correspond.

    Their options must be equal too. Lines with one origin pair first, and others only if `across_origins`.
    """
    origin = origins(placed)
    product = products(placed)
    unpaired_old = by_line(old)
    unpaired_new = by_line(new)
    candidates = [(first, second) for first in old for second in new if first.sku == second.sku]
    candidates = [(first, second) for first, second in candidates if product[first.line] == product[second.line]]
    related = [(first, second) for first, second in candidates if origin[first.line] == origin[second.line]]
    paired_old: list[Units] = []
    paired_new: list[Units] = []
    pairs = related + candidates if across_origins else related
    for first, second in pairs:
        if quantity := min(unpaired_old[first.line], unpaired_new[second.line]):
            paired_old.append(replace(first, quantity=quantity))
            paired_new.append(replace(second, quantity=quantity))
            unpaired_old[first.line] -= quantity
            unpaired_new[second.line] -= quantity
    return tuple(paired_old), tuple(paired_new)
