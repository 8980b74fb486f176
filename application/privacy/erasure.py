"""Erase a customer's personal data under the GDPR by destroying the keys that decrypt the data (crypto-shredding).

The erasure is refused if the customer has an open order, has an open return or is owed money. An operator can safely
repeat an interrupted erasure.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol

from orderwright.application.dead_letters.action_types import Operator
from orderwright.application.engine.order_runner import view_of
from orderwright.application.ports.dead_letters import DeadLetterStore
from orderwright.application.ports.store import EventReader
from orderwright.application.privacy.dead_letter_search import dead_letters_mentioning
from orderwright.application.privacy.encryption_key_lookup import CustomerMatch, Keys
from orderwright.application.privacy.erasure_log import ErasureLog
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.order_problems import money_owed
from orderwright.domain.process.returns.eligibility import cancelled_replacement_units

MAX_LISTED = 5


class CustomerOrder(Protocol):
    """An order's row in the read model."""

    @property
    def order_id(self) -> str: ...
    @property
    def owner(self) -> str: ...
    @property
    def is_open(self) -> bool: ...
    @property
    def placed_at(self) -> datetime: ...


class Orders(Protocol):
    """Looks up orders by key owner."""

    def of(self, owners: Sequence[str]) -> Sequence[CustomerOrder]:
        """Return the owners' orders, reflecting all events appended before the call."""
        ...


class ErasableDeadLetters(DeadLetterStore, Protocol):
    """A dead-letter store that supports erasure."""

    def erase(self, ids: Sequence[int]) -> None:
        """Erase the body, headers and operator notes."""
        ...


@dataclass(frozen=True, slots=True, kw_only=True)
class ErasureResult:
    """The numbers of keys destroyed, dead letters erased, and erased dead letters that were still open."""

    keys: int
    letters: int
    open_letters: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Eraser:
    """Erases customers on behalf of an operator.

    `discard` discards dead letters. `wait_for_key_expiry` waits until no process uses a withdrawn key.

    Nothing may be encrypted with a destroyed key, or an order could be accepted that cannot be shipped. The steps
    therefore run in this order, and an erasure interrupted at any step can be rerun:

    1. Reject the erasure if the customer has open orders or is owed money.
    2. Withdraw the keys, so that new data gets a new key.
    3. Wait for cached keys to expire (`KEY_TRUST_S`) and for appends in progress.
    4. Check again. If the check fails, reinstate the keys and reject the erasure.
    5. Record the erasure in the erasure log, outside the database.
    6. Erase the dead letters that mention the customer. Each has its own key.
    7. Destroy the keys.

    A process that stalls between encrypting and appending for longer than the wait in step 3 stores an order with
    unreadable personal data. The order's first job becomes a dead letter, and an operator must cancel the order.
    """

    keys: Keys
    orders: Orders
    store: EventReader
    dead_letters: ErasableDeadLetters
    erasure_log: ErasureLog
    operator: Operator
    discard: Callable[[Sequence[int], Operator], object]
    wait_for_key_expiry: Callable[[], object]

    def check(self, owners: Sequence[str]) -> int:
        """Return the number of orders of these owners. Raises `CommandRefused` if any is open or owes money."""
        orders = self.orders.of(owners)
        if blockers := list(_blockers(orders, self.store)):
            more = f" and {len(blockers) - MAX_LISTED} more" if len(blockers) > MAX_LISTED else ""
            raise CommandRefused(
                f"the customer's personal data cannot be erased yet: {', '.join(blockers[:MAX_LISTED])}{more}"
            )
        return len(orders)

    def __call__(self, customer: CustomerMatch) -> ErasureResult:
        """Erase the customer. If this raises `CommandRefused`, nothing has changed."""
        owners = customer.owners
        if any(identifier.casefold() in str(self.operator.reason).casefold() for identifier in customer.identifiers):
            raise CommandRefused(
                "the reason must not identify the customer, because the erasure log keeps this text; remove "
                "any customer ID, order ID or email address from the reason",
                field="reason",
            )
        if owners:
            self.check(owners)
            self.keys.withdraw(owners)
            try:
                self.wait_for_key_expiry()
                self.check(owners)
            except BaseException:
                self.keys.reinstate(owners)
                raise
        self.erasure_log.add(customer, by=self.operator.by, reason=str(self.operator.reason))
        records = list(dead_letters_mentioning(self.dead_letters, customer.identifiers))
        open_ids = [record.id for record in records if record.state == "open"]
        if open_ids:
            self.discard(open_ids, self.operator)
        self.keys.destroy([record.owner for record in records])
        self.dead_letters.erase([record.id for record in records])
        return ErasureResult(keys=self.keys.destroy(owners), letters=len(records), open_letters=len(open_ids))


def _blockers(orders: Sequence[CustomerOrder], store: EventReader) -> Iterator[str]:
    """Yield the reasons why the customer's data is still needed. Reads the events, which never lag."""
    for order in orders:
        name = f"order {decode_id(order.order_id)}"
        if order.is_open:
            yield f"{name} is open"
            continue
        view = view_of(order.order_id, store.read_orders([order.order_id]))
        if owed := money_owed(view):
            yield from (f"{name}: {item.problem} (once paid: {item.command})" for item in owed)
        elif any(share.is_owed() for refund in view.payment.refunds.values() for share in refund.shares.values()):
            yield f"{name} has a refund in progress"
        elif any(item.is_open() or item.label_call() for item in view.returns.by_number.values()):
            yield f"{name} has an open return"
        elif cancelled_replacement_units(view):
            yield f"{name} is a cancelled replacement that is not resolved"
