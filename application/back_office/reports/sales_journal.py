"""Turn an order's history into sales entries: one for each shipment, and one whenever money goes back.

The journal replays the events and records by how much each one changes the order's totals. An entry depends only on
earlier events, so it never changes. The money comes from `balance`, and the entries so far always add up to:

    the shipped goods, with shipping and fees
    - the paid refunds that name shipped goods or their shipping
    - other returned money, as far as it exceeds the prepayment
    - write-offs
    - the cash on delivery of parcels that were lost or refused
    - the refunds that lowered an open invoice

The "prepayment" is all money that paid for no shipped goods. It never was a sale, so its refund reduces none. If the
goods ship after such a refund, an `adjustment` entry reduces their sale. Amounts are in minor units.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from orderwright.application.back_office.orders.sales_amounts import Amounts, Prices
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.domain import payment as payments
from orderwright.domain.fulfillment import DeliveryWithdrawn, HandedOver, ShipmentAccepted, Undelivered
from orderwright.domain.order import PaidElsewhere
from orderwright.domain.process import (
    AttentionDismissed,
    AwaitedPaymentReceived,
    EarlierRefundsDecided,
    ExcessKept,
    MoneyOwedSettled,
    OrderView,
    OutsideRefundApproved,
    OutsideRefundWithdrawn,
    RecordedPaymentReversed,
    ReplacementCashChanged,
    ReplacementUnpaid,
    extend,
)
from orderwright.domain.process.accounts import payer
from orderwright.domain.process.accounts.approved_refunds import ApprovedRefund, approved_refunds, deductions
from orderwright.domain.process.accounts.balance import Balance, balance, outside_account, uncharged
from orderwright.domain.process.accounts.capture_amounts import incurs_fees
from orderwright.domain.process.accounts.parcel_cash import claimed_cash, reshipped_units
from orderwright.domain.process.core.shop_connection import ShopOrderRead, ShopRefundRecorded
from orderwright.domain.process.payments import awaited_payment
from orderwright.domain.process.returns import eligibility
from orderwright.domain.returns import ReturnCredited, ReturnSettled
from orderwright.domain.streams import fulfillment_number
from orderwright.domain.values import by_line

_GROUPED = (ShopRefundRecorded, MoneyOwedSettled, ShopOrderRead, ShipmentAccepted, payments.ParcelSettled)
"""One command can append several of these events, and the balance is right only after the last of them."""
_PROMISE_EVENTS = (
    AttentionDismissed,
    Undelivered,
    DeliveryWithdrawn,
    ReturnSettled,
    ReplacementCashChanged,
    ReplacementUnpaid,
    AwaitedPaymentReceived,
    RecordedPaymentReversed,
    ExcessKept,
    OutsideRefundApproved,
)
"""These events change the sales only of an order that is paid on delivery or by invoice."""
SALES_EVENTS = (
    *_GROUPED,
    *_PROMISE_EVENTS,
    HandedOver,
    PaidElsewhere,
    ReturnCredited,
    EarlierRefundsDecided,
    OutsideRefundWithdrawn,
    payments.CapturedExternally,
    payments.RefundPending,
    payments.Refunded,
    payments.RefundRefused,
    payments.RefundBounced,
    payments.RefundSettled,
    payments.RefundedExternally,
    payments.ExternalRefundFailed,
    payments.Disputed,
    payments.DisputeDecided,
)
"""The events that can cause an entry."""


class Entry(NamedTuple):
    """A change of the order's sales by `amounts`, with the change of the money that went back to the customer."""

    type: str
    amounts: Amounts
    parcel: int = 0
    paid_elsewhere: int = 0
    refunded: int = 0
    repaid: int = 0
    charged_back: int = 0


def entries(order_id: str, history: Iterable[RecordedEvent]) -> Iterator[tuple[RecordedEvent, OrderView, Entry]]:
    """Yield the order's entries, oldest first, each with its event and the order as it was then."""
    events = sorted(history, key=lambda recorded: recorded.position)
    last_of_command = {row.meta.command_id: row for row in events if isinstance(row.event, _GROUPED)}
    view = OrderView(order_id=order_id)
    journal = _Journal()
    for recorded in events:
        event = recorded.event
        view = extend(view, recorded.stream, [event])
        if not isinstance(event, SALES_EVENTS):
            continue
        if isinstance(event, _PROMISE_EVENTS) and not payer.promised(view.placed):
            continue
        money = balance(view)
        journal.note(view, event)
        if isinstance(event, HandedOver | ShipmentAccepted):
            yield recorded, view, journal.add_shipment(view, money, fulfillment_number(recorded.stream))
        if not isinstance(event, _GROUPED) or last_of_command[recorded.meta.command_id] is recorded:
            for entry in journal.add_money(view, money):
                yield recorded, view, entry


class _Journal:
    """The totals of one order's entries so far."""

    def __init__(self) -> None:
        self._sold = Amounts()
        self._reduced = Amounts()
        self._unitemized = 0  # the part of `_reduced` that refunds without goods have caused
        self._named = Amounts()  # the part of it that refunds of goods or shipping have caused
        self._has_sold_shipping = False
        self._paid_elsewhere = 0
        self._uncollected = 0  # the part of `_paid_elsewhere` that the customer will never pay
        self._refunded = 0
        self._repaid = 0
        self._lost = 0
        self._written_off = 0
        self._repaid_refunds = 0  # the repayments for approved refunds, as opposed to cancellations
        self._repaid_excess = 0  # the repayments of what the customer has overpaid outside the gateway
        self._kept_refunds = Counter[int]()  # what the shop kept of each approved refund, by its number
        self._kept_prepayment = 0  # what it kept of any other debt
        self._shop_tax: int | None = 0  # the tax of all refunds in the connected shop
        self._new_shop_refund = Amounts()  # the refund with stated tax that the next entry covers
        self._shop_refunds = Amounts()  # such refunds that reduced the sales

    def note(self, view: OrderView, event: object) -> None:
        """Remember what a repayment was for, which the order's state does not show."""
        if isinstance(event, MoneyOwedSettled) and event.is_kept:
            self._note_kept(view, event)
        elif isinstance(event, MoneyOwedSettled) and event.debt == "outside":
            approved = sum([refund.outside for refund in approved_refunds(view)]) - self._kept_refunds.total()
            excess = min(event.amount.amount, outside_account(view).overpaid - self._repaid_excess)
            self._repaid_excess += excess
            self._repaid_refunds = min(approved, self._repaid_refunds + event.amount.amount - excess)
        elif isinstance(event, ShopRefundRecorded):
            amount = event.amount.amount
            if event.total_tax is not None and self._shop_tax is not None:
                tax = event.total_tax - self._shop_tax
                if 0 <= tax <= amount:
                    unknown = max(0, amount - event.itemized)
                    self._new_shop_refund = Amounts(total=amount, tax=tax, other=amount - tax, tax_unknown=unknown)
            self._shop_tax = event.total_tax

    def _note_kept(self, view: OrderView, event: MoneyOwedSettled) -> None:
        """Set kept money aside, so that a later repayment counts for its own refund."""
        left = event.amount.amount
        if event.debt == "outside":
            for refund, repaid in list(self._with_repaid_part(view, self._repaid_refunds)):
                kept = min(left, refund.outside - repaid - self._kept_refunds[refund.number])
                self._kept_refunds[refund.number] += kept
                left -= kept
        self._kept_prepayment += left

    def _with_repaid_part(self, view: OrderView, repaid: int) -> Iterator[tuple[ApprovedRefund, int]]:
        """Yield each refund with its share of `repaid`, which pays the outside parts, oldest first."""
        for refund in approved_refunds(view):
            share = min(repaid, refund.outside - self._kept_refunds[refund.number])
            repaid -= share
            yield refund, share

    def add_money(self, view: OrderView, money: Balance) -> Iterator[Entry]:
        """Yield the entries for the change of the balance since the last call."""
        if written_off := money.written_off - self._written_off:
            self._written_off = money.written_off
            yield Entry("write_off", Amounts.unitemized(-written_off))
        not_sold = _uncollected_sales(view)
        credited = min(outside_account(view).credited, self._sold.total) if awaited_payment.is_confirmed(view) else 0
        reduced = self._reductions(view, money, credited) + not_sold
        if not_sold.total and reduced.total >= self._sold.total:
            reduced = self._sold
        newly_uncollected = not_sold.total + credited - self._uncollected
        self._uncollected = not_sold.total + credited
        # A customer can pay in another way for shipped goods that the gateway was to collect.
        uncollected = self._sold.total - self._paid_elsewhere - money.received - money.written_off
        entry = Entry(
            "",
            self._reduced - reduced,
            paid_elsewhere=self._use_payment_elsewhere(view, money, uncollected) - newly_uncollected,
            refunded=money.refunded - self._refunded,
            repaid=money.repaid - self._repaid,
            charged_back=money.lost - self._lost,
        )
        self._reduced = reduced
        self._refunded = money.refunded
        self._repaid = money.repaid
        self._lost = money.lost
        self._new_shop_refund = Amounts()
        if entry != Entry("", Amounts()):
            yield entry._replace(type=_type_of(entry))

    def add_shipment(self, view: OrderView, money: Balance, parcel: int) -> Entry:
        prices = Prices(view)
        units = by_line(units for each in view.fulfillments.values() if each.handed_over for units in each.units)
        sold = prices.of_units(units)
        self._has_sold_shipping = incurs_fees(view.placed, units)
        if self._has_sold_shipping:
            sold += prices.shipping + prices.fees
        sold -= Amounts.unitemized(_rounding(view, sold.total))
        amounts = sold - self._sold
        self._sold = sold
        kind = "replacement" if view.returns.link else "shipment"
        return Entry(kind, amounts, parcel, self._use_payment_elsewhere(view, money, amounts.total))

    def _use_payment_elsewhere(self, view: OrderView, money: Balance, limit: int) -> int:
        """Return the part of `limit` that the gateway does not collect. That includes cash on delivery."""
        expected = money.expected_elsewhere()
        if not (expected or view.placed.settled_elsewhere()):
            return 0
        for_goods = expected - payer.outside_payments(view).overpaid - view.process.kept_excess
        available = max(for_goods, view.placed.settled_elsewhere()) - self._paid_elsewhere
        used = max(0, min(available, limit))
        self._paid_elsewhere += used
        return used

    def _reductions(self, view: OrderView, money: Balance, credited: int) -> Amounts:
        """Return by how much all returned money, and what was `credited` to an open invoice, reduces the sales."""
        sold = self._sold
        if not (sold.total and (money.returned or credited or view.returns.credits)):
            return Amounts()
        repaid = self._with_repaid_part(view, min(self._repaid_refunds, money.repaid) + credited)
        refunds = [(refund, share + _paid_at_gateway(refund)) for refund, share in repaid]
        itemized = self._itemized(view, refunds)
        named = itemized - self._named
        self._named = itemized
        if money.repaid == self._repaid and 0 < named.total <= self._shop_refunds.total:  # it has settled a return
            self._shop_refunds -= Amounts(total=named.total, tax=named.tax, other=named.total - named.tax)
        # Once a refund by amount has reduced the sales, a later payment cannot make it the refund of a prepayment.
        by_amount = sum([paid for refund, paid in refunds if not (refund.units or refund.shipping)])
        beyond_prepayment = max(0, money.returned - self._prepayment(view, money)) + credited
        rest = max(min(self._unitemized, by_amount), beyond_prepayment - itemized.total)
        self._unitemized = rest
        if itemized.total + rest >= sold.total:  # a full refund covers everything, although it may name nothing
            return sold
        refunded_before = self._reduced.total - self._uncollected
        if itemized.total + rest - refunded_before == self._new_shop_refund.total and rest:
            self._shop_refunds += self._new_shop_refund
        # Once a return has deducted a refund in the shop, `itemized` has the tax of that refund.
        deducted = deductions(view).own
        with_tax = max(0, min(rest, self._shop_refunds.total - deducted))
        in_shop = self._shop_refunds.fraction(with_tax, self._shop_refunds.total)
        return itemized + replace(in_shop, other=with_tax - in_shop.tax) + Amounts.unitemized(rest - with_tax)

    def _prepayment(self, view: OrderView, money: Balance) -> int:
        """Return the money that paid for no shipped goods, whether or not it has gone back."""
        unshipped = money.goods - _rounding(view, money.goods) - self._sold.total
        due_for_shipped = max(0, uncharged(view) - unshipped)
        unpaid_cash = 0 if payer.outside_payments(view).is_reported else sum(payer.unpaid_cash(view).values())
        outside = outside_account(view)
        not_collected = money.written_off + due_for_shipped + unpaid_cash + outside.credited
        owed_excess = outside.overpaid - self._repaid_excess  # no other refund returns it
        kept = view.process.kept_excess + self._kept_prepayment
        expected = money.received + money.expected_elsewhere()
        return max(0, expected - owed_excess - kept + not_collected - self._sold.total)

    def _itemized(self, view: OrderView, refunds: Sequence[tuple[ApprovedRefund, int]]) -> Amounts:
        """Return the paid part of the refunds that name what they cover. A fee or deduction counts as `other`."""
        prices = Prices(view)
        total = Amounts()
        earlier = Counter[int]()
        for refund, paid in refunds:
            units = earlier + by_line(refund.units)
            goods = prices.of_units(units) - prices.of_units(earlier)
            earlier = units
            if not (refund.units or (refund.shipping and self._has_sold_shipping)):
                continue
            covered = goods + prices.shipping if refund.shipping else goods
            if refund.credit and refund.credit.order_fees:
                covered += prices.fees
            if refund.credit and claimed_cash(view, refund.credit):  # `_uncollected_sales` has the rest
                covered = covered.fraction(min(refund.amount, covered.total), covered.total)
            whole = covered + Amounts.unitemized(refund.amount - covered.total)
            total += whole.fraction(paid, refund.amount)
        return total


def _uncollected_sales(view: OrderView) -> Amounts:
    """Return the part of the sales that lost or refused parcels were to collect."""
    unpaid = payer.unpaid_cash(view)
    if not unpaid or view.returns.link:
        return Amounts()
    prices = Prices(view)
    goods = by_line(units for number in unpaid for units in view.fulfillments[number].units)
    reshipped = sum((reshipped_units(view, number) for number in unpaid), Counter[int]())
    for credit in view.returns.credits:
        if credit.order_id != view.order_id and claimed_cash(view, credit):  # the replacement collected nothing either
            reshipped -= by_line(credit.units)
    not_reshipped = prices.of_units(goods - reshipped)
    value = prices.of_units(goods)
    if reshipped and sum(unpaid.values()) <= not_reshipped.total:  # the replacement collects the shipping and fees
        value = not_reshipped
    elif min(eligibility.shipped_parcels(view)) in unpaid or sum(unpaid.values()) > value.total:
        downloads = [parcel for parcel in view.fulfillments.values() if parcel.handed_over and not parcel.warehouse()]
        value += prices.shipping + prices.fees
        value += prices.of_units(by_line(units for parcel in downloads for units in parcel.units))
    return value.fraction(min(sum(unpaid.values()), value.total), value.total)


def _rounding(view: OrderView, price: int) -> int:
    """Return the part of a price that the gateway cannot collect, because it accepts only multiples of an amount."""
    return max(0, price - view.placed.settled_elsewhere()) % view.placed.amount_step


def _paid_at_gateway(refund: ApprovedRefund) -> int:
    return refund.gateway.amount_in("pending", "refunded", "elsewhere") if refund.gateway else 0


def _type_of(entry: Entry) -> str:
    refund = entry.refunded + entry.repaid
    if entry.charged_back:
        return "chargeback" if entry.charged_back > 0 else "chargeback_reversed"
    if refund > 0:
        return "refund" if entry.amounts.total else "prepayment_refund"
    return "refund_failed" if refund else "adjustment"
