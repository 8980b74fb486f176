"""Decide to which line of the shop's order each line of Orderwright's order belongs.

A line normally has the ID of the shop's line from its import, and a swapped line inherits that ID. Two kinds of line
need a match by SKU: a line from a file without line IDs, and a line that an operator added or swapped. The match is
stored by line number in `ShopOrderRead.line_ids`, so it still holds after the shop has changed or removed its line.
"""

from collections import Counter
from collections.abc import Mapping, Sequence

from orderwright.domain.bundles import as_ordered
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.shop_connection import ShopLine
from orderwright.domain.values import OrderLine, by_line


def shop_line_id(line: OrderLine, stored_ids: Sequence[str]) -> str:
    """Return the stored match of the line, else its own ID, else the match of the line that it replaces, or ""."""
    matches = dict(enumerate(stored_ids, 1))
    return matches.get(line.number) or line.line_id or matches.get(line.replaces, "")


def match_file_lines(lines: Sequence[OrderLine], shop_lines: Sequence[ShopLine]) -> tuple[str, ...]:
    """Match each line without an ID to a different shop line with its SKU, if possible one with the same quantity."""
    unmatched = list(shop_lines)
    matches = {}
    for line in lines:
        if line.line_id:
            continue
        same_sku = [other for other in unmatched if other.sku == decode_id(line.sku)]
        same_quantity = [other for other in same_sku if other.quantity == line.quantity]
        if same_sku:
            match = (same_quantity or same_sku)[0]
            unmatched.remove(match)
            matches[line.number] = match.id
        else:  # the shop has no line with this invented ID, so the line counts as removed there
            matches[line.number] = f"line-{line.number}"
    return _in_line_order(matches)


def match_edited_lines(view: OrderView, stored_ids: Sequence[str], shop_lines: Sequence[ShopLine]) -> tuple[str, ...]:
    """Return `stored_ids` with matches for the lines that an operator added or swapped.

    If size M is swapped for L only in Orderwright, L stays with the shop's line for M, and is reported as that line.
    Once staff make the same change in the shop, that line has too few units, and L moves to the shop's line for L.
    """
    lines = [line for line in view.placed.ordered_lines() if not line.digital]
    cancelled = by_line(as_ordered(view.placed.bundles, view.order.cancelled))
    units = {line.number: line.quantity - cancelled[line.number] for line in lines}
    spare = Counter({other.id: other.quantity for other in shop_lines})  # the shop's units less ours, by its line
    for line in lines:
        spare[shop_line_id(line, stored_ids)] -= units[line.number]

    matches = dict(enumerate(stored_ids, 1))
    for line in lines:
        # A line is imported (no `edit`), added in the shop (its own `line_id`), added here, or swapped (`replaces`).
        is_from_shop = not line.edit or (line.line_id and not line.replaces)
        if is_from_shop or not units[line.number]:
            continue
        current_id = shop_line_id(line, stored_ids)
        same_sku = [other for other in shop_lines if other.sku == decode_id(line.sku)]
        has_own_line = any(other.id == current_id for other in same_sku)
        if has_own_line or (current_id and spare[current_id] >= 0):
            continue
        # A second swap inherits the ID from the import, although the line that it replaces may have moved since.
        # The matches of all swaps of the same original line are therefore candidates too.
        of_swaps = {matches.get(each.number) for each in lines if line.replaces and each.replaces == line.replaces}
        candidates = same_sku + [other for other in shop_lines if other.id in of_swaps]
        fitting = [other for other in candidates if spare[other.id] - other.refunded >= units[line.number]]
        if not fitting and not current_id and len(same_sku) == 1:
            fitting = same_sku  # an operator added more units than the shop has
        if fitting:
            matches[line.number] = fitting[0].id
            spare[fitting[0].id] -= units[line.number]
            spare[current_id] += units[line.number]
    return _in_line_order(matches)


def _in_line_order(matches: Mapping[int, str]) -> tuple[str, ...]:
    return tuple(matches.get(number, "") for number in range(1, max(matches, default=0) + 1))
