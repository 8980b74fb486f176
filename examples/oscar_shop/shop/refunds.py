"""Pay what Orderwright says is owed, and record it there. No other module refunds money.

A refund is planned, paid and recorded, each in its own transaction. An order gets no new refund until its earlier ones
are recorded. Otherwise, after a crash, a later webhook could state an amount that includes one that is already paid.
"""

from uuid import uuid4

from django.db import transaction
from orderwright import CommandRefused
from orderwright.commands import SettleMoneyOwed
from oscar.apps.order.models import Order

from shop import provider
from shop.fulfillment import client, from_minor


def process(number, owed=None):
    """Finish the order's refunds. Then pay `owed`, the data of a `payment.owed` webhook, unless it is outdated."""
    while take_next_step(number, owed):
        pass


@transaction.atomic
def add_paid(number, amount, *, key):
    """Register a refund that the provider has already paid, so that it counts toward what Orderwright owes next."""
    order = Order.objects.select_for_update().get(number=number)
    _, is_new = order.refunds.get_or_create(key=key, defaults={"amount": amount, "state": "paid"})
    if is_new:
        order.sources.get().refund(from_minor(amount, order.currency), reference=key)
    transaction.on_commit(lambda: process(number), robust=True)


@transaction.atomic(durable=True)
def take_next_step(number, owed):
    """Return whether another step may follow."""
    order = Order.objects.select_for_update().get(number=number)
    planned = order.refunds.filter(state="planned").first()
    paid = order.refunds.filter(state="paid").first()
    if planned and paid:  # for example, staff have refunded by hand while the provider's API was down
        order.notes.get_or_create(message=f"Refunds are paused, because refund {planned.key} may repeat another.")
        return False
    if planned:
        return pay(order, planned)
    if paid:
        return record(order, paid)
    return bool(owed) and plan(order, owed)


def plan(order, owed):
    current = open_item(order)
    if current is None or current.item != owed["item"] or current.needs_review:
        return False
    amount = max(0, current.amount - fee_to_keep(order))
    order.refunds.create(key=uuid4().hex, item=current.item, amount=amount, keep_rest=amount < current.amount)
    return True


def fee_to_keep(order):
    """This shop keeps the shipping fee if the customer cancels the whole order."""
    fulfilled = client.get_order(order.number)
    is_cancelled_by_customer = fulfilled.fulfillment_status == "cancelled" and fulfilled.cancel_reason == "customer"
    return fulfilled.shipping if is_cancelled_by_customer else 0


def pay(order, refund):
    if refund.amount:
        provider.refund(order.number, refund.amount, key=refund.key)
        order.sources.get().refund(from_minor(refund.amount, order.currency), reference=refund.key)
    refund.state = "paid"
    refund.save()
    return True


def record(order, refund):
    command = SettleMoneyOwed(
        order.number, item=refund.item, amount=refund.amount, keep_rest=refund.keep_rest, note="Refunded in Oscar"
    )
    try:
        client.execute(command, key=refund.key)
    except CommandRefused as refusal:
        if refusal.field != "item":
            raise
        return use_current_item(order, refund)
    refund.state = "recorded"
    refund.save()
    return True


def use_current_item(order, refund):
    """The amount owed has changed since the refund was planned."""
    if not refund.amount:
        refund.delete()
        return True
    current = open_item(order)
    if current is None or current.amount < refund.amount:  # for example, staff have withdrawn the refund
        paid = from_minor(refund.amount, order.currency)
        order.notes.get_or_create(message=f"Refunds are paused until Orderwright owes the {paid} that was refunded.")
        return False
    refund.item = current.item
    refund.keep_rest = False  # the rest can now include another refund
    refund.save()
    return True


def open_item(order):
    items = client.list_attention_items(order.number)
    return next((item for item in items if "settle_money_owed" in item.operations), None)
