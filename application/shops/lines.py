"""Turn the lines that were edited or refunded in the shop into a cancellation or an edit, or else into a conflict.

Only a change since the last read has an effect, so what an operator changed in Orderwright stays. If both sides removed
the same units, they are removed once.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from unicodedata import normalize

from msgspec import structs

from orderwright.application.imports.order_conversion import ImportOptions
from orderwright.application.orders.commands import CancelOrder
from orderwright.application.orders.edit_order import EditOrder
from orderwright.application.shops.api import OrderSnapshot
from orderwright.application.shops.conversion import describe_refusal, to_submission, unreadable_amounts
from orderwright.application.shops.draft import Draft
from orderwright.application.shops.shipments import unreported_units
from orderwright.application.submission.totals import prorate_tax_and_discount
from orderwright.domain.errors import CommandRefused
from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.order import CancelReason
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.order.editing import NewLine
from orderwright.domain.process.core.shop_connection import ShopLine
from orderwright.domain.values import Units, add_units, subtract_units


@dataclass(slots=True)
class _Difference:
    """What to `remove` by line number and to `add` by the shop's line ID. Any of the `doubts` prevents all of it."""

    remove: Counter[int] = field(default_factory=Counter)
    add: Counter[str] = field(default_factory=Counter)
    changes: list[str] = field(default_factory=list)  # what the shop changed, for the description of a conflict
    doubts: list[str] = field(default_factory=list)
    is_payment_in_doubt: bool = False


def follow_lines(draft: Draft, order: OrderSnapshot, options: ImportOptions) -> bool:
    """Apply the shop's lines. Return False if they must wait for a pending edit or cancellation."""
    lines = _with_lines_turned_digital(draft, order)
    if lines == draft.last_read.lines:
        return True
    draft.match_lines(lines)
    draft.update_read(lines=lines)
    difference = _compare(draft, lines)
    state = draft.view.order
    if state.editing or (state.cancelling and difference.add):
        draft.update_read(lines=draft.last_read.lines)
        return False
    difference.doubts += _doubts(draft, order, lines)
    if not difference.doubts and (difference.add or difference.remove):
        try:
            _apply(draft, order, difference, options)
        except CommandRefused as refusal:
            difference.doubts.append(describe_refusal(refusal))
            difference.is_payment_in_doubt = order.refunded > draft.view.process.shop.refunded
    if difference.doubts:
        changes = ", ".join(difference.changes[:10]) or "its lines"
        doubts = list(dict.fromkeys(difference.doubts))
        description = f"the order changed in the shop ({changes}), but {'; '.join(doubts[:3])}"
        draft.conflict(description, is_payment_in_doubt=difference.is_payment_in_doubt)
    return True


def cancel(draft: Draft, lines: Mapping[int, int] | None = None) -> CommandRefused | None:
    """Cancel `lines`, or else all unshipped units. Remember `lines` in case they leave before a worker stops them."""
    refusal = draft.run(CancelOrder, lines=lines, reason=CancelReason.OTHER)
    order = draft.view.order
    if lines and order.cancelling:
        pending = order.cancelling_units or open_units(order, draft.view.handed_over())
        draft.update_read(cancelled=add_units(order.cancelled, pending))
    return refusal


def check_cancellations(draft: Draft) -> None:
    """Report the units that left although the shop had removed them."""
    order = draft.view.order
    if draft.new_read.cancelled and not order.cancelling:
        if late := subtract_units(draft.new_read.cancelled, order.cancelled):
            draft.conflict(f"{format_units(late)} shipped although the shop had removed or refunded the units")
        draft.update_read(cancelled=())


def has_removal(before: Sequence[ShopLine], now: Sequence[ShopLine]) -> bool:
    """Return whether the shop has removed a line or lowered its quantity."""
    quantities = {line.id: line.quantity for line in now}
    return any(quantities.get(line.id, 0) < line.quantity for line in before)


def _with_lines_turned_digital(draft: Draft, order: OrderSnapshot) -> tuple[ShopLine, ...]:
    """Return the shop's lines, and as last read those that are missing only because their product is now digital."""
    current = {line.id for line in order.lines}
    missing = [line for line in draft.last_read.lines if line.id not in current]
    try:
        digital = [line for line in order.exported.amounts().lines if line.digital] if missing else []
    except CommandRefused:
        digital = []
    ids = {line.line_id for line in digital}
    skus = {line.sku for line in digital} if draft.lacks_line_ids() else set()
    turned_digital = [line for line in missing if line.id in ids or line.sku in skus]
    return tuple(sorted([*order.lines, *turned_digital], key=lambda line: line.id))


def _doubts(draft: Draft, order: OrderSnapshot, lines: tuple[ShopLine, ...]) -> Iterator[str]:
    """Yield the reasons why the shop's lines may not say what its staff want."""
    refunded_before = {line.id: line.refunded for line in draft.last_read.lines}
    removed_ids = refunded_before.keys() - {line.id for line in lines}
    cause = unreadable_amounts(order) if removed_ids else ""
    if cause:
        yield cause
    if order.updated_at < draft.last_read.modified_at:
        yield "the shop shows an older version of the order, perhaps from a backup"
    shipped = draft.shipped()
    unreported = unreported_units(draft, order)
    for line in lines:
        has_new_refund = line.refunded > refunded_before.get(line.id, 0)
        covers_shipped = shipped[line.id] > line.quantity - line.refunded
        if has_new_refund and covers_shipped and unreported[line.id]:  # so staff cannot have meant a return
            yield f"{shipped[line.id]} x {line.sku} had already shipped"


def _compare(draft: Draft, lines: tuple[ShopLine, ...]) -> _Difference:
    """Compare each line of the last read with the shop's current line. A missing line counts as a quantity of 0."""
    before = {line.id: line for line in draft.last_read.lines}
    current = {line.id: line for line in lines}
    unshipped = draft.unshipped()
    shipped = draft.shipped()
    if has_removal(draft.last_read.lines, lines):
        before = _without_refused_additions(draft, before, current)
    difference = _Difference()
    for line_id, line in (before | current).items():
        absent = ShopLine(id=line_id, sku=line.sku, quantity=0)
        old = before.get(line_id, absent)
        new = current.get(line_id, absent)
        _compare_line(old, new, unshipped.get(line_id, Counter()), shipped[line_id], difference)
    return difference


def _without_refused_additions(
    draft: Draft, before: dict[str, ShopLine], current: dict[str, ShopLine]
) -> dict[str, ShopLine]:
    """Return the last read without the units that the shop added and that never became part of the order.

    Staff can save a size change in two steps. The addition alone is refused as unpaid, so it counts again with the
    removal. Otherwise, the removal would cancel the goods and list their price as owed.
    """
    all_units = tuple(Units(line=line.number, sku=line.sku, quantity=line.quantity) for line in draft.view.placed.lines)
    ever_ordered = draft.totals(all_units)
    lines = dict(before)
    for line_id, line in before.items():
        is_unchanged = current.get(line_id) == line
        if is_unchanged and not line.refunded and ever_ordered[line_id] < line.quantity:
            lines[line_id] = structs.replace(line, quantity=ever_ordered[line_id])
    return lines


def _compare_line(old: ShopLine, new: ShopLine, unshipped: Counter[int], shipped: int, result: _Difference) -> None:
    """Add one line's change to `result`, but only as far as Orderwright's units still differ from the shop's."""
    sku = old.sku or new.sku
    newly_refunded = new.refunded - old.refunded
    added = new.quantity - old.quantity
    excess = unshipped.total() + shipped - (new.quantity - new.refunded)  # units beyond those that the shop expects
    to_remove = min(newly_refunded - added, excess)
    has_new_sku = old.sku and new.sku and normalize("NFC", old.sku) != normalize("NFC", new.sku)
    if added:
        result.changes.append(f"{sku} from {old.quantity} to {new.quantity}")
    if newly_refunded > 0:
        result.changes.append(f"{newly_refunded} x {sku} refunded")
    if unshipped and has_new_sku:
        result.doubts.append(f"the SKU {old.sku} is now {new.sku}")
    elif newly_refunded < 0 and excess < 0:
        result.doubts.append(
            f"a refund of {sku} was deleted after its units were cancelled, so they will not ship and no money is listed "
            "as owed; unless the customer has received that money, repay it at the payment provider"
        )
    elif newly_refunded > 0 and added > 0 and unshipped:  # they would offset each other, but the money is gone
        result.doubts.append(f"the shop does not show that the added units of {sku} are paid for")
        result.is_payment_in_doubt = True
    elif added > newly_refunded and excess < 0:
        result.add[new.id] = min(added - newly_refunded, -excess)
    elif to_remove > 0:
        if added < 0 and shipped > new.quantity - new.refunded:
            result.doubts.append(f"{shipped} x {sku} had already shipped")
        elif newly_refunded > 0 and shipped and unshipped:
            result.doubts.append(f"the shop does not say whether shipped or unshipped units of {sku} were refunded")
        for number, quantity in sorted(unshipped.items(), reverse=True):
            result.remove += {number: min(quantity, to_remove)}
            to_remove -= min(quantity, to_remove)


def _apply(draft: Draft, order: OrderSnapshot, difference: _Difference, options: ImportOptions) -> None:
    """Cancel or edit. A higher total counts as paid only if the shop shows the payment. Raises `CommandRefused`."""
    if not difference.add:
        refusal = cancel(draft, difference.remove)
    else:
        edit = {"add": _new_lines(order, difference.add, options), "remove": dict(difference.remove) or None}
        refusal = draft.run(EditOrder, **edit)
        if refusal and refusal.field == "payment":  # the edit costs more than the customer has paid so far
            if order.received is None or not order.collected:
                raise CommandRefused("the shop does not show that the customer has paid the higher total")
            refusal = draft.run(EditOrder, **edit, paid_by=order.exported.shop)
    if refusal:
        raise CommandRefused(refusal.reason)


def _new_lines(order: OrderSnapshot, added: Counter[str], options: ImportOptions) -> list[NewLine]:
    """Price the added units like the rest of their line in the shop."""
    submission = to_submission(order, options)
    lines = []
    for line, tax_less_discount in zip(submission.lines, prorate_tax_and_discount(submission).lines, strict=True):
        quantity = added[line.line_id or ""]
        if not quantity:
            continue
        if line.text:
            raise CommandRefused(f"the added units of {line.sku} are personalized")
        new_line = NewLine(
            sku=line.sku,
            quantity=quantity,
            amount=(line.amount + tax_less_discount) * quantity // line.quantity,
            tax=line.tax * quantity // line.quantity,
            weight_g=line.weight_g * quantity // line.quantity,
            name=line.name or "",
            line_id=line.line_id or "",
        )
        lines.append(new_line)
    if len(lines) != len(added):
        raise CommandRefused("the shop gives no price for the added units")
    return lines
