"""Decide whether the shop reports an order's payment, or Orderwright keeps that record as for a direct order.

Each read finds the payment in the first of these states that applies:

| State | The read finds | Who keeps the record |
|---|---|---|
| `PAID_AT_IMPORT` | The order promised no later payment | The shop |
| `ALREADY_PAID` | An earlier read showed a payment that counts | The shop |
| `REVERSED` | Staff have reversed a payment, and no later one can replace it | Orderwright, which asks staff about any other |
| `PARTLY_PAID` | The shop has received a part of an unpaid order | Orderwright, which asks staff to record that part |
| `REPORTED` | The shop really reports the payment | The shop, unless the record here is complete. So it counts once |
| `ASSUMED` | Only the order's status says that it is paid | Orderwright, which ignores that payment |
| `UNPAID` | The shop shows no payment | Orderwright if it did before, or if the shop cannot tell when it arrives |

WooCommerce dates a payment whenever an order reaches Processing or Completed, whoever sets that status. Such a payment is
assumed if the method pays later, or if the connector may have completed the unpaid order. It then stays assumed, even if
the settings change, until another method shows a transaction. So does one that staff have reversed.

The read stores the last column as `is_paid_later`, and an assumption as `is_payment_assumed`.
"""

from dataclasses import replace
from enum import Enum, auto
from typing import assert_never

from msgspec import structs

from orderwright.application.connectors.shops.api import OrderSnapshot
from orderwright.application.connectors.shops.draft import Draft
from orderwright.domain.order import ShopPaymentReversed
from orderwright.domain.process.accounts import parcel_cash, payer
from orderwright.domain.process.accounts.balance import outside_account
from orderwright.domain.process.core.shop_connection import ENDED, PAID_TWICE, PARTLY_PAID
from orderwright.domain.process.payments.amount_due import is_held_for_transfer, release_if_nothing_due
from orderwright.domain.process.payments.cash_on_delivery import cash_for_replacement
from orderwright.domain.process.shops.changes import can_still_ship, has_shipped
from orderwright.domain.values import Money, format_money

_CHANGED_TO_CASH = "changed-to-cash"  # the stored cause of a conflict


class _State(Enum):
    PAID_AT_IMPORT = auto()
    ALREADY_PAID = auto()
    REVERSED = auto()
    PARTLY_PAID = auto()
    REPORTED = auto()
    ASSUMED = auto()
    UNPAID = auto()


def follow(draft: Draft, order: OrderSnapshot) -> OrderSnapshot:
    """Store the decision in the draft's read before any rule uses it. Return the order without a payment to ignore."""
    before = draft.last_read
    if before.has_stale_transaction:
        order = _without_stale_transaction(draft, order)
    is_assumed = order.assumes_payment(was_assumed=before.is_payment_assumed)
    match _state(draft, order, is_assumed=is_assumed):
        case _State.PAID_AT_IMPORT:
            return _check_change_to_cash(draft, order) if order.is_paid_on_delivery else order
        case _State.ALREADY_PAID:
            return order
        case _State.REVERSED:
            return _without_reversed_payment(draft, order)
        case _State.PARTLY_PAID:
            _check_partial_payment(draft, Money(amount=order.received or 0, currency=order.currency))
            is_paid_later = True
        case _State.REPORTED:
            is_paid_later = before.is_paid_later and _check_recorded_payment(draft, order)
        case _State.ASSUMED:
            is_paid_later = True
        case _State.UNPAID:
            is_paid_later = before.is_paid_later or _starts_record(draft, order)
        case unknown:
            assert_never(unknown)

    if is_paid_later:
        order = replace(order, collected=order.collected and not is_assumed, refundable=0)
    else:
        draft.agree(PARTLY_PAID)
    _store(draft, is_paid_later=is_paid_later, is_assumed=is_assumed)
    if is_held_for_transfer(draft.view):
        draft.add(release_if_nothing_due(draft.view, draft.context.now))
    return order


def _without_stale_transaction(draft: Draft, order: OrderSnapshot) -> OrderSnapshot:
    """Ignore an earlier attempt's ID if the method is offline, or if nothing else shows that an ended order was paid."""
    before = draft.last_read
    without_id = replace(order, has_transaction=False)
    if order.is_paid_manually:
        return without_id
    was_assumed = before.is_payment_assumed
    depends_on_id = without_id.assumes_payment(was_assumed=was_assumed) != order.assumes_payment(
        was_assumed=was_assumed
    )
    # If an earlier read has ended the order, no price may be left for the payment to cover. Staff then record it.
    is_proven = order.has_gateway_refund and before.status not in ENDED
    if order.status not in ENDED or not depends_on_id or is_proven or _is_reversal_final(draft, order):
        return order
    was_asked = any(conflict.cause == PAID_TWICE for conflict in draft.view.process.shop.conflicts)
    if before.is_paid_later and not was_asked:
        draft.conflict(
            "the shop shows an online payment attempt, which does not count; check whether it has succeeded, and record "
            "here the part of it that you have neither refunded nor recorded",
            once_per="unproven-attempt",
            holds_goods=False,
        )
    return without_id


def _state(draft: Draft, order: OrderSnapshot, *, is_assumed: bool) -> _State:
    was_unpaid = draft.last_read.is_unpaid
    if not payer.promised(draft.view.placed):
        return _State.PAID_AT_IMPORT
    if not (was_unpaid or draft.is_first_read()):
        return _State.ALREADY_PAID
    if _is_reversal_final(draft, order):
        return _State.REVERSED
    if order.collected and order.is_partly_paid and was_unpaid:
        return _State.PARTLY_PAID
    if order.collected and order.received != 0 and not is_assumed:
        return _State.REPORTED
    return _State.ASSUMED if is_assumed else _State.UNPAID


def _is_reversal_final(draft: Draft, order: OrderSnapshot) -> bool:
    """A shop's `received` keeps the reversed money, and a cancelled order has no price left for a payment to cover."""
    is_reversed = draft.last_read.is_paid_later and bool(draft.context.recorded(ShopPaymentReversed))
    return is_reversed and (order.received is not None or order.status in ENDED or draft.view.order.is_ending())


def _starts_record(draft: Draft, order: OrderSnapshot) -> bool:
    """Return whether Orderwright takes over the record of an unpaid order with this read."""
    view = draft.view
    needs_record = order.pays_later or order.received is None or bool(view.placed.cash_on_delivery)
    # Suppose that an older release left the record with the shop, and staff reshipped an undelivered parcel with cash due.
    # Orderwright's record counts that cash as received at once, so taking over would show a payment that nobody made.
    has_reshipped_cash = any(
        settled.replacement_id and cash_for_replacement(view, settled) for settled in view.returns.settlements()
    )
    is_current = order.status == "open" and not has_reshipped_cash
    return needs_record and (is_current or draft.is_first_read())


def _store(draft: Draft, *, is_paid_later: bool, is_assumed: bool) -> None:
    before = draft.last_read
    was_ever_assumed = is_assumed or before.is_payment_assumed
    read = structs.replace(before, is_paid_later=is_paid_later, is_payment_assumed=was_ever_assumed)
    if read == before:
        return
    draft.last_read = structs.replace(read, is_unpaid=is_paid_later, at=draft.context.now)
    if not draft.is_first_read():  # the first read is always recorded at the end
        draft.record(draft.last_read)


def _without_reversed_payment(draft: Draft, order: OrderSnapshot) -> OrderSnapshot:
    """Ask staff about each further payment through a gateway, as for goods that an edit has added."""
    if (order.received or order.has_transaction) and not order.is_paid_manually:
        draft.conflict(
            "the shop shows an online payment or attempt after the reversal; check it, and record here what has really "
            "arrived",
            once_per=f"paid-after-reversal:{order.received or 0}",
            holds_goods=False,
        )
    return replace(order, collected=False, received=None if order.received is None else 0, refundable=0)


def _check_recorded_payment(draft: Draft, order: OrderSnapshot) -> bool:
    """Return whether the whole payment is recorded here. Report a conflict if the shop's payment may be a second one."""
    account = outside_account(draft.view)
    # The account counts reshipped cash as received, although the replacement may never collect it.
    replacements = draft.context.linked.values()
    unreported = [replacement for replacement in replacements if not replacement.reports_cash()]
    is_uncollected = payer.outside_payments(draft.view).reshipped > sum(map(parcel_cash.collected, unreported))
    if is_uncollected or any(payer.outside_payments(replacement).on_delivery for replacement in replacements):
        draft.conflict(
            "the shop shows a payment, but a replacement has not collected its cash on delivery yet; unless that "
            "payment is this cash, tell the packer or the carrier to collect nothing for any replacement",
            once_per=PAID_TWICE,
            holds_goods=False,
        )
    elif account.received and order.has_transaction:
        draft.conflict(
            "the shop shows an online payment, but a payment was already recorded here; it counts once, so check "
            "whether the customer has paid twice",
            once_per=PAID_TWICE,
            holds_goods=False,
        )
    return bool(account.received) and not (account.awaited or is_uncollected)


def _check_partial_payment(draft: Draft, received: Money) -> None:
    """Report a conflict while the shop has received more than staff have recorded."""
    if outside_account(draft.view).received >= received.amount:
        draft.agree(PARTLY_PAID)
        return
    draft.differ(
        PARTLY_PAID,
        f"the shop shows partial payments of {format_money(received)} in total; record here what is missing of them",
        values=str(received.amount),
        holds_goods=False,
    )


def _check_change_to_cash(draft: Draft, order: OrderSnapshot) -> OrderSnapshot:
    """Hold a paid import that has become cash on delivery. Its parcels collect nothing, so its completion is no payment."""
    description = (
        "the order was imported as paid and is now cash on delivery, but its parcels collect nothing; if it is paid, "
        "restore its payment method in the shop, and otherwise cancel it there and create a new order"
    )
    before = draft.last_read
    was_paid = not (draft.is_first_read() or before.is_unpaid or before.is_paid_on_delivery)
    if was_paid and draft.view.placed.total.amount:
        may_have_left = order.collected or has_shipped(draft.view)
        if not order.collected and can_still_ship(draft.view):
            draft.conflict(description, once_per=_CHANGED_TO_CASH)
        elif before.payment_method and may_have_left:  # an older read, without a method, may have been cash
            draft.conflict(
                "the order was imported as paid and is now cash on delivery, but its parcels collect nothing; check "
                "that the customer has paid before you refund anything, and bill them otherwise",
                holds_goods=False,
            )
    return replace(order, collected=False) if draft.has_conflict(_CHANGED_TO_CASH, description) else order
