"""Reverse a payment that staff marked in a connected shop by mistake.

The shop's parts of `settled` become promised, and Orderwright takes over their record, as for an invoice. Neither platform
can forget a payment, so later reads ignore it (`application/connectors/shops/later_payments.py`), and staff record the
real one here. An order that was imported as paid also waits for that payment.
"""

from msgspec.structs import replace

from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import ShopPaymentReversed
from orderwright.domain.personal import Note
from orderwright.domain.process.accounts import payer
from orderwright.domain.process.accounts.balance import outside_account
from orderwright.domain.process.core.context import Changes, Context, after, on_process
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.shop_connection import ShopOrderRead
from orderwright.domain.process.payments.steps import place_transfer_hold
from orderwright.domain.process.shops.changes import UNPAID_SUFFIX, was_imported_unpaid
from orderwright.domain.streams import order_stream


def marked_payment(view: OrderView) -> int:
    """Return the money that counts as received only because staff marked it in the shop. Cash on delivery never does."""
    read = view.process.shop.last_read
    if not (read and read.is_marked_paid) or read.is_paid_on_delivery or view.placed.cash_on_delivery:
        return 0
    shop_parts = _shop_parts(view)
    other_parts = sum(part.amount for index, part in enumerate(view.placed.settled) if index not in shop_parts)
    recorded = sum(receipt.amount.amount for receipt in view.process.receipts)
    return max(0, outside_account(view).received - other_parts - recorded)


def reverse(view: OrderView, read: ShopOrderRead, context: Context, *, by: str, note: Note) -> Changes:
    """Reverse the `marked_payment` of the order's last read. Raises `CommandRefused`."""
    _check(view, read)
    event = ShopPaymentReversed(
        amount=view.money(marked_payment(view)),
        parts=_shop_parts(view),
        wait_for_payment=not was_imported_unpaid(view),
        by=by,
        note=note,
        at=context.now,
    )
    unpaid = replace(
        read,
        is_unpaid=True,
        is_paid_later=True,
        is_payment_assumed=True,
        is_marked_paid=False,
        has_stale_transaction=True,
        at=context.now,
    )
    changes: Changes = ((order_stream(view.order_id), (event,)), *on_process(view, unpaid))
    view = after(view, changes)
    can_wait = view.can_cancel() and not view.order.is_ending()
    if event.wait_for_payment and can_wait and outside_account(view).awaited:
        changes += place_transfer_hold(view, context)
    return changes


def _shop_parts(view: OrderView) -> tuple[int, ...]:
    placed = view.placed
    names = {placed.shop, placed.shop + UNPAID_SUFFIX}
    return tuple(index for index, part in enumerate(placed.settled) if part.by in names)


def _check(view: OrderView, read: ShopOrderRead) -> None:
    if read.successor:
        raise CommandRefused(f"order {read.successor} has taken over the shop's payment; reverse it there")
    if view.order.cancelling or view.order.editing:
        raise CommandRefused(
            "a cancellation or an edit is changing the order; try again when it has finished", code="operation_pending"
        )
    if payer.uses_gateway(view):
        raise CommandRefused(
            "a card has paid for an edit of this order, so the shop's payment cannot be reversed; "
            "hold any unshipped goods, and collect the amount from the customer"
        )
    if outside_account(view).returned:
        raise CommandRefused(
            "a refund or a repayment relies on the shop's payment, so it cannot be reversed; "
            "hold any unshipped goods, and collect the amount from the customer"
        )
