"""The changes that can follow any order command. The handler stores them in the command's commit."""

from collections.abc import Callable, Mapping
from datetime import datetime

from orderwright.application.pipeline.commands.command import CommandContext
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.context import Changes, after, on_process
from orderwright.domain.process.core.events import RecoveryRequested
from orderwright.domain.process.core.restore import Restore
from orderwright.domain.process.payments.amount_notices import prepare_notice
from orderwright.domain.process.payments.money_owed import has_storefront_debt, may_have_lost_repayments
from orderwright.domain.process.returns.replacement_cash import report_replacement_cash
from orderwright.domain.process.stock.backorders import update_claims

LatestRestore = Callable[[], Restore | None]


def with_consequences(
    view: OrderView, changes: Changes, context: CommandContext, latest_restore: LatestRestore
) -> Changes:
    """Add what the changes mean for the claims on stock, emails and debts of the order and its linked orders."""
    for order in (view, *context.linked.values()):
        changes += update_claims(order, after(order, changes), context)
        changes += prepare_notice(order, changes, context)
        if changes and order.order.placed and order.placed.storefront_repays:
            changes += request_recovery(after(order, changes), context, latest_restore)
    return changes


def request_recovery(view: OrderView, context: CommandContext, latest_restore: LatestRestore) -> Changes:
    """Keep the storefront from paying a debt that may repeat one whose repayment a restore has lost."""
    if view.process.recovery.requested_at or not has_storefront_debt(view):
        return ()
    is_at_risk = may_have_lost_repayments(view, latest_restore())
    return on_process(view, RecoveryRequested(at=context.now)) if is_at_risk else ()


def with_paid_order(view: OrderView, linked: Mapping[str, OrderView]) -> Mapping[str, OrderView]:
    """Add the order that was paid for if `view` is a replacement with cash on delivery, which any command can change."""
    if view.returns.link and view.placed.cash_on_delivery:
        return {view.paid_order_id(): view.paid_order(), **linked}
    return linked


def replacement_cash_changes(
    view: OrderView, linked: Mapping[str, OrderView], changes: Changes, now: datetime
) -> Changes:
    """Return the events that tell the order that was paid for what `changes` do to the cash of its replacements."""
    if not (linked and view.placed.cash_on_delivery):
        return ()
    paid = linked.get(view.paid_order_id(), view)
    orders = [after(order, changes) for order in (view, *linked.values())]
    return report_replacement_cash(orders, view.originals, paid, now)
