"""Decide whether the connector pays a new debt with a refund through the shop. It sends each refund at most once.

The shop's endpoint is not idempotent, and it can pay although it reports an error. These rules prevent a second payment:

- The connector decides once on each debt. It sends only a debt that arose while the order's read said `sends_refunds`,
  and staff are asked to pay a debt only after `reviewed_debt` includes it. So the two never pay the same debt.
- It sends only if the debt is all that is open, and if the read just before shows no refund that may be for it.
- Each request has a number. It is stored in the order's events and then in the shop's order, before the refund is sent.
  A restore of either database therefore leaves a record of it.
- A request counts as paid only if the shop lists its refund as paid. Once any other is older than `WRITE_TIME`, the
  order gets no further request, and staff must check the payment provider.
"""

from collections import Counter
from dataclasses import dataclass, replace
from typing import Self

from orderwright.application.connectors.shops import refunds, returns, shipments
from orderwright.application.connectors.shops.api import WRITE_TIME, OrderSnapshot, RefundLine, RefundRequest
from orderwright.application.connectors.shops.draft import Draft
from orderwright.application.connectors.shops.line_matching import shop_line_id
from orderwright.domain.bundles import as_ordered, component_units
from orderwright.domain.process.accounts.balance import beyond_gateway
from orderwright.domain.process.core.restore import RESUBMISSION_PERIOD, Restore
from orderwright.domain.process.core.shop_connection import (
    LINES,
    MISSING,
    TOTAL,
    RefundStatus,
    ShopRefundRequested,
    subject_of,
)
from orderwright.domain.process.payments.earlier_refunds import about_money_owed
from orderwright.domain.process.payments.owed_goods import owed_goods
from orderwright.domain.process.returns.eligibility import units_of
from orderwright.domain.process.returns.refund_coverage import goods_value
from orderwright.domain.process.shops.changes import open_conflicts, rounding_tolerance
from orderwright.domain.values import by_line, format_money


@dataclass(frozen=True, slots=True, kw_only=True)
class DebtReview:
    """`due` is the amount to send now. `ShopOrderRead` defines the other fields."""

    sends_refunds: bool
    reviewed_debt: int
    refund_status: RefundStatus
    due: int

    def as_sent(self) -> Self:
        """Return the review once the request for the amount that is due has been recorded."""
        return replace(self, reviewed_debt=self.reviewed_debt + self.due, refund_status="sent")


def review_debt(
    draft: Draft, order: OrderSnapshot, recorded: refunds.RefundsResult, restore: Restore | None, *, has_failed: bool
) -> DebtReview:
    """Find the outcome of the last request and the amount to send now. Leave to staff what must not be sent.

    `restore` is the latest restore of Orderwright's database.
    `has_failed` means that the shop is certainly not executing the last request.
    """
    before = draft.last_read
    status = _status(draft, order)
    if status and (has_failed or before.refund_status == "unconfirmed"):
        status = "unconfirmed"
    own_refund = 0
    requests = draft.view.process.shop.refund_requests
    if requests and before.refund_status and not status:
        own_refund = requests[-1].amount.amount
        _check_excess(draft, own_refund)
    sends_refunds = order.refundable > 0 and status != "unconfirmed"
    sends_refunds = sends_refunds or (status == "sent" and before.sends_refunds)  # the request has used up the limit
    new_debt = 0
    if before.sends_refunds and sends_refunds:
        new_debt = max(0, refunds.total_price_decrease(draft.initial) - before.reviewed_debt)
    # Staff repeat what a restore has lost, and may already have repaid it in another way.
    may_be_repeated = restore and order.created_at < restore.at > draft.context.now - RESUBMISSION_PERIOD
    if status != "sent" and (may_be_repeated or not _may_send(draft, order, recorded, new_debt, own_refund)):
        new_debt = 0
    reviewed = max(0, refunds.total_price_decrease(draft.view) - new_debt) if sends_refunds else 0
    state = draft.view.order
    must_wait = status == "sent" or state.cancelling or state.editing or shipments.unreported_parcels(draft)
    due = 0 if must_wait else new_debt
    return DebtReview(sends_refunds=sends_refunds, reviewed_debt=reviewed, refund_status=status, due=due)


def record_request(draft: Draft, order: OrderSnapshot, amount: int) -> RefundRequest:
    """Record the intent to refund the amount that `review_debt` has found to be due."""
    number = _last_number(draft, order) + 1
    draft.record(ShopRefundRequested(number=number, amount=draft.view.money(amount), at=draft.context.now))
    goods = owed_goods(draft.view)
    shipping = min(goods.shipping, amount)
    lines = _refund_lines(draft, order, goods.units, amount - shipping)
    return RefundRequest(number=number, amount=amount, lines=lines, shipping=shipping)


def _last_number(draft: Draft, order: OrderSnapshot) -> int:
    requests = draft.view.process.shop.refund_requests
    return max(order.last_request, requests[-1].number if requests else 0)


def _status(draft: Draft, order: OrderSnapshot) -> RefundStatus:
    requests = draft.view.process.shop.refund_requests
    last_number = _last_number(draft, order)
    if len(order.paid_requests) == last_number:
        return ""
    is_recorded = requests and requests[-1].number == last_number
    may_hide_refunds = order.status in {"trashed", "blocked"}
    if is_recorded and may_hide_refunds and not draft.last_read.refund_status:  # an earlier read found them paid
        return ""
    is_recent = is_recorded and draft.context.now < requests[-1].at + WRITE_TIME
    return "sent" if is_recent else "unconfirmed"


def _check_excess(draft: Draft, own_refund: int) -> None:
    """Report a refund that was paid after staff had repaid the same debt."""
    new_money = draft.view.process.shop.refunded - draft.initial.process.shop.refunded
    if new_money > max(0, refunds.unsettled_decrease(draft.initial)) + rounding_tolerance(draft.view):
        amount = format_money(draft.view.money(own_refund))
        cause = (
            f"another repayment was made while Orderwright refunded {amount}, so the customer may have been paid twice"
        )
        draft.conflict(cause, is_payment_in_doubt=True)


def _may_send(
    draft: Draft, order: OrderSnapshot, recorded: refunds.RefundsResult, amount: int, own_refund: int
) -> bool:
    """Return whether this amount is certainly owed, and nobody else can be paying it."""
    view = draft.view
    shop = view.process.shop
    if not 0 < amount <= order.refundable or amount != refunds.unsettled_decrease(view):
        return False
    is_paid = order.collected and order.status in {"open", "completed", "cancelled"}
    is_total_unchanged = order.currency == view.placed.total.currency and not recorded.unrefundable
    has_new_refund = order.refunded != draft.initial.process.shop.refunded + own_refund or order.pending_refunds
    has_other_refund = returns.unassigned_refunds(draft, explained=recorded.explained) > rounding_tolerance(view)
    has_doubt = (
        open_conflicts(view)
        or shop.unresolved(LINES)
        or shop.unresolved(TOTAL)
        or view.process.shop_changes
        or about_money_owed(view)
        or beyond_gateway(view)  # releases up to 0.5.0 did not list this debt, so it may be old and repaid
        or any(each.is_shipped for each in shop.unresolved().values())
        or any(each.is_payment_in_doubt or subject_of(each) == MISSING for each in shop.conflicts)
    )
    return is_paid and is_total_unchanged and not (has_new_refund or has_other_refund or has_doubt)


def _refund_lines(draft: Draft, order: OrderSnapshot, quantities: Counter[int], limit: int) -> dict[str, RefundLine]:
    """Divide up to `limit` among the shop's lines by their price. A fee that staff withhold lowers each share."""
    view = draft.view
    placed = view.placed
    our_lines = placed.lines_by_number()
    units = Counter[str]()
    values = Counter[str]()
    for each in as_ordered(placed.bundles, units_of(view, quantities)):
        if line_id := shop_line_id(our_lines[each.line], draft.line_ids):
            units[line_id] += each.quantity
            values[line_id] += goods_value(view, by_line(component_units(placed.bundles, [(each.line, each.quantity)])))
    kept = draft.kept()
    to_ship = draft.to_ship()
    # The shop must still expect the units that will ship, and it counts those as refunded first.
    for line in order.lines:
        spare = line.quantity - line.refunded - (kept[line.id] if to_ship[line.id] else 0)
        units[line.id] = min(units[line.id], max(0, spare))
    rest = min(limit, values.total()) if limit > values.total() + rounding_tolerance(view) else limit
    rest_value = values.total()
    lines = {}
    for line_id, value in values.items():
        share = rest * value // rest_value if rest_value else 0
        lines[line_id] = RefundLine(units[line_id], share)
        rest -= share
        rest_value -= value
    return lines
