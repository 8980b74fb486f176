"""Decide whether the shop reports an order's payment, or Orderwright keeps that record as for a direct order.

WooCommerce dates a payment whenever an order reaches Processing or Completed, whoever sets that status. Such a payment is
only *assumed* if the method pays later, or if the connector may have completed the unpaid order. It then stays assumed,
even if the settings change, until another method shows a transaction. An order that already counts as paid stays so.

A payment that the shop really reports replaces the record here, unless that record is complete. So it counts once.
"""

from dataclasses import replace

from msgspec import structs

from orderwright.application.shops.api import OrderSnapshot
from orderwright.application.shops.draft import Draft
from orderwright.domain.process.accounts import payer
from orderwright.domain.process.accounts.balance import outside_account
from orderwright.domain.process.core.shop_connection import PAID_TWICE


def follow(draft: Draft, order: OrderSnapshot) -> OrderSnapshot:
    """Store the decision in the draft's read before any rule uses it. Return the order without a payment to ignore."""
    before = draft.last_read
    was_unpaid = before.is_unpaid or draft.is_first_read()
    if not (was_unpaid and payer.promised(draft.view.placed)):
        return order
    is_assumed = order.assumes_payment(was_assumed=before.is_payment_assumed)
    if order.collected and order.received != 0 and not is_assumed:
        is_paid_later = before.is_paid_later and _check_recorded_payment(draft, order)
    else:
        needs_record = order.pays_later or order.received is None or bool(draft.view.placed.cash_on_delivery)
        is_current = order.status == "open" or draft.is_first_read()
        is_paid_later = before.is_paid_later or is_assumed or (needs_record and is_current)

    read = structs.replace(
        before, is_paid_later=is_paid_later, is_payment_assumed=is_assumed or before.is_payment_assumed
    )
    if read != before:
        draft.last_read = structs.replace(read, is_unpaid=is_paid_later, at=draft.context.now)
        if not draft.is_first_read():  # the first read is always recorded at the end
            draft.record(draft.last_read)
    if not is_paid_later:
        return order
    return replace(order, collected=order.collected and not is_assumed, refundable=0)


def _check_recorded_payment(draft: Draft, order: OrderSnapshot) -> bool:
    """Return whether the whole payment is recorded here. Report a conflict if the shop's payment may be a second one."""
    account = outside_account(draft.view)
    if account.received and order.has_transaction:
        draft.conflict(
            "the shop shows an online payment, but a payment was already recorded here; it counts once, so check "
            "whether the customer has paid twice",
            once_per=PAID_TWICE,
            holds_goods=False,
        )
    return bool(account.received) and not account.awaited
