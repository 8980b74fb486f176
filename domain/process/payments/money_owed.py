"""The needs-attention items for money that the shop owes a customer, and the advice on how to pay it only once.

Besides a failed refund of Orderwright's own, there are three debts: an `overpayment`, an `external_refund` that was
made directly at the payment provider and failed, and `outside` money, which was not paid through the gateway.
`process.settled` holds what is recorded as repaid or kept of each.

An outside debt has one payer: staff, a shop connector or the storefront. The order's events alone decide which, so all
processes and read models agree, whatever their settings are.
"""

from collections.abc import Iterator

from orderwright.domain.process.accounts import payer
from orderwright.domain.process.accounts.approved_refunds import approved_refunds, unpaid_outside
from orderwright.domain.process.accounts.balance import balance, beyond_gateway, outside_account
from orderwright.domain.process.core.attention_item import Action, ActionName, Condition, Item, Kind
from orderwright.domain.process.core.events import Debt
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.restore import Restore, was_ordered_before
from orderwright.domain.process.payments.earlier_refunds import open_questions
from orderwright.domain.process.payments.refund_attention import unpaid_refund_items, wait_for_payment
from orderwright.domain.process.payments.refund_limits import refund_limit
from orderwright.domain.process.payments.shop_advice import is_debt_certain, repayment_advice
from orderwright.domain.process.shops.changes import link_to_shop
from orderwright.domain.text import Text


def money_owed(view: OrderView) -> list[Item]:
    """Return the amounts that the shop owes and that an operator must pay manually."""
    items = list(unpaid_refund_items(view))
    money = balance(view)

    delayed = money.to_refund if view.payment.has_open_dispute() else 0  # a worker refunds it if the dispute is won
    cause = "to the customer, who paid more than the goods cost"
    advice = "Refund that amount, or pay it another way and record it as settled."
    items += _debt_item(view, "overpayment", money.overpaid + delayed, cause, advice)

    cause = "to the customer: a refund made at the provider failed"
    advice = "Unless a later refund or a lost dispute has replaced it, pay the customer another way. Then record it as settled."
    items += _debt_item(view, "external_refund", money.failed_at_provider, cause, advice)

    repayments = payer.repayments(view)
    outside = money.owed_outside - repayments.pending
    if outside > 0 and is_left_to_connector(view):
        items.append(_refunding_item(view, outside))
    elif outside > 0:
        parts = [part for part in money.elsewhere if not part.paid_later]
        names = " / ".join(
            dict.fromkeys(payer.means_of_payment(view, part) for part in parts if part.by != "elsewhere")
        )
        ways = [f"by {names}"] if names else []
        if any(part.by == "elsewhere" for part in parts):
            ways.append("elsewhere")
        means = "" if repayments.is_reported or not ways else f" (paid {' and '.join(ways)})"
        cause = f"to the customer{means} after {_outside_cause(view)}"
        advice = Text(*_checks_before_repaying(view), _outside_advice(view))
        account = outside_account(view)
        if account.overpaid > account.cleared:
            advice = Text(
                advice, ' If the customer does not want the overpayment back, choose "Keep the excess" on the order.'
            )
        items += _debt_item(view, "outside", outside, cause, advice)
    return items


def total_owed(view: OrderView) -> int:
    """Return the sum of the items of `money_owed`."""
    return sum(item.amount.amount for item in money_owed(view) if item.amount)


def is_left_to_connector(view: OrderView) -> bool:
    """Return whether the connector is paying the open debt through the shop, or has yet to decide whether it will."""
    repayments = payer.repayments(view)
    return repayments.is_automatic and (repayments.is_requested or not beyond_gateway(view))


def _refunding_item(view: OrderView, owed: int) -> Item:
    """Describe a refund that needs no person. The list omits an item with this key until it is ten minutes old."""
    amount = view.money(owed)
    key = f"shop-refunding-{outside_account(view).total_price_decrease}"
    settle = Action(ActionName.SETTLE, view.order_id, item=key, when=Condition.REFUND_WAS_PAID)
    return Item(
        kind=Kind.MONEY_OWED,
        key=key,
        tag=Text(amount, " being refunded"),
        problem=Text(amount, " is being refunded through the shop"),
        action="Do not pay it yourself. If this lasts, ask an administrator to check the connection to the shop.",
        actions=(Action(ActionName.SHOW_ORDER, view.order_id), settle),
        amount=amount,
        debt="outside",
    )


def _outside_cause(view: OrderView) -> str:
    account = outside_account(view)
    if not account.overpaid:
        return "a cancellation or refund"
    return "an overpayment, cancellation or refund" if account.total_price_decrease else "an overpayment"


def owed_by_choice(view: OrderView) -> int:
    """Return the unpaid refunds that staff chose to repay themselves."""
    unpaid = unpaid_outside(view)
    return sum(unpaid[refund.number] for refund in approved_refunds(view) if refund.outside_gateway)


def is_left_to_storefront(view: OrderView) -> bool:
    """Return whether the storefront repays the outside debt, so that staff must not.

    Staff repay cash on delivery, invoices, their own store credit, and orders that a shop has changed. They also
    repay orders from before a restore, which may have lost a repayment. That has no time limit, because a limit would
    return a debt to the storefront while staff are paying it.
    """
    placed = view.placed
    if not placed.storefront_repays or placed.cash_on_delivery or any(part.paid_later for part in placed.settled):
        return False
    restored_at = view.process.recovery.restored_at
    if restored_at and was_ordered_before(placed, restored_at):
        return False
    return payer.repayments(view).is_by_staff and not owed_by_choice(view)


def has_storefront_debt(view: OrderView) -> bool:
    return is_left_to_storefront(view) and outside_account(view).owed_to_customer > 0


def may_have_lost_repayments(view: OrderView, restore: Restore | None) -> bool:
    """Return whether a recovery check has yet to move the storefront's debt to staff."""
    return restore is not None and was_ordered_before(view.placed, restore.at) and has_storefront_debt(view)


def needs_review(view: OrderView) -> bool:
    """Return whether no program may repay the outside debt now: it has another payer, or its amount is uncertain."""
    return not is_left_to_storefront(view) or _may_be_lowered(view) or view.process.recovery.requested_at is not None


def _may_be_lowered(view: OrderView) -> bool:
    return any(asked.number or asked.outside_refund or asked.store_credit for asked in open_questions(view))


def _is_cash_open(view: OrderView) -> bool:
    return bool(view.placed.cash_on_delivery and (outside_account(view).awaited or view.returns.replacement_ids()))


def _checks_before_repaying(view: OrderView) -> Iterator[str]:
    if _may_be_lowered(view):
        yield "First decide whether to deduct or ignore the earlier refund, because that can lower this amount. "
    by_choice = owed_by_choice(view)
    is_only_by_choice = by_choice >= outside_account(view).owed_to_customer
    if view.placed.storefront_repays and not (is_left_to_storefront(view) or is_only_by_choice):
        yield "Your storefront will not repay this, but may already have repaid some of it. Record those refunds first. "
    if not by_choice:
        return
    if view.payment.has_open_dispute():
        yield "Give nothing back that a dispute may return. "
    if view.payment.needs_sync():
        yield "Give nothing back until Orderwright has read the payment from the payment provider. "
    if not is_only_by_choice:
        yield Text("You chose to repay ", view.money(by_choice), " of it yourself, for example as store credit. ")


def _outside_advice(view: OrderView) -> str:
    """Return how to pay back money that was not paid through the gateway."""
    if is_left_to_storefront(view):
        return "Do not pay it yourself: your storefront repays it. If this lasts, ask an administrator to check the storefront."
    account = outside_account(view)
    by_choice = owed_by_choice(view) >= account.owed_to_customer
    if advice := repayment_advice(view, by_choice=by_choice):
        return advice
    if _is_cash_open(view) and not view.process.shop.reports_payment():
        return (
            "The order is cash on delivery. If a parcel or its replacement was refused or lost, first update its delivery "
            "status and resolve it. Wait until any replacement has collected its cash. Repay what is still listed, "
            "then record it as settled."
        )
    if by_choice:
        return "Repay it yourself, for example as store credit, then record it as settled."
    return "Repay it yourself, for example by transfer or as store credit, then record it as settled."


def _debt_item(view: OrderView, debt: Debt, owed: int, cause: str, advice: str) -> Iterator[Item]:
    """Yield an item if anything is owed. Its key includes what is settled, so a stale key cannot settle more."""
    if owed <= 0:
        return
    amount = view.money(owed)
    key = f"{debt}-{owed + view.process.settled.get(debt, 0)}"
    if partial_repayments := sum(each.is_partial for each in view.process.repayments if each.debt == debt):
        key += f"-{partial_repayments}"  # they leave the sum unchanged
    # The action names no amount if the shop or a lost dispute may already have returned some of the money.
    is_disputed = debt == "external_refund" and view.payment.taken_back()  # the total of the lost disputes
    is_certain = is_debt_certain(view) if debt == "outside" else not is_disputed
    settle = Action(ActionName.SETTLE, view.order_id, item=key, amount=amount if is_certain else None)
    actions: tuple[Action, ...] = (settle,)
    if debt == "overpayment" and amount.amount <= refund_limit(view):
        actions += (Action(ActionName.REFUND_AMOUNT, view.order_id, amount=amount),)
    if debt == "outside":
        actions += link_to_shop(view)[1]
    wait = wait_for_payment(view)
    if wait and debt != "outside":  # the provider cannot return money that was paid outside the gateway
        advice, actions = wait
    yield Item(
        kind=Kind.MONEY_OWED,
        key=key,
        tag=Text(amount, " owed"),
        problem=Text(amount, f" is owed {cause}"),
        action=advice,
        actions=actions,
        amount=amount,
        debt=debt,
    )
