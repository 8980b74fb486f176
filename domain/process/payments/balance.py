"""Compare the amount that a customer paid for an order with the value of the order's goods.

The functions that take a `value` predict the amounts to charge, void and refund if goods ship or are cancelled. Integer
amounts are in minor units.

An "external" capture or refund was made directly at the payment provider. "Credit" is money from external captures and
from the payments for edits. A "prepayment" was captured by the shop's checkout; if its amount was wrong, it is a
"rejected payment" and counts as credit. Both credit and a prepayment pay for goods without a further charge. A "share"
is the part of an approved refund that is paid from one capture. If a share fails, an external refund or a lost dispute
can "replace" it by paying the customer that money.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from orderwright.domain.order.events import SettledElsewhere
from orderwright.domain.payment import Payment
from orderwright.domain.payment.surcharge import capture_id
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments import non_gateway_refunds
from orderwright.domain.process.payments.capture_amounts import (
    gross_value,
    has_credit,
    unapplied_surcharges,
    units_not_cancelled,
    unused_credit,
    value_handed_over,
    value_not_cancelled,
    value_ordered,
    value_paid,
)
from orderwright.domain.streams import fulfillment_id
from orderwright.domain.values import Money


@dataclass(frozen=True, slots=True, kw_only=True)
class Balance:
    """An order's money at the payment provider, in minor units of the order's currency.

    - `received`: all captures, including external ones and the unused part of a prepayment.
    - `refunded`: paid out or pending at the provider, including external refunds.
    - `disputed`, `lost`: open and lost disputes.
    - `kept`: received, less approved refunds, external refunds and lost disputes.
    - `overpaid`: kept beyond the value of the goods that are not cancelled, and not approved for a refund.
    - `shortfall`: the value of shipped goods that an external refund or a lost dispute took back, and money that
      the customer got back twice.
    - `elsewhere`: each payment outside the gateway, such as a gift card or the payment in a connected shop.
    - `repaid`: paid back outside the gateway, by staff or by a connected shop.
    - `goods`: the price of all that is not cancelled, with shipping and fees.
    - `owed`: what the shop must still pay back, by any means. `due`: what the customer must still pay.
    """

    received: int
    refunded: int
    disputed: int
    lost: int
    kept: int
    shipped: int
    overpaid: int
    shortfall: int
    elsewhere: tuple[SettledElsewhere, ...]
    repaid: int
    goods: int
    written_off: int
    owed: int
    due: int

    @property
    def paid_elsewhere(self) -> int:
        return sum(part.amount for part in self.elsewhere)

    @property
    def paid(self) -> int:
        return self.received + self.paid_elsewhere

    @property
    def returned(self) -> int:
        return self.refunded + self.repaid + self.lost

    @property
    def net_paid(self) -> int:
        return self.paid - self.returned


@dataclass(frozen=True, slots=True, kw_only=True)
class Funding:
    """The value of goods to ship, split by payment status.

    `charged` is still to be charged, and `prepaid` was paid in advance. `unpaid` was also paid in advance, but the
    customer got it back through a chargeback or a refund issued directly at the payment provider, or is owed it
    because that refund failed.
    """

    charged: int
    prepaid: int
    unpaid: int


def balance(view: OrderView) -> Balance:
    payment = view.payment
    shipped = value_handed_over(view)
    currency = shipped.currency
    received = payment.captured_total() + payment.prepaid_remainder() + payment.captured_externally(currency)
    shares = [share for _, _, share in payment.shares() if share.amount.currency == currency]
    approved = sum(share.amount.amount for share in shares if share.state != "withdrawn")
    external = payment.refunded_externally(currency)
    lost = payment.taken_back(currency)
    counted_twice = payment.replaced_refunds(currency).total()  # failed shares that `external` or `lost` has paid
    kept = received - approved - external - lost + counted_twice
    overpaid = 0 if _reserves_credit(view) else kept - max(value_not_cancelled(view).amount, _open_prepayment(payment))
    # Shipped goods can also be unpaid because their capture is still to come. Only money that went back is a shortfall.
    unpaid = shipped.amount - (kept - repaid(view))
    shortfall = min(unpaid, _returned_unintentionally(view, currency))
    open_disputes = [dispute.amount for dispute in payment.disputes.values() if dispute.lost is None]
    elsewhere = () if view.process.shop.is_unpaid() else view.placed.settled
    if payment.collected_elsewhere:
        elsewhere += (SettledElsewhere(by="elsewhere", amount=payment.collected_elsewhere),)
    outside_debt = non_gateway_refunds.unused(view) + non_gateway_refunds.refunded(view)
    outside_debt -= view.process.settled.get("outside", 0)
    settled_shares = sum(share.amount.amount for share in shares if share.state == "elsewhere")
    unsent = sum(share.amount.amount for share in shares if share.is_unsent())
    return Balance(
        elsewhere=elsewhere,
        repaid=sum(view.process.settled.values()) + settled_shares + view.process.shop.unexplained_refunds(),
        goods=gross_value(view.placed, units_not_cancelled(view)),
        written_off=payment.written_off,
        owed=max(0, overpaid) + max(0, outside_debt) + unsent,
        due=to_charge(view, value_not_cancelled(view).amount),
        received=received,
        refunded=external + sum(share.amount.amount for share in shares if share.is_issued()),
        disputed=sum(money.amount for money in open_disputes if money.currency == currency),
        lost=lost,
        kept=kept,
        shipped=shipped.amount,
        overpaid=max(0, overpaid),
        shortfall=max(0, shortfall),
    )


def unexplained_external_refunds(view: OrderView, currency: str) -> int:
    """Return the external refunds and lost disputes, less those with a known purpose.

    The known purposes are to return a rejected payment, to pay a refund that had failed, and to pay for a return.
    """
    payment = view.payment
    if not (payment.external_refunds or payment.disputes):
        return 0
    explained = payment.returned_credit(currency) + payment.replaced_refunds(currency).total()
    # A return's compensation was lowered by `deducted_external`, because the customer already had that money.
    explained += sum(item.deducted_external for item in view.returns.credits if item.amount.currency == currency)
    return max(0, payment.refunded_externally(currency) + payment.taken_back(currency) - explained)


def failed_external_refunds(view: OrderView) -> int:
    """Return the total of the failed external refunds, up to the money that is kept for goods.

    The shop owes this amount. It can be negative, which callers treat as 0. What is kept beyond the goods' value is an
    overpayment, which `listed_overpayment` returns.
    """
    payment = view.payment
    total = _failed_refund_total(view)
    if not total:
        return 0
    # A refund that was settled because an external one had paid it is unpaid again if that one has failed since.
    replaced = payment.replaced_refunds(view.placed.total.currency)
    unpaid_again = sum(max(0, refund.paid_externally - replaced[n]) for n, refund in payment.refunds.items())
    still_held = payment.most_refundable(view.placed.total.currency) + payment.prepaid_remainder() + unpaid_again
    return min(total, still_held - balance(view).overpaid)


def listed_overpayment(view: OrderView) -> int:
    """Return the overpayment that `failed_external_refunds` does not cover.

    An external refund returns an overpayment first. So if it fails, the customer is owed the larger of the two amounts,
    not their sum.
    """
    overpaid = balance(view).overpaid
    owed = max(overpaid, _failed_refund_total(view))
    return min(overpaid, owed - max(0, failed_external_refunds(view)))


def returned_overpayment(view: OrderView) -> int:
    """Return what operators refunded before any parcel was captured, which can only have been an overpayment."""
    refunds = view.payment.refunds.values()
    return sum(refund.amount() for refund in refunds if refund.precedes_captures and not refund.automatic)


def repaid(view: OrderView) -> int:
    """Return the captured amount that an operator paid back outside the gateway. It must not be refunded again."""
    # `settled` holds the repaid amount by kind of debt. An `outside` debt is money that the gateway never captured.
    return sum(amount for debt, amount in view.process.settled.items() if debt != "outside")


def refund_limit(view: OrderView) -> int:
    """Return the most that an operator can refund. Money for unshipped goods is refunded only by cancelling them."""
    total = value_not_cancelled(view)
    # Reserve the credit that unpaid goods will use. While an edit can still use the rest, reserve all of it.
    reserved = min(unused_credit(view), total.amount - value_paid(view).amount)
    if _reserves_credit(view):
        reserved = max(reserved, unused_credit(view) - returned_overpayment(view))
        if edit := view.order.editing:  # `unused_credit` excludes the payment for a pending edit
            reserved += view.payment.refundable(capture_id(view.order_id, edit.number))
    return max(0, view.payment.most_refundable(total.currency) - max(0, reserved) - repaid(view))


def cancellation_refund(view: OrderView, prepaid: int, credit: int) -> int:
    """Return the refund for cancelled goods, given the unused parts of the prepayment and of the credit."""
    credit -= max(returned_overpayment(view), _refunded_excess(view))  # operators have already refunded this
    # A parcel that was settled as "paid elsewhere" may have used an external capture, but not the payment for an edit.
    edit_captures = {capture_id(view.order_id, number) for number in view.payment.surcharges}
    external = sum(money.amount for key, money in view.payment.external_captures.items() if key not in edit_captures)
    paid_elsewhere = sum(amount.amount for amount in view.payment.settled.values())
    credit = max(0, credit - min(paid_elsewhere, external))
    return prepaid + credit - repaid(view) - unexplained_external_refunds(view, view.placed.total.currency)


def refunds_due(view: OrderView) -> Iterator[Money]:
    """Yield the automatic refunds due once nothing is left to ship: money for cancelled goods or in a wrong currency.

    Unexplained external refunds count toward it. Any other overpayment may be intended, so an operator decides.
    """
    payment = view.payment
    placed = view.order.placed
    prepaid = payment.captured.get(fulfillment_id(view.order_id, 0))  # parcel 0 holds the unused part of a prepayment
    if placed is None or not (prepaid or has_credit(view)):
        return
    if payment.has_open_dispute() or view.order.editing:
        return
    captured_currencies = {money.currency for money in payment.external_captures.values()}
    for currency in sorted({placed.total.currency, *captured_currencies}):
        if currency == placed.total.currency:
            credit = unused_credit(view) if view.order.cancelled or view.order.edits else 0
            due = cancellation_refund(view, prepaid.amount if prepaid else 0, credit) + unapplied_surcharges(view)
        else:
            # Money in another currency pays for no goods, so all of it is due that has not gone back yet.
            due = payment.captured_externally(currency) - payment.returned_credit(currency)
            due -= unexplained_external_refunds(view, currency)
        due -= sum(  # the automatic refunds that are already approved
            share.amount.amount
            for number, _, share in payment.shares()
            if share.amount.currency == currency and payment.refunds[number].automatic
        )
        amount = min(due, payment.most_refundable(currency))
        if amount > 0:
            yield Money(amount=amount, currency=currency)


def to_charge(view: OrderView, value: int) -> int:
    """Return what the gateway must still collect for goods worth `value`, which includes the goods already paid for."""
    return max(0, value - value_paid(view).amount - unused_credit(view) - view.payment.prepaid_remainder())


def funding(view: OrderView, value: int) -> Funding:
    """Return how the next goods are paid for. `value` is their value plus that of all goods already shipped."""
    shipped = value_handed_over(view).amount
    charged = to_charge(view, value) - to_charge(view, shipped)
    paid_in_advance = value - shipped - charged
    unpaid = _shortfall(view, value) - _shortfall(view, shipped)
    return Funding(charged=charged, prepaid=paid_in_advance - unpaid, unpaid=unpaid)


def to_release(view: OrderView, value: int) -> int:
    """Return the part of the authorization that is voided if only goods worth `value` remain."""
    payment = view.payment
    if payment.taken or payment.closed_by_capture:  # it is a prepayment, or a capture has already released the rest
        return 0
    return max(0, payment.remainder() - to_charge(view, value))


def to_refund(view: OrderView, value: int) -> int:
    """Return what `refunds_due` will yield in the order's currency if only goods worth `value` remain."""
    still_to_pay = value - value_paid(view).amount
    credit_left = unused_credit(view) - still_to_pay  # if negative, the prepayment covers the rest
    prepayment_left = max(0, view.payment.prepaid_remainder() + min(0, credit_left))
    return max(0, min(cancellation_refund(view, prepayment_left, credit_left), balance(view).kept))


def _returned_unintentionally(view: OrderView, currency: str) -> int:
    """Return the money that the customer got back without a known purpose, or twice."""
    # Orderwright had sent these refunds itself. They count as external only because a restore lost their events.
    recovered = [view.payment.external_refunds[reference] for reference in view.payment.recovered_refunds]
    intended = sum(refund.amount.amount for refund in recovered if not refund.failed)
    return unexplained_external_refunds(view, currency) - intended + _returned_twice(view, currency)


def _failed_refund_total(view: OrderView) -> int:
    """Return the total of the failed external refunds, less those that were to pay a dispute or one of our refunds."""
    payment = view.payment
    for_disputes = {dispute.refund for dispute in payment.disputes_with_failed_refund()}
    failed = [item.amount for key, item in payment.external_refunds.items() if item.failed and key not in for_disputes]
    if not failed:
        return 0
    currency = view.placed.total.currency
    total = sum(amount.amount for amount in failed if amount.currency == currency)
    # Such a refund of ours is either still listed as owed, or an operator has settled it since the failure.
    total -= payment.replaced_refunds(currency, failed=True).total()
    return total - sum(refund.failed_externally for refund in payment.refunds.values())


def _returned_twice(view: OrderView, currency: str) -> int:
    """Return the part of a rejected payment that staff paid back themselves, and that the provider also refunded."""
    returned = view.payment.returned_credit(currency)
    excess = returned + repaid(view) - view.payment.captured_externally(currency)
    return max(0, min(returned, excess))


def _open_prepayment(payment: Payment) -> int:
    """Return the prepayment while it has a remainder, else 0. The `void` step refunds that, so it is no overpayment."""
    return payment.captured_total() + payment.remainder() if payment.prepaid_remainder() else 0


def _reserves_credit(view: OrderView) -> bool:
    """Return whether an edited order keeps its credit, which another edit can use. A worker refunds the rest later."""
    return bool(view.order.edits) and (view.order.editing is not None or view.has_unshipped_goods())


def _refunded_excess(view: OrderView) -> int:
    """Return what operators refunded, without naming goods, of the money that exceeds the whole order's total."""
    refunds = [refund for refund in view.payment.refunds.values() if not refund.automatic]
    without_goods = sum(refund.amount() for refund in refunds if not (refund.units or refund.shipping))
    if not without_goods or view.order.edits:  # after an edit, such money may have paid for removed goods
        return 0
    total = value_ordered(view)
    excess = balance(view).received - view.payment.returned_credit(total.currency) - total.amount
    returned_otherwise = repaid(view) + unexplained_external_refunds(view, total.currency)
    return max(0, min(without_goods, excess - returned_otherwise))


def _shortfall(view: OrderView, value: int) -> int:
    """Return how much of goods worth `value` would stay unpaid, because the customer got that money back."""
    failed_refunds = max(0, failed_external_refunds(view))  # the shop owes them, or has paid them another way
    taken_back = unexplained_external_refunds(view, view.placed.total.currency) + failed_refunds
    if not taken_back:
        return 0
    repaid_overpayment = view.process.settled.get("overpayment", 0)
    kept = balance(view).kept - failed_refunds - repaid_overpayment
    return max(0, min(taken_back, value - to_charge(view, value) - kept))
