"""Describe what happens to money that a command gives back outside the payment gateway.

A refund, a cancellation, an edit, a return or a recorded payment can leave the shop owing such money. The command's
`effect` reports it as `owed`, which means that staff must pay it. Two cases depend on the order instead of the command:

- The shop's connector sends the refund, so the money is reported as `refunded`.
- The customer has not paid yet, so the refund changes the amount that is `still_to_pay`.

These functions only describe a command's events. They do not decide what is refunded.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from orderwright.application.pipeline.commands.result import Effect
from orderwright.domain.process import OrderView, OutsideRefundApproved, OutsideRefundWithdrawn
from orderwright.domain.process.accounts.balance import beyond_gateway, gateway_account, outside_account
from orderwright.domain.process.core.context import after
from orderwright.domain.process.payments.earlier_refunds import undeducted_refunds
from orderwright.domain.process.payments.money_owed import is_left_to_connector
from orderwright.domain.process.shops.changes import rounding_tolerance
from orderwright.domain.values import Money

_Events = Sequence[tuple[str, Any]]  # each event with its stream


def with_outside_refunds(effect: Effect, *, paid: OrderView, events: _Events) -> Effect:
    """Apply both cases to a command's effect. `paid` is the order that has the payment, before the command's events."""
    if effect.owed and _is_sent_through_shop(paid, events):
        effect = _with_refund_through_shop(effect, effect.owed)
    return replace(effect, still_to_pay=_left_to_pay(paid, events, effect))


def _is_sent_through_shop(paid: OrderView, events: _Events) -> bool:
    """Return whether the connector pays the command's new debt. It does not after an unexplained refund in the shop."""
    is_outside_by_choice = any(isinstance(event, OutsideRefundApproved) and event.by_choice for _, event in events)
    if is_outside_by_choice or not is_left_to_connector(paid):
        return False
    paid = after(paid, tuple((stream, (event,)) for stream, event in events))
    is_removing_goods = paid.order.cancelling or paid.order.editing  # the gateway's reductions are then owed outside
    if beyond_gateway(paid) or (is_removing_goods and gateway_account(paid).reductions):
        return False
    open_returns = [item for item in paid.returns.by_number.values() if not item.settlement]
    for_returns = sum(item.shop_refund.amount.amount for item in open_returns if item.shop_refund)
    return undeducted_refunds(paid) - for_returns <= rounding_tolerance(paid)


def _with_refund_through_shop(effect: Effect, amount: Money) -> Effect:
    if not effect.refunded:
        return replace(effect, owed=None, refunded=amount, refund_condition="through the shop")
    condition = f"in two parts: through the shop, and through the gateway {effect.refund_condition}"
    return replace(effect, owed=None, refunded=effect.refunded + amount, refund_condition=condition.rstrip())


def _left_to_pay(paid: OrderView, events: _Events, effect: Effect) -> Money | None:
    """Return the awaited amount, if the command approves or withdraws a refund of money that has not arrived."""
    if not any(isinstance(event, OutsideRefundApproved | OutsideRefundWithdrawn) for _, event in events):
        return None
    awaited = outside_account(after(paid, tuple((stream, (event,)) for stream, event in events))).awaited
    waits_for_cash = awaited and not (effect.owed or effect.refunded or effect.withdrawn)
    return paid.money(awaited) if waits_for_cash or awaited != outside_account(paid).awaited else None
