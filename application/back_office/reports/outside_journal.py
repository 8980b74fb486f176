"""Turn an order's history into the receipts and repayments outside the gateway, by means of payment.

An entry is the amount by which one commit changed what the accounts call received or repaid. It depends only on earlier
events, so it never changes. A correction is a new entry with a negative amount. Amounts are in minor units.

The accounts have only totals, so the journal divides each change among the *parts* of `OrderPlaced.settled`. A part is
an amount with its means of payment. It is *promised* if the customer pays it later, by invoice or cash on delivery.
Money that the journal cannot assign to a part is `UNSPECIFIED`. For example, with a gift card and an invoice:

    Commit                                    Entry
    An order for 50.00 is placed              Gift card    received 20.00
    Staff record the invoice's payment        Invoice      received 30.00
    Staff cancel goods for 10.00              none, because no money has moved
    Staff record that they have repaid them   unspecified  returned 10.00, because either means could have got it

The entries add up to the order's balance, with one exception. The balance counts the cash of a reshipped parcel on the
original order. The journal lists it on the replacement, when that collects it. It stays on the
original order if a connected shop reported that order's payments when staff reshipped, whatever the shop does later.
If the shop shows the payment before the replacement collects it, the original order lists it at once. The replacement's
receipt then reverses that entry, so the money counts once and keeps its period. If the amount was in doubt, so that the
replacement states none, the original order lists the cash when its balance counts it.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from heapq import merge
from itertools import groupby
from typing import NamedTuple

from orderwright.application.back_office.orders.edit_order import ENCRYPTED_PAYER
from orderwright.application.back_office.reports.sales_journal import SALES_EVENTS
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.domain.fulfillment import Delivered, SentAnyway, StoodDown
from orderwright.domain.order import LinesCancelled, OrderEdited, OrderPlaced, PaidElsewhere, SettledElsewhere
from orderwright.domain.payment import ParcelSettled, RefundSettled
from orderwright.domain.process import (
    AwaitedPaymentReceived,
    MoneyOwedSettled,
    OrderView,
    RecordedPaymentReversed,
    extend,
)
from orderwright.domain.process.accounts import parcel_cash, payer
from orderwright.domain.process.accounts.balance import balance, outside_account
from orderwright.domain.process.core.events import ShopChangeDetected
from orderwright.domain.process.core.shop_connection import ShopRefundRecorded
from orderwright.domain.process.payments.cash_on_delivery import cash_for_replacement
from orderwright.domain.process.payments.money_owed import owed_by_choice
from orderwright.domain.returns import ClaimOpened, ReturnReceived

UNSPECIFIED = "unspecified"
"""The means of payment if no event names it, as for store credit."""

OUTSIDE_EVENTS = (
    *SALES_EVENTS,
    OrderPlaced,
    OrderEdited,
    LinesCancelled,
    StoodDown,
    SentAnyway,
    Delivered,
    ClaimOpened,
    ReturnReceived,
    ShopChangeDetected,
)
"""The events that can cause an entry."""


class Entry(NamedTuple):
    """A change of what the shop has received or returned by one means of payment."""

    means: str
    received: int = 0
    returned: int = 0


class Replacement(NamedTuple):
    """A replacement whose own journal lists the cash that it took over. Each receipt is an event with its amount."""

    order_id: str
    first_id: str  # the replacement that took the cash over from the original order
    to_collect: int
    receipts: Sequence[tuple[RecordedEvent, int]]


def entries(
    order_id: str,
    history: Sequence[RecordedEvent],
    *,
    original: OrderView | None = None,
    replacements: Sequence[Replacement] = (),
) -> Iterator[tuple[RecordedEvent, OrderView, Entry]]:
    """Yield the entries of a sorted history, each with its event and the order as it was then.

    For a replacement, `original` is the order that the customer pays for, as it was when staff replaced the goods. For
    that order, an entry's event can also be a receipt of one of its `replacements`.
    """
    if not any(_involves_outside_money(recorded.event) for recorded in history):
        return
    view = OrderView(order_id=order_id)
    journal = _Journal(original, replacements)
    receipts = ([(cause, None) for cause, _ in each.receipts] for each in replacements)
    for cause, changed in merge(_commits(view, history), *receipts, key=lambda pair: pair[0].position):
        view = changed or view
        for entry in journal.add(view, cause.event if changed else None, cause.position):
            yield cause, view, entry


def _commits(view: OrderView, history: Sequence[RecordedEvent]) -> Iterator[tuple[RecordedEvent, OrderView]]:
    """Yield each commit's last event that can cause an entry, with the order after that commit."""
    for _, commit in groupby(history, key=lambda recorded: recorded.meta.command_id):
        cause = None
        for recorded in commit:
            view = extend(view, recorded.stream, [recorded.event])
            if isinstance(recorded.event, OUTSIDE_EVENTS):
                cause = recorded
        if cause:
            yield cause, view


def _involves_outside_money(event: object) -> bool:
    """Most orders have no such event, which saves replaying them."""
    if isinstance(event, OrderPlaced):
        return bool(event.settled or event.cash_on_delivery)
    is_receipt = isinstance(event, OrderEdited | PaidElsewhere | ParcelSettled | AwaitedPaymentReceived)
    return is_receipt or isinstance(event, RefundSettled | MoneyOwedSettled | ShopRefundRecorded)


class _Totals(NamedTuple):
    """What the accounts show after a commit. The entries are the differences between two of these."""

    received: int = 0
    """The outside money that this order's journal lists as received."""
    returned: int = 0
    """The outside money that has gone back to the customer."""
    gateway_share_collected: int = 0
    """What the gateway should have charged, but staff collected in another way. It belongs to no part."""
    gateway_share_repaid: int = 0
    """What the gateway should have refunded, but staff repaid in another way. It belongs to no part."""
    owed_by_choice: int = 0
    """The unpaid refunds that staff chose to repay themselves, as with store credit. They go back to no part."""


class _Journal:
    """Divides the changes of one order's totals among its parts. A part's key is its index, which never changes."""

    def __init__(self, original: OrderView | None, replacements: Sequence[Replacement]) -> None:
        self._original = original
        self._replacements = replacements
        self._previous = _Totals()
        self._received_by_part = Counter[int]()  # has a key for every part seen so far, even if it is unpaid
        self._returned_by_part = Counter[int]()
        self._shares_by_payment: dict[int, Counter[int]] = {}  # how each recorded payment was divided, by its number

    def add(self, view: OrderView, cause: object, position: int) -> Iterator[Entry]:
        """Yield the entries for the change of the accounts since the last call, receipts first."""
        passed_on = self._left_to_replacements(view, position)
        totals = self._read_totals(view, passed_on)
        received = self._record_receipts(view, totals, cause)
        returned = self._record_repayments(view, totals, passed_on)
        self._previous = totals
        yield from (Entry(means, received=amount) for means, amount in received.items() if amount)
        yield from (Entry(means, returned=amount) for means, amount in returned.items() if amount)

    def _read_totals(self, view: OrderView, passed_on: int) -> _Totals:
        """`passed_on` is the cash that the account counts as received, but that the replacements' journals list."""
        outside = outside_account(view)
        received = _collected_by_replacement(view, self._original) if self._original else outside.received - passed_on
        return _Totals(
            received=received,
            returned=outside.returned,
            gateway_share_collected=view.payment.collected_elsewhere,
            gateway_share_repaid=balance(view).repaid - outside.returned,
            owed_by_choice=owed_by_choice(view),
        )

    def _record_receipts(self, view: OrderView, totals: _Totals, cause: object) -> Counter[str]:
        """Add the newly received money to the parts, and return it by means of payment."""
        amount = totals.received - self._previous.received
        if self._original:  # a replacement collects only the original order's cash on delivery
            cash_parts = payer.promised_first(self._original.placed)[:1]
            by_means = Counter({_name(self._original, part): amount for part in cash_parts})
        else:
            shares = self._divide_receipt(view, amount, cause)
            self._received_by_part.update(shares)
            self._shares_by_payment.setdefault(len(view.process.receipts), shares)
            by_means = _by_name(view, shares)
        by_means[UNSPECIFIED] += amount - by_means.total()
        by_means[UNSPECIFIED] += totals.gateway_share_collected - self._previous.gateway_share_collected
        return by_means

    def _record_repayments(self, view: OrderView, totals: _Totals, passed_on: int) -> Counter[str]:
        """Add the newly returned money to the parts, and return it by means of payment."""
        amount = totals.returned - self._previous.returned
        repaid_by_choice = max(0, self._previous.owed_by_choice - totals.owed_by_choice)
        shares = self._divide_repayment(view, amount - repaid_by_choice, totals, passed_on)
        self._returned_by_part.update(shares)
        by_means = _by_name(view, shares)
        by_means[UNSPECIFIED] += amount - by_means.total()
        by_means[UNSPECIFIED] += totals.gateway_share_repaid - self._previous.gateway_share_repaid
        return by_means

    def _divide_receipt(self, view: OrderView, amount: int, cause: object) -> Counter[int]:
        """Return each part's share of a receipt, or of a reversal if `amount` is negative.

        A receipt pays the new parts first, then a part that lacks exactly this amount, and then the others. In each
        group, promised parts come last. The reversal of a recorded payment undoes that payment's shares. Any other
        reversal takes from the promised parts first.
        """
        if isinstance(cause, RecordedPaymentReversed) and amount == -cause.amount.amount:
            return Counter({index: -share for index, share in self._shares_by_payment[cause.number].items()})
        received = self._received_by_part
        parts = view.placed.settled
        ranked = payer.promised_first(view.placed)
        promised_first = sorted(range(len(parts)), key=lambda index: ranked.index(parts[index]))
        shares = Counter[int]()
        if amount < 0:
            for index in promised_first:
                shares[index] = max(amount - shares.total(), -received[index])
        elif parts:
            unpaid = {index: max(0, parts[index].amount - received[index]) for index in reversed(promised_first)}
            new = [index for index in unpaid if index not in received]
            matching = [index for index in unpaid if unpaid[index] == amount]
            for index in dict.fromkeys([*new, *matching, *unpaid]):
                shares[index] = min(amount - shares.total(), unpaid[index])
            if payer.promised(view.placed):  # as in the balance, an excess adds to the first promised part
                shares[promised_first[0]] += amount - shares.total()
        return shares

    def _divide_repayment(self, view: OrderView, amount: int, totals: _Totals, passed_on: int) -> Counter[int]:
        """Return each part's share of a repayment, or no shares if they are in doubt.

        Staff do not record the means. It is certain only if all held money came by one means, or if all of it goes back.
        """
        received = self._received_by_part.copy()
        if passed_on:
            cash_index = view.placed.settled.index(payer.promised_first(view.placed)[0])
            received[cash_index] += passed_on
        held = received - self._returned_by_part
        received_without_part = totals.received - self._received_by_part.total()
        has_one_means = len(_by_name(view, held)) == 1 and not received_without_part
        returns_everything = amount >= held.total() + received_without_part
        shares = Counter[int]()
        if amount > 0 and (has_one_means or returns_everything):
            for index, limit in held.items():
                shares[index] = min(amount - shares.total(), limit)
        return shares

    def _left_to_replacements(self, view: OrderView, position: int) -> int:
        """Return the received cash to omit here. A shop can start or cease to show the payment after a reshipment."""
        to_collect = {each.order_id: each.to_collect for each in self._replacements}
        first_ids = {
            settled.replacement_id
            for settled in view.returns.settlements()
            if settled.replacement_id in to_collect and cash_for_replacement(view, settled)  # 0 if the parcel was found
        }
        taken_over = sum(to_collect[order_id] for order_id in first_ids)
        if taken_over and (view.process.shop.reports_payment() or payer.may_have_paid_in_shop(view)):
            receipts = [pair for each in self._replacements if each.first_id in first_ids for pair in each.receipts]
            collected = sum(amount for cause, amount in receipts if cause.position <= position)
            return min(taken_over, collected, payer.outside_payments(view).received)
        unpaid = view.process.unpaid_by_replacements()
        failed = sum(cash for order_id, cash in unpaid.items() if order_id in to_collect)
        uncollected = Counter(view.process.uncollected_by_replacements) - Counter(unpaid)
        awaited_from_others = sum(cash for order_id, cash in uncollected.items() if order_id not in to_collect)
        return min(max(0, taken_over - failed) + awaited_from_others, _passed_on(view))


def _passed_on(view: OrderView) -> int:
    """Return the cash that the account counts as received because replacements have taken it over."""
    if view.returns.link or not view.placed.cash_on_delivery or payer.outside_payments(view).is_reported:
        return 0
    undelivered = sum(cash for number, cash in parcel_cash.shares(view).items() if payer.is_unpaid_parcel(view, number))
    return undelivered - sum(payer.unpaid_cash(view).values())


def _collected_by_replacement(view: OrderView, original: OrderView) -> int:
    """A connected shop reports this money on the original order instead."""
    if not (view.returns.link and view.returns.link.to_collect) or payer.outside_payments(original).is_reported:
        return 0
    return parcel_cash.collected(view)


def _by_name(view: OrderView, amounts: Counter[int]) -> Counter[str]:
    """Add up the amounts of the parts whose names differ at most in case, under the first spelling."""
    spellings: dict[str, str] = {}
    totals = Counter[str]()
    for index, part in enumerate(view.placed.settled):
        name = _name(view, part)
        name = spellings.setdefault(name.casefold(), name)
        if amounts[index]:
            totals[name] += amounts[index]
    return totals


def _name(view: OrderView, part: SettledElsewhere) -> str:
    name = payer.means_of_payment(view, part)
    return UNSPECIFIED if name in {"elsewhere", ENCRYPTED_PAYER} else name
