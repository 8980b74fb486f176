"""Record the refunds that were made in the shop, and set them off against the money that the order lists as owed.

The *debt* is what the shop owes for cancelled goods and approved refunds. Its stored name is `outside`, because the
customer paid outside the gateway. `itemized` is the part of the shop's refunds that names lines or shipping, and
`explained` the part that repaid debt. A read's `surplus` is what the customer paid for goods that never became part of
the order, because the shop removed them before the import, or before the connector could add them.
"""

from dataclasses import dataclass
from typing import Self

from msgspec.structs import replace

from orderwright.application.connectors.shops import legacy_reads, returns
from orderwright.application.connectors.shops.api import OrderSnapshot
from orderwright.application.connectors.shops.details import DetailsResult
from orderwright.application.connectors.shops.draft import Draft
from orderwright.application.connectors.shops.shipments import ACTIVE, unreported_units
from orderwright.domain.order import CancellationRequested, HoldPlaced, HoldReleased
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process import MoneyOwedSettled, OrderView
from orderwright.domain.process.accounts.balance import OutsideAccount, outside_account
from orderwright.domain.process.accounts.capture_amounts import units_not_cancelled
from orderwright.domain.process.core.shop_connection import ENDED, LINES, TOTAL, ShopOrderRead, ShopRefundRecorded
from orderwright.domain.process.edits import rules as edits
from orderwright.domain.process.returns.replacement import hold_replacements
from orderwright.domain.process.shops.changes import can_still_ship, rounding_tolerance
from orderwright.domain.values import Money, by_line, format_money

_OVERPAID = "overpaid"  # the subject of a conflict, and its cause in earlier releases; it is stored


@dataclass(frozen=True, slots=True, kw_only=True)
class PaymentResult:
    """The state of the payment in the shop. `ShopOrderRead` defines the fields."""

    is_unpaid: bool
    uncaptured: int
    pending_refunds: int


@dataclass(frozen=True, slots=True, kw_only=True)
class RefundsResult:
    """The totals of the shop's refunds. `ShopOrderRead` defines the fields."""

    explained: int
    unrefundable: int
    deleted_refunds: int
    repaid: int

    @classmethod
    def of(cls, read: ShopOrderRead) -> Self:
        return cls(
            explained=read.explained,
            unrefundable=read.unrefundable,
            deleted_refunds=read.deleted_refunds,
            repaid=read.repaid,
        )


def record_refunds(
    draft: Draft, order: OrderSnapshot, details: DetailsResult, payment: PaymentResult, *, shop_sends_emails: bool
) -> RefundsResult:
    """Record what the shop has refunded since the last read, and hold the goods that it may have been for."""
    last_read = draft.last_read
    recorded_before = draft.view.process.shop
    now = draft.context.now
    if order.currency != draft.view.placed.total.currency:
        if order.refunded:
            total = format_money(Money(amount=order.refunded, currency=order.currency))
            cause = f"the shop has refunded {total} in total, which is in another currency than the order's"
            draft.conflict(cause, once_per=f"refund-currency:{order.refunded}", is_payment_in_doubt=True)
        return RefundsResult.of(last_read)
    deleted = last_read.deleted_refunds
    if order.status != "trashed":  # the trash can hide an order's refunds
        deleted = _check_deleted_refunds(draft, order)
    new_refund = draft.view.money(max(0, order.refunded - recorded_before.refunded))
    itemized = max(0, order.itemized - recorded_before.itemized)
    if new_refund.amount:
        draft.record(ShopRefundRecorded(amount=new_refund, itemized=itemized, total_tax=order.refunded_tax, at=now))
    if _may_repay_twice(draft, order, payment, new_refund.amount):
        cause = "the shop refunds cancelled goods whose price was already repaid"
        draft.conflict(cause, is_payment_in_doubt=True)

    reduction = last_read.total - details.total if last_read.total else 0  # a total of 0 is unknown
    repaid = _repaid_by_refunds(draft, order, new_refund.amount)
    explained = _explained_with(draft, repaid)
    if new_refund.amount and repaid and returns.has_repayment_only_here(draft):
        _check_refund_after_repayment(draft, order, new_refund)
    no_longer_owed = _no_longer_owed(draft, order, payment, repaid=repaid, reduction=reduction)
    is_credit = last_read.is_paid_later and _paid_back(draft, new_refund.amount, explained) < new_refund.amount
    settle_debt(draft, no_longer_owed, refund_to_announce=0 if shop_sends_emails or is_credit else new_refund.amount)
    unrefundable = last_read.unrefundable
    if order.received is None:  # such a shop refunds only up to its current total
        unrefundable = max(0, unrefundable + reduction)

    unexplained = recorded_before.refunded + new_refund.amount - last_read.surplus - explained
    for_returns = returns.follow_refunds(draft, order, new_refund.amount, explained=explained)
    if unexplained - for_returns > recorded_before.unexplained_refunds():
        cause = f"{format_money(new_refund)} was refunded in the shop"
        draft.add(hold_replacements(draft.context.linked.values(), cause, draft.context.actor, now))
        is_before_shipping = can_still_ship(draft.view) or (order.status in ACTIVE and unreported_units(draft, order))
        if new_refund.amount > itemized and is_before_shipping and _may_cover_a_unit(draft.view, unexplained):
            draft.conflict(f"{cause}, but the refund does not say for which goods", is_payment_in_doubt=True)
    legacy_reads.check_refunds(draft, order)
    paid_back = last_read.repaid + _paid_back(draft, new_refund.amount, explained)
    return RefundsResult(explained=explained, unrefundable=unrefundable, deleted_refunds=deleted, repaid=paid_back)


def follow_surplus(draft: Draft, order: OrderSnapshot, details: DetailsResult) -> None:
    """Update the surplus before any rule reads it, so that its refund raises no doubt about the goods."""
    if order.received is None or draft.is_first_read() or not _is_price_settled(draft, order):
        return
    imported = _imported_surplus(draft)
    excess = order.received - draft.view.placed.settled_elsewhere() - max(0, details.total_difference) - imported
    surplus = imported + (excess if excess > rounding_tolerance(draft.view) else 0)
    if surplus != draft.last_read.surplus:
        draft.last_read = replace(draft.last_read, surplus=surplus, at=draft.context.now)
        draft.record(draft.last_read)


def check_overpayment(draft: Draft, order: OrderSnapshot, recorded: RefundsResult, *, is_recent: bool) -> bool:
    """Report a surplus that arose after the import and is not refunded. The goods are paid for, so they are not held.

    Staff first edit an order and then refund it, so the report waits while the order's last change `is_recent`.
    Return whether it waits.
    """
    added = draft.last_read.surplus - _imported_surplus(draft)
    pending_for_debt = min(order.pending_refunds, max(0, unsettled_decrease(draft.view)))
    returned = max(0, order.refunded + order.pending_refunds - pending_for_debt - recorded.explained)
    description = "the customer has paid the shop more than the order costs; refund the rest there"
    if added - returned <= rounding_tolerance(draft.view):
        draft.agree(_OVERPAID)
    elif _is_price_settled(draft, order) and not draft.has_conflict(_OVERPAID, description):
        if is_recent:
            return True
        draft.differ(_OVERPAID, description, values=str(added), holds_goods=False)
    return False


def follow_payment(draft: Draft, order: OrderSnapshot) -> PaymentResult:
    """Return the state of the payment, and hold the order and its replacements once for each of the shop's warnings."""
    awaits_last_parcel = can_still_ship(draft.view) and order.collected  # a shop may capture only after it
    is_capture_due = draft.shipped() and not awaits_last_parcel and order.status not in ENDED
    unexplained = max(0, order.refunded - draft.last_read.explained)
    # A pending refund first returns what is left of the surplus. If the customer paid 10.00 for an item that the shop
    # removed before the import, a pending refund of 15.00 counts as only 5.00 toward the debt.
    overpaid = max(0, draft.last_read.surplus - unexplained)
    payment = PaymentResult(
        is_unpaid=draft.last_read.is_paid_later or not order.collected or order.received == 0,
        uncaptured=order.uncaptured if is_capture_due else 0,
        pending_refunds=max(0, order.pending_refunds - overpaid),
    )
    is_authorized = order.collected and order.received == 0
    if is_authorized and draft.view.placed.cash_on_delivery and can_still_ship(draft.view):
        draft.conflict(
            "the shop has authorized a payment for cash on delivery",
            once_per="authorized-cash",
            is_payment_in_doubt=True,
        )
    replacements = draft.context.linked.values()
    has_goods_to_stop = any(can_still_ship(view) for view in (draft.view, *replacements))
    for cause, warning in order.payment_warnings.items():
        if has_goods_to_stop and not draft.has_conflict(cause, warning):
            draft.conflict(warning, once_per=cause, is_payment_in_doubt=True)
            draft.add(hold_replacements(replacements, warning, draft.context.actor, draft.context.now))
    return payment


def has_unexplained_pending_refund(draft: Draft, payment: PaymentResult) -> bool:
    pending = payment.pending_refunds
    return pending > 0 and pending > unsettled_decrease(draft.view) + rounding_tolerance(draft.view)


def total_price_decrease(view: OrderView) -> int:
    """Return by how much the price has fallen, paid or not, once the pending cancellation or edit has finished."""
    return _final_account(view).total_price_decrease


def awaits_refund(view: OrderView) -> bool:
    """Return whether a debt is open that the shop has yet to refund, or to remove from its total."""
    read = view.process.shop.last_read
    if read and read.is_paid_later and (read.is_payment_assumed or outside_account(view).received):
        return _final_account(view).owed_to_customer > 0
    return unsettled_decrease(view) > 0


def _final_account(view: OrderView) -> OutsideAccount:
    edit = view.order.editing
    if edit and not view.order.cancelling:
        view = edits.as_edited(view, edit, edit.at)
    order = view.order
    pending = order.cancelling_units
    if order.cancelling and order.is_ending():
        pending = open_units(order, view.handed_over())
    return outside_account(view, by_line(pending))


def unsettled_decrease(view: OrderView) -> int:
    """Return `total_price_decrease` less what is settled. Unlike `OutsideAccount.uncleared`, it omits `overpaid`."""
    return total_price_decrease(view) - view.process.settled.get("outside", 0)


def settle_debt(draft: Draft, amount: int, *, refund_to_announce: int = 0) -> None:
    """Record up to this amount of the open debt as settled. Email the customer if it equals `refund_to_announce`."""
    settled = draft.view.money(max(0, min(amount, unsettled_decrease(draft.view))))
    if settled.amount:
        context = draft.context
        notify = settled.amount == refund_to_announce
        draft.record(
            MoneyOwedSettled(debt="outside", amount=settled, by=context.actor, note="", at=context.now, notify=notify)
        )


def _paid_back(draft: Draft, new_refund: int, explained: int) -> int:
    """Return the money that a refund of an order that is paid later has returned. The rest only lowers the price."""
    if not (new_refund and draft.last_read.is_paid_later):
        return 0
    view = draft.with_read(replace(draft.last_read, explained=explained))
    return min(new_refund, _final_account(view).owed_to_customer)


def _check_refund_after_repayment(draft: Draft, order: OrderSnapshot, new_refund: Money) -> None:
    """Ask staff if the refund can be either the shop's record of their repayment or another repayment."""
    if owed := min(new_refund.amount, outside_account(draft.initial).owed_to_customer):
        outcome = (
            f"repaying {format_money(draft.view.money(owed))} that was still owed; if it only records your earlier "
            "repayment, pay the customer that amount now"
        )
    elif returns.may_name_other_units(draft, order, new_refund.amount):
        outcome = (
            "the repayment that you recorded here; if it is for other units, refund them here too, and record that as "
            "settled without paying twice"
        )
    else:
        return
    draft.conflict(f"the shop's refund of {format_money(new_refund)} counts as {outcome}", holds_goods=False)


def _may_cover_a_unit(view: OrderView, refunded: int) -> bool:
    """Return whether the amount reaches the price of any unit that is not cancelled. A free unit needs no refund."""
    kept = units_not_cancelled(view)
    prices = [line.amount // line.quantity for line in view.placed.lines if line.amount and kept[line.number]]
    return refunded + rounding_tolerance(view) >= min(prices, default=0)


def _check_deleted_refunds(draft: Draft, order: OrderSnapshot) -> int:
    """Report a deleted refund, and any refund that takes its place. Return the deleted amount.

    The refund stays recorded, because the money may be gone.
    """
    deleted = max(0, draft.view.process.shop.refunded - order.refunded)
    total = format_money(draft.view.money(order.refunded))
    if deleted > draft.last_read.deleted_refunds:
        draft.conflict(
            f"the shop has refunded {total} in total, which is less than before",
            once_per=f"refund-deleted:{order.refunded}",
        )
    elif deleted < draft.last_read.deleted_refunds and can_still_ship(draft.view):
        draft.conflict(f"the shop has refunded {total} in total, after a refund was deleted", is_payment_in_doubt=True)
    return deleted


def _imported_surplus(draft: Draft) -> int:
    reads = draft.context.recorded(ShopOrderRead)
    return (reads[0] if reads else draft.last_read).surplus


def _is_price_settled(draft: Draft, order: OrderSnapshot) -> bool:
    """Return whether both sides agree on what the customer had to pay. A conflict without a cause can be about that."""
    view = draft.view
    conflicts = view.process.shop.unresolved().values()
    differs = any(each.subject in {LINES, TOTAL} or not (each.subject or each.cause) for each in conflicts)
    has_final_lines = order.status in ACTIVE and set(order.lines) <= set(draft.shop_lines)
    is_comparable = order.currency == view.placed.total.currency and not view.order.editing
    return is_comparable and not differs and (has_final_lines or order.status in ENDED)


def _may_repay_twice(draft: Draft, order: OrderSnapshot, payment: PaymentResult, new_refund: int) -> bool:
    """Return whether a refund names units that were cancelled and repaid before, while other goods can still ship.

    Staff often record a debt as settled just after they refund it, before the connector has read that refund.
    """
    new_money = new_refund + max(0, payment.pending_refunds - draft.last_read.pending_refunds)
    if new_money <= max(0, unsettled_decrease(draft.view)) + rounding_tolerance(draft.view) or not can_still_ship(
        draft.view
    ):
        return False
    settled_at = [event.at for event in draft.context.recorded(MoneyOwedSettled) if event.debt == "outside"]
    is_refund_earlier = bool(settled_at) and order.updated_at <= settled_at[-1]
    if is_refund_earlier and draft.last_read.explained < draft.view.process.settled["outside"]:
        return False
    kept_units = Draft(draft.initial, draft.last_read, draft.context).kept()
    expected = {line.id: line.quantity - line.refunded for line in draft.shop_lines}
    for line in draft.last_read.lines:
        expected_before = line.quantity - line.refunded
        if expected.get(line.id, 0) < expected_before and kept_units[line.id] < expected_before:
            return bool(settled_at)
    return False


def _no_longer_owed(draft: Draft, order: OrderSnapshot, payment: PaymentResult, *, repaid: int, reduction: int) -> int:
    """Return the debt that the shop has `repaid` or will never collect. Its total has fallen by `reduction`."""
    view = draft.view
    debt = total_price_decrease(view)
    unsettled = unsettled_decrease(view)
    amount = repaid
    if payment.is_unpaid and order.status in ENDED:
        amount = debt
    elif payment.is_unpaid:  # the shop will not collect what it has removed
        # This is less than `reduction` if an operator cancelled first.
        cancelled_now = debt - total_price_decrease(draft.initial)
        amount = max(amount, reduction, cancelled_now)
    if draft.last_read.is_paid_later:  # money that was recorded here stays owed
        dropped = max(0, view.process.settled_by_connector - draft.last_read.explained)
        unpaid = view.placed.settled_elsewhere() - outside_account(view).received - dropped
        amount = max(repaid, min(amount, unpaid))
    if amount and abs(unsettled - amount) <= rounding_tolerance(view):
        amount = unsettled
    if order.received:  # the shop cannot owe more than it has kept
        kept_money = max(0, order.received - order.refunded)
        amount = max(amount, unsettled - kept_money)
    return amount


def _repaid_by_refunds(draft: Draft, order: OrderSnapshot, new_refund: int) -> int:
    """Return how much of the shop's refunds now counts as a repayment. `new_refund` was made since the last read.

    A new refund pays the open debt. Unless it names other goods, it then confirms what an operator has already recorded
    as settled. An earlier one counts only if it names the cancelled units, if the whole order is cancelled, or if an
    operator cancels units of its value while it holds the order.
    """
    view = draft.view
    recorded = view.process.shop
    refunded = max(0, recorded.refunded - draft.last_read.surplus)  # including `new_refund`
    unexplained = refunded - draft.last_read.explained
    # A new refund first returns what was overpaid before the import, unless it has the amount of the open debt.
    for_other_goods = returns.refunded_for_other_goods(draft, order, new_refund)
    for_debts = max(new_refund - for_other_goods, unsettled_decrease(view))
    by_new_refund = (
        new_refund if _equals_open_debt(view, new_refund) else max(0, min(new_refund, unexplained, for_debts))
    )
    if draft.last_read.is_paid_later:  # a debt that has only lowered the invoice awaits no refund
        by_new_refund = min(by_new_refund, max(0, new_refund - for_other_goods))

    itemized = legacy_reads.itemized(draft, order)
    for_unknown_goods = min(unexplained, recorded.refunded - itemized)
    is_ended_in_shop = order.status in ENDED and not draft.shipped()
    is_cancelled_here = view.order.is_ending() and not view.handed_over()
    has_kept_only_downloads = view.order.is_ending() and not draft.shipped()
    if is_ended_in_shop or is_cancelled_here:  # no goods have shipped, so every refund counts toward the debt
        return max(by_new_refund, min(refunded, total_price_decrease(view)) - draft.last_read.explained)
    explained_by_cancellations = max(0, draft.last_read.explained - outside_account(view).reductions)
    for_cancelled = min(returns.refunded_for_cancelled_units(draft, order) - explained_by_cancellations, unexplained)
    if has_kept_only_downloads:  # any other itemized refund may be for a download
        return max(by_new_refund, min(max(for_unknown_goods, for_cancelled), unsettled_decrease(view)))
    if _equals_open_debt(view, for_unknown_goods) and _was_cancelled_while_in_doubt(draft):
        return max(by_new_refund, for_unknown_goods)
    return max(by_new_refund, min(for_cancelled, unsettled_decrease(view)))


def _explained_with(draft: Draft, repaid: int) -> int:
    """Return `explained` with this repayment. What exceeds the debt stays unexplained, unless it is a rounding difference."""
    before = draft.last_read.explained
    explained = before + repaid
    if not _equals_open_debt(draft.view, repaid):
        explained = max(before, min(explained, total_price_decrease(draft.view)))
    return explained


def _equals_open_debt(view: OrderView, amount: int) -> bool:
    unsettled = unsettled_decrease(view)
    return unsettled > 0 and abs(unsettled - amount) <= rounding_tolerance(view)


def _was_cancelled_while_in_doubt(draft: Draft) -> bool:
    """Return whether the last cancellation was requested while a doubt about the payment held the order."""
    names = {conflict.hold for conflict in draft.view.process.shop.conflicts if conflict.is_payment_in_doubt}
    holds = set[str]()
    was_held = False
    for row in draft.context.history:
        if isinstance(row.event, HoldPlaced):
            holds.add(row.event.name)
        elif isinstance(row.event, HoldReleased):
            holds.discard(row.event.name)
        elif isinstance(row.event, CancellationRequested):
            was_held = bool(holds & names)
    return was_held
