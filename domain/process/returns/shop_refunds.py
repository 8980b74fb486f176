"""Settle a return with the refund that a connected shop has already paid for its units.

The settlement records what an ordinary refund would: the credit, the debt and its repayment. No money moves.
"""

from datetime import datetime

from msgspec.structs import replace

from orderwright.domain.errors import CommandRefused
from orderwright.domain.personal import Note
from orderwright.domain.process.core.context import Changes
from orderwright.domain.process.core.events import MoneyOwedSettled
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.earlier_refunds import undeducted_refunds
from orderwright.domain.process.payments.refund_limits import refundable_for_shipped
from orderwright.domain.process.payments.refunds import price
from orderwright.domain.process.returns import order_charges
from orderwright.domain.process.returns.eligibility import units_of
from orderwright.domain.process.returns.refund_coverage import goods_value
from orderwright.domain.process.returns.replacement import paid_quantities
from orderwright.domain.process.returns.settlement import Terms, settle
from orderwright.domain.process.shops.changes import rounding_tolerance
from orderwright.domain.returns import EarlierRefunds, Resolution, ReturnRefundedInShop, ReturnStatus
from orderwright.domain.streams import process_stream


def settle_with_shop_refund(view: OrderView, paid: OrderView, number: int, note: Note, now: datetime) -> Changes:
    """Return the events that settle the received units, or none if the shop's refund does not cover all of them.

    `paid` is the order that the customer paid for. It is the same as `view`, unless `view` is a replacement order.
    """
    item = view.returns.require(number)
    refund = item.shop_refund
    is_covered = item.status is ReturnStatus.RECEIVED and item.is_refunded_in_shop(item.received())
    if not (refund and is_covered) or refundable_for_shipped(paid):  # the gateway would pay a part of the settlement
        return ()
    try:
        return _settle(view, paid, refund, note, now)
    except CommandRefused:  # staff then get the ordinary advice for the return
        return ()


def _settle(view: OrderView, paid: OrderView, refund: ReturnRefundedInShop, note: Note, now: datetime) -> Changes:
    read = paid.process.shop.last_read
    received = paid_quantities(view, paid, units_of(view, view.returns.by_number[refund.number].received()))
    refunded = paid_quantities(view, paid, refund.units)
    shipping = order_charges.not_refunded(paid).shipping if refund.shipping else 0
    value = price(paid, units_of(paid, received), shipping)
    for_goods = refund.amount.amount - refund.shipping
    repaid = for_goods * goods_value(paid, received) // max(1, goods_value(paid, refunded))
    repaid += refund.shipping if shipping else 0
    tolerance = rounding_tolerance(paid)
    is_rounding = abs(value - repaid) <= tolerance
    approved = value if is_rounding else min(value, repaid)
    explained = repaid if is_rounding else approved
    available = undeducted_refunds(paid)  # less than the refund if another return has deducted it since
    if read is None or not approved or explained > available + tolerance:
        return ()
    terms = Terms(
        resolution=Resolution.REFUND,
        fee=value - approved,
        shipping=bool(shipping),
        earlier_refunds=EarlierRefunds.IGNORE,
        by=refund.by,
        note=note,
        at=now,
    )
    repayment = MoneyOwedSettled(debt="outside", amount=paid.money(approved), by=refund.by, note="", at=now)
    reviewed = read.reviewed_debt + approved if read.sends_refunds else 0
    new_read = replace(read, explained=read.explained + min(explained, available), reviewed_debt=reviewed, at=now)
    # The shop's refund pays this settlement, so it must not also lower the settlement's limit.
    read_before = replace(read, repaid=max(0, read.repaid - approved))
    shop = replace(paid.process.shop, refunded=paid.process.shop.refunded - approved, last_read=read_before)
    paid = replace(paid, process=replace(paid.process, shop=shop))
    return (*settle(view, paid, refund.number, terms), (process_stream(paid.order_id), (repayment, new_read)))
