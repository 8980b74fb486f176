"""Calculate the money that went back for unknown goods, which a later refund can deduct."""

from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments import capture_amounts as values
from orderwright.domain.process.payments.approved_refunds import approved_refunds
from orderwright.domain.process.payments.balance import gateway_account, reductions_by_amount, surplus_funds


def refunded_by_amount(view: OrderView) -> int:
    """Return what staff or a connected shop refunded without naming goods, and no return has deducted."""
    gateway = gateway_account(view)
    total = max(0, reductions_by_amount(view, gateway.received - gateway.unexplained))
    total += sum(item.outside for item in approved_refunds(view) if not (item.units or item.shipping))
    total += view.process.settled.get("external_refund", 0)  # failed at the provider, then paid in another way
    total += view.process.shop.unexplained_refunds()
    return max(0, total - sum(credit.deducted for credit in view.returns.credits))


def refunded_at_provider(view: OrderView) -> int:
    """Return the `unexplained` money that no cancellation or overpayment accounts for."""
    gateway = gateway_account(view)
    if not gateway.unexplained:
        return 0
    return max(0, min(gateway.unexplained, -surplus_funds(view, gateway, values.value_not_cancelled(view).amount)))


def deducted_from_cancellations(view: OrderView) -> int:
    """Return the `unexplained` money that took the place of a refund for cancelled goods."""
    gateway = gateway_account(view)
    ordered = values.value_ordered(view)
    beyond_total = max(0, gateway.received - view.payment.returned_credit(ordered.currency) - ordered.amount)
    return max(0, gateway.unexplained - refunded_at_provider(view) - beyond_total)
