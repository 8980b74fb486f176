"""Turn the lines that were edited or refunded in the shop into a cancellation or an edit, or else into a conflict.

The shop's lines are compared with the *agreed* lines, which are the last ones that both sides had in common. A
difference between those has an effect only as far as the order here still differs from the shop's. So what an operator
changed in Orderwright stays, and units that both sides removed are removed once.

An edit that is refused stays pending: the agreed lines stay as they are, and each read tries it again. A refund is never
pending, because its money has gone. It is applied on its own at once, or else an operator decides.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any
from unicodedata import normalize

from msgspec import structs

from orderwright.application.back_office.orders.change_texts import ChangeTexts
from orderwright.application.back_office.orders.commands import CancelOrder
from orderwright.application.back_office.orders.edit_order import EditOrder
from orderwright.application.connectors.imports.order_conversion import ImportOptions
from orderwright.application.connectors.shops import legacy_reads
from orderwright.application.connectors.shops.api import OrderSnapshot
from orderwright.application.connectors.shops.conversion import describe_refusal, to_submission, unreadable_amounts
from orderwright.application.connectors.shops.draft import Draft
from orderwright.application.connectors.shops.shipments import unreported_units
from orderwright.application.pipeline.commands.command import Transition
from orderwright.application.pipeline.submission import OrderSubmission
from orderwright.application.pipeline.submission.totals import prorate_tax_and_discount
from orderwright.domain.errors import CommandRefused
from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.order import CancellationRequested, CancelReason
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.order.editing import NewLine
from orderwright.domain.order.events import EditRequested
from orderwright.domain.personal import Note, Sealed
from orderwright.domain.process.accounts.capture_amounts import gross_value, units_not_cancelled
from orderwright.domain.process.core.shop_connection import LINES, ShopEdit, ShopLine, ShopOrderRead
from orderwright.domain.process.edits.rules import as_edited
from orderwright.domain.process.shops.changes import goods_revision
from orderwright.domain.values import Units, add_units, by_line, subtract_units


@dataclass(frozen=True, slots=True, kw_only=True)
class LinesResult:
    """`agreed` has the lines before an edit that is still pending, and is otherwise empty.

    `cancelled` has all units that are cancelled once the shop's cancellations have finished, in case they leave before a
    worker stops them. With `must_wait`, another edit or cancellation has to finish before the shop's lines can apply.
    """

    agreed: tuple[ShopLine, ...]
    cancelled: tuple[Units, ...]
    must_wait: bool = False


@dataclass(slots=True)
class _Difference:
    """What to `remove` by line number and to `add` by the shop's line ID. Any doubt or obstacle prevents all of it."""

    remove: Counter[int] = field(default_factory=Counter)
    add: Counter[str] = field(default_factory=Counter)
    changes: list[str] = field(default_factory=list)  # what the shop changed, for the description of a conflict
    doubts: list[str] = field(default_factory=list)  # only an operator can settle these
    obstacles: list[str] = field(default_factory=list)  # a later read may no longer find these
    is_payment_in_doubt: bool = False
    edit: ShopEdit | None = None  # for an operator to accept

    def description(self) -> str:
        changes = ", ".join(self.changes[:10]) or "its lines"
        causes = list(dict.fromkeys(self.doubts + self.obstacles))
        return f"the order changed in the shop ({changes}), but {'; '.join(causes[:3])}"


def follow_lines(draft: Draft, order: OrderSnapshot, options: ImportOptions, before: LinesResult) -> LinesResult:
    """Apply the shop's lines. `before` is the result of `check_cancellations`."""
    lines = _with_lines_turned_digital(draft, order)
    last = draft.last_read.lines
    pending = before.agreed or legacy_reads.agreed_lines(draft)
    state = draft.view.order
    has_new_refund = _has_new_refund(draft, order, lines)
    if lines == last and (not pending or has_new_refund or state.editing or state.cancelling):
        return replace(before, agreed=pending)
    agreed = last if has_new_refund else pending or last
    draft.match_lines(lines)
    difference = _compare(draft, agreed, lines)
    if state.editing or (state.cancelling and difference.add):
        draft.shop_lines = last
        return replace(before, must_wait=True)
    _find_doubts(draft, order, lines, difference)
    cancelled = before.cancelled
    if not (difference.doubts or difference.obstacles) and (difference.add or difference.remove):
        try:
            _apply(draft, order, difference, options)
        except CommandRefused as refusal:
            difference.obstacles.append(describe_refusal(refusal))
            difference.is_payment_in_doubt = order.refunded > draft.view.process.shop.refunded
        if not difference.add and draft.view.order.cancelling:
            cancelled = _eventually_cancelled(draft)

    still_agreed: tuple[ShopLine, ...] = ()
    if has_new_refund:
        _report_refund(draft, difference)
        still_agreed = _with_same_change(pending, last, lines) if pending else ()
    elif difference.doubts:
        if lines != last or draft.awaits_decision(LINES):
            draft.conflict(difference.description(), replaces=LINES)
        draft.agree(LINES)
    elif difference.obstacles:
        draft.differ(LINES, difference.description(), is_new=lines != last, edit=difference.edit)
        still_agreed = agreed
    else:
        draft.agree(LINES)
    return LinesResult(agreed=still_agreed, cancelled=cancelled)


def apply_edit(draft: Draft, edit: ShopEdit, paid_by: str) -> CommandRefused | None:
    """Request the edit and set the texts of its lines, or else return the refusal and do neither."""
    trial = Draft(draft.view, draft.last_read, draft.context)
    refusal = trial.run(EditOrder, **edit_arguments(edit, paid_by))
    request = trial.view.order.editing
    if request and edit.texts and not refusal:
        texts = zip(request.ordered_lines(), edit.texts, strict=True)
        refusal = trial.run(ChangeTexts, lines={line.number: draft.context.decrypt(text) or "" for line, text in texts})
    if not refusal:
        draft.add(trial.changes)
    return refusal


def edit_arguments(edit: ShopEdit, paid_by: str) -> dict[str, Any]:
    """Return the arguments of `EditOrder`. Without `paid_by`, the new lines become cheaper by the amount that is due."""
    remove = dict(by_line(edit.remove)) or None
    if paid_by:
        return {"add": edit.add, "remove": remove, "paid_by": paid_by if edit.due else None}
    left_to_waive = edit.due
    add = []
    for line in edit.add:
        amount = max(0, line.amount - left_to_waive)
        left_to_waive -= line.amount - amount
        add.append(structs.replace(line, amount=amount, tax=line.tax * amount // max(1, line.amount)))
    return {"add": add, "remove": remove}


def check_cancellations(draft: Draft) -> LinesResult:
    """Report the units that left although the shop had removed them. Return what is pending from the last read."""
    order = draft.view.order
    cancelled = draft.last_read.cancelled
    if cancelled and not order.cancelling:
        if late := subtract_units(cancelled, order.cancelled):
            draft.conflict(f"{format_units(late)} shipped although the shop had removed or refunded the units")
        cancelled = ()
    return LinesResult(agreed=draft.last_read.agreed_lines, cancelled=cancelled)


def has_removal(before: Sequence[ShopLine], now: Sequence[ShopLine]) -> bool:
    """Return whether the shop has removed a line or lowered its quantity."""
    quantities = {line.id: line.quantity for line in now}
    return any(quantities.get(line.id, 0) < line.quantity for line in before)


def _eventually_cancelled(draft: Draft) -> tuple[Units, ...]:
    order = draft.view.order
    pending = order.cancelling_units or open_units(order, draft.view.handed_over())
    return add_units(order.cancelled, pending)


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


def _report_refund(draft: Draft, difference: _Difference) -> None:
    """Report a refund that was not applied. A pending edit cannot be accepted until the next read has updated it."""
    pending = list(draft.view.process.shop.unresolved(LINES).values())
    if difference.doubts or difference.obstacles:
        draft.conflict(difference.description(), replaces=LINES, is_payment_in_doubt=difference.is_payment_in_doubt)
    elif pending:
        draft.differ(LINES, pending[-1].description, is_new=False)


def _has_new_refund(draft: Draft, order: OrderSnapshot, lines: Sequence[ShopLine]) -> bool:
    """Return whether the shop has made or deleted a refund since the last read."""
    last_read = draft.last_read
    if order.refunded > draft.view.process.shop.refunded or order.pending_refunds > last_read.pending_refunds:
        return True
    refunded_before = {line.id: line.refunded for line in last_read.lines}
    return any(line.refunded != refunded_before.get(line.id, 0) for line in lines)


def _with_same_change(
    agreed: Sequence[ShopLine], before: Sequence[ShopLine], now: Sequence[ShopLine]
) -> tuple[ShopLine, ...]:
    """Return the agreed lines with the change from `before` to `now`, so that the pending edit stays the same."""
    quantities = Counter({line.id: line.quantity for line in agreed})
    quantities.update({line.id: line.quantity for line in now})
    quantities.subtract({line.id: line.quantity for line in before})
    refunded = {line.id: line.refunded for line in now}
    skus = {line.id: line.sku for line in (*now, *agreed)}
    return tuple(
        ShopLine(id=line_id, sku=sku, quantity=max(0, quantities[line_id]), refunded=refunded.get(line_id, 0))
        for line_id, sku in sorted(skus.items())
    )


def _was_changed_here_since(draft: Draft) -> bool:
    """Return whether an operator has edited the order or cancelled units since the shop last changed its lines."""
    if draft.shop_lines != draft.last_read.lines:
        return False
    is_changed = False
    lines: tuple[ShopLine, ...] = ()
    for event in draft.history():
        if isinstance(event, ShopOrderRead) and event.lines != lines:
            lines = event.lines
            is_changed = False
        elif isinstance(event, EditRequested | CancellationRequested):
            is_changed = is_changed or not draft.view.process.shop.is_connector(event.by)
    return is_changed


def _find_doubts(draft: Draft, order: OrderSnapshot, lines: tuple[ShopLine, ...], result: _Difference) -> None:
    """Add the reasons why the shop's lines may not say what its staff want."""
    last_read = draft.last_read
    refunded_before = {line.id: line.refunded for line in last_read.lines}
    agreed = {line.id: line.quantity for line in last_read.agreed_lines}
    removed_ids = (refunded_before.keys() | agreed.keys()) - {line.id for line in lines}
    cause = unreadable_amounts(order) if removed_ids else ""
    if cause:
        result.obstacles.append(cause)
    if order.updated_at < last_read.modified_at:
        result.doubts.append("the shop shows an older version of the order, perhaps from a backup")
    shipped = draft.shipped()
    unreported = unreported_units(draft, order)
    for line in lines:
        if line.refunded <= refunded_before.get(line.id, 0):
            continue
        covers_shipped = shipped[line.id] > line.quantity - line.refunded
        if covers_shipped and unreported[line.id]:  # so staff cannot have meant a return
            result.doubts.append(f"{shipped[line.id]} x {line.sku} had already shipped")
        if agreed and line.quantity > agreed.get(line.id, 0):
            result.doubts.append(f"the shop does not show that the added units of {line.sku} are paid for")
            result.is_payment_in_doubt = True
        elif result.add and order.received is None:  # as one edit, the refunded money would pay for the added units
            result.doubts.append("the shop does not show that the added units are paid for")
            result.is_payment_in_doubt = True


def _compare(draft: Draft, agreed: tuple[ShopLine, ...], lines: tuple[ShopLine, ...]) -> _Difference:
    """Compare each agreed line with the shop's current line. A missing line counts as a quantity of 0."""
    before = {line.id: line for line in agreed}
    current = {line.id: line for line in lines}
    unshipped = draft.unshipped()
    shipped = draft.shipped()
    if has_removal(agreed, lines):
        before = _without_refused_additions(draft, before, current)
    difference = _Difference()
    for line_id, line in (before | current).items():
        old = before.get(line_id, ShopLine(id=line_id, sku=line.sku, quantity=0))
        new = current.get(line_id, ShopLine(id=line_id, sku=line.sku, quantity=0))
        _compare_line(old, new, unshipped.get(line_id, Counter()), shipped[line_id], difference)
    if difference.add and not difference.doubts and _keeps_removed_goods(draft, lines, difference.remove):
        difference.doubts.append("the added units may replace goods that an earlier change did not remove here")
    return difference


def _keeps_removed_goods(draft: Draft, lines: Sequence[ShopLine], remove: Counter[int]) -> bool:
    """Return whether units of a line that the shop has removed have shipped or will ship, as after a refused edit."""
    kept = draft.shipped()
    for line_id, units in draft.unshipped().items():
        kept[line_id] += (units - remove).total()
    in_shop = {line.id for line in lines if line.quantity}
    return any(count for line_id, count in kept.items() if line_id not in in_shop)


def _without_refused_additions(
    draft: Draft, before: dict[str, ShopLine], current: dict[str, ShopLine]
) -> dict[str, ShopLine]:
    """Return the lines without the units that the shop added and that never became part of the order.

    Staff can save a size change in two steps. If an operator had to decide on the addition, it counts again with the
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
        result.obstacles.append(f"the SKU {old.sku} is now {new.sku}")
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
    """Cancel or edit. A higher total needs a payment in the shop, or an open amount to raise. Raises `CommandRefused`."""
    if not difference.add:
        refusal = draft.run(CancelOrder, lines=difference.remove, reason=CancelReason.OTHER)
        if refusal:
            raise CommandRefused(refusal.reason)
        return
    submission = to_submission(order, options)
    edit = _priced_edit(draft, submission, difference)
    is_paid = order.received is not None and order.collected
    # A discount on the whole order can pay for a dearer line, although our other lines keep their prices.
    is_same_currency = order.currency == draft.view.placed.total.currency
    is_discounted = is_same_currency and submission.total <= draft.value_kept() and not order.refunded
    difference.edit = edit
    is_paid_later = edit.due > 0 and not (is_paid or is_discounted)
    if is_paid_later:
        _require_open_amount(draft, order, edit)
    if _was_changed_here_since(draft):
        raise CommandRefused("it was then changed in Orderwright too")
    refusal = apply_edit(draft, edit, order.exported.shop if is_paid or is_paid_later else "")
    if refusal:
        difference.edit = None
        raise CommandRefused(refusal.reason)


def _require_open_amount(draft: Draft, order: OrderSnapshot, edit: ShopEdit) -> None:
    """Raise `CommandRefused` unless the edit raises an open amount, and the order then has the shop's total."""
    trial = Draft(draft.view, draft.last_read, draft.context)
    trial.run(EditOrder, **edit_arguments(edit, order.exported.shop))
    request = trial.view.order.editing
    if not (request and request.paid_later):
        raise CommandRefused("the shop does not show that the customer has paid the higher total")
    edited = as_edited(trial.view, request, request.at)
    total = gross_value(edited.placed, units_not_cancelled(edited))
    rounding = len(edited.placed.lines)  # the shop rounds each line differently
    if abs(edit.total - order.refunded - total) > rounding:
        raise CommandRefused("these goods alone do not explain the shop's new total")


def _priced_edit(draft: Draft, submission: OrderSubmission, difference: _Difference) -> ShopEdit:
    """Return the edit with what it costs beyond the payment. Raises `CommandRefused` if no payment makes it possible."""
    view = draft.view
    add = _new_lines(submission, difference.add)
    remove = difference.remove
    command = EditOrder(draft.order_id, add=add, remove=dict(remove) or None)
    try:
        changes = command.decide(view, draft.context)
    except CommandRefused as refusal:
        if refusal.field != "payment":
            raise CommandRefused(refusal.reason) from refusal
        changes = replace(command, paid_by=view.placed.shop).decide(view, draft.context)
    [request] = Transition.of(view, changes).find(EditRequested)
    lines = view.placed.lines_by_number()
    units = tuple(Units(line=number, sku=lines[number].sku, quantity=count) for number, count in remove.items())
    return ShopEdit(
        add=tuple(add),
        remove=units,
        due=request.due,
        total=submission.total,
        revision=goods_revision(view),
        texts=_encrypted_texts(draft, submission, add),
    )


def _encrypted_texts(draft: Draft, submission: OrderSubmission, add: Sequence[NewLine]) -> tuple[Note, ...]:
    """Encrypt the texts of the added lines. Reuse those of the pending conflict, so that the same edit stays equal."""
    by_id = {line.line_id: line.text or "" for line in submission.lines}
    texts = [by_id[line.line_id] for line in add]
    if not any(texts):
        return ()
    for conflict in draft.view.process.shop.unresolved(LINES).values():
        if conflict.edit and [draft.context.decrypt(text) for text in conflict.edit.texts] == texts:
            return conflict.edit.texts
    encrypted = tuple(draft.context.encrypt(draft.view, text) for text in texts)
    if not all(isinstance(note, Sealed) and draft.context.decrypt(note) for note in encrypted if note):
        raise CommandRefused("the added units are personalized, and the order has no key to encrypt their text")
    return encrypted


def _new_lines(submission: OrderSubmission, added: Counter[str]) -> list[NewLine]:
    """Price the added units like the rest of their line in the shop."""
    lines = []
    for line, tax_less_discount in zip(submission.lines, prorate_tax_and_discount(submission).lines, strict=True):
        quantity = added[line.line_id or ""]
        if not quantity:
            continue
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
