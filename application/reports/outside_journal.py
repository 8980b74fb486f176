"""Turn an order's history into the receipts and repayments outside the gateway, by means of payment.

An entry is the amount by which one commit changed what the accounts call received or repaid. It depends only on earlier
events, so it never changes. A correction is a new entry with a negative amount. Amounts are in minor units.

The entries add up to the order's balance, with one exception. The balance counts the cash of a reshipped parcel on the
original order at once. The journal lists it on the replacement, when that collects it. It stays on the
original order if a connected shop reported that order's payments when staff reshipped, whatever the shop does later.
If the shop shows the payment before the replacement collects it, the original order lists it at once. The replacement's
receipt then reverses that entry, so the money counts once and keeps its period.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from heapq import merge
from itertools import groupby
from typing import NamedTuple

from orderwright.application.orders.edit_order import ENCRYPTED_PAYER
from orderwright.application.ports.store import RecordedEvent
from orderwright.application.reports.sales_journal import SALES_EVENTS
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


class _Journal:
    """The totals of one order's entries so far. The counters are by index in `settled`, which only grows."""

    def __init__(self, original: OrderView | None, replacements: Sequence[Replacement]) -> None:
        self._original = original
        self._replacements = replacements
        self._received = Counter[int]()
        self._returned = Counter[int]()
        self._by_payment: dict[int, Counter[int]] = {}  # how each recorded payment was divided, by its number
        self._known_parts = 0
        self._arrived = 0
        self._outside_returned = 0
        self._owed_by_choice = 0
        self._all_received = 0
        self._all_returned = 0

    def add(self, view: OrderView, cause: object, position: int) -> Iterator[Entry]:
        """Yield the entries for the change of the accounts since the last call."""
        outside = outside_account(view)
        passed_on = self._left_to_replacements(view, position)
        if self._original:
            arrived = _collected_by_replacement(view, self._original)
            cash_parts = payer.promised_first(self._original.placed)[:1]
            received = Counter({_name(self._original, part): arrived - self._arrived for part in cash_parts})
        else:
            arrived = outside.received - passed_on
            if isinstance(cause, RecordedPaymentReversed) and self._arrived - arrived == cause.amount.amount:
                shares = Counter({index: -share for index, share in self._by_payment[cause.number].items()})
                self._received.update(shares)
            else:
                shares = self._receive(view, arrived - self._arrived)
            self._by_payment.setdefault(len(view.process.receipts), shares)
            received = _by_name(view, shares)
        self._arrived = arrived
        returned = _by_name(view, self._repay(view, outside.returned - self._outside_returned, passed_on))
        self._outside_returned = outside.returned

        all_received = arrived + view.payment.collected_elsewhere
        all_returned = balance(view).repaid
        received[UNSPECIFIED] += all_received - self._all_received - received.total()
        returned[UNSPECIFIED] += all_returned - self._all_returned - returned.total()
        self._all_received = all_received
        self._all_returned = all_returned
        yield from (Entry(means, received=amount) for means, amount in received.items() if amount)
        yield from (Entry(means, returned=amount) for means, amount in returned.items() if amount)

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
        if view.process.shop.is_paid_later():
            failed = sum(cash for order_id, cash in view.process.unpaid_replacements.items() if order_id in to_collect)
            return min(max(0, taken_over - failed), _passed_on(view))
        return _passed_on(view)

    def _receive(self, view: OrderView, amount: int) -> Counter[int]:
        """Divide a receipt, or its reversal, among the parts. Promised parts are paid last and reversed first."""
        parts = view.placed.settled
        ranked = payer.promised_first(view.placed)
        promised_first = sorted(range(len(parts)), key=lambda index: ranked.index(parts[index]))
        shares = Counter[int]()
        if amount < 0:
            for index in promised_first:
                shares[index] = max(amount - shares.total(), -self._received[index])
        elif parts:
            unpaid = {index: max(0, parts[index].amount - self._received[index]) for index in reversed(promised_first)}
            added = [index for index in unpaid if index >= self._known_parts]
            matching = [index for index in unpaid if unpaid[index] == amount]
            for index in dict.fromkeys([*added, *matching, *unpaid]):
                shares[index] = min(amount - shares.total(), unpaid[index])
            if payer.promised(view.placed):  # as in the balance, an excess adds to the first promised part
                shares[promised_first[0]] += amount - shares.total()
        self._known_parts = len(parts)
        self._received.update(shares)
        return shares

    def _repay(self, view: OrderView, amount: int, passed_on: int) -> Counter[int]:
        """Return the parts that a repayment went back to. Staff do not record that, so omit what is in doubt."""
        by_choice = owed_by_choice(view)
        amount -= max(0, self._owed_by_choice - by_choice)
        self._owed_by_choice = by_choice
        received = self._received.copy()
        if passed_on:
            received[view.placed.settled.index(payer.promised_first(view.placed)[0])] += passed_on
        held = received - self._returned
        shares = Counter[int]()
        unnamed = self._arrived - self._received.total()
        has_one_means = len(_by_name(view, held)) == 1 and not unnamed
        if amount > 0 and (has_one_means or amount >= held.total() + unnamed):
            for index, limit in held.items():
                shares[index] = min(amount - shares.total(), limit)
        self._returned.update(shares)
        return shares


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
