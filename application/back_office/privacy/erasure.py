"""Erase personal data under the GDPR by destroying the keys that decrypt the data (crypto-shredding).

An erasure covers one customer, or all data that is older than a retention period. It is refused if the customer has an
open order or return, owes money or is owed money. An operator can safely repeat an interrupted erasure.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from hashlib import sha256
from typing import Protocol, TypeVar

from orderwright.application.back_office.privacy import dead_letter_search
from orderwright.application.back_office.privacy.customer_keys import CustomerMatch, EmailLinks, Keys
from orderwright.application.back_office.privacy.customer_orders import CustomerOrder, OrderReader
from orderwright.application.back_office.privacy.dead_letter_search import MessageMatch
from orderwright.application.back_office.privacy.erasure_log import (
    Erasure,
    ErasureLog,
    order_fingerprint,
    order_fingerprints,
)
from orderwright.application.pipeline.dead_letters.decisions import Operator
from orderwright.application.pipeline.ports.dead_letters import (
    DeadLetterRecord,
    DeadLetterState,
    DeadLetterStore,
    FilterTerm,
    RejectedMessage,
)
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.personal import CustomerIdentity

MAX_LISTED = 5
_KEYS_PER_READ = 1_000


class ErasableDeadLetters(DeadLetterStore, Protocol):
    """A dead-letter store that supports erasure."""

    def erase(self, ids: Sequence[int]) -> None:
        """Erase the body, headers and operator notes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ErasurePlan:
    """What an erasure removes: the keys of `owners`, which decrypt `orders` orders, and parts of `messages`.

    `mislinked` are the owners of other people's keys with stale email links. `entries` go to the erasure log.
    """

    owners: tuple[str, ...] = ()
    orders: int = 0
    messages: tuple[MessageMatch, ...] = ()
    mislinked: tuple[str, ...] = ()
    entries: tuple[Erasure, ...] = ()

    def is_empty(self) -> bool:
        return not (self.owners or self.messages or self.mislinked)


@dataclass(frozen=True, slots=True, kw_only=True)
class CustomerPlan(ErasurePlan):
    """The erasure of one customer. `possible` holds the IDs of the dead letters that only may be the customer's."""

    possible: tuple[int, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class RetentionPlan(ErasurePlan):
    """`refusals` has one reason for each customer and each dead letter that is old enough but cannot be erased."""

    customers: int
    refusals: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class ErasureResult:
    """The number of keys destroyed, and of erased dead letters that were still open.

    `remainders` maps the ID of such a dead letter to that of a new one with the other people's orders from it.
    """

    keys: int
    open_letters: int
    remainders: Mapping[int, int]


P = TypeVar("P", bound=ErasurePlan)


@dataclass(frozen=True, slots=True, kw_only=True)
class Eraser:
    """Erases personal data on behalf of an operator.

    `discard` discards dead letters. `wait_for_key_expiry` waits until no process has a cached copy of a withdrawn key.
    With `include_unpaid`, an unpaid invoice does not prevent an erasure. The invoice stays open.

    Nothing may be encrypted with a destroyed key, or an order could be accepted that cannot be shipped. The steps
    therefore run in this order, and an erasure interrupted at any step can be rerun:

    1. Plan the erasure. This is where it is refused, for example because of an open order.
    2. Withdraw the keys, so that new data gets a new key and no process caches the old one again.
    3. Wait for cached keys to expire (`KEY_TTL_S`).
    4. Plan again, after the appends in progress. Reinstate the keys that are no longer in the plan.
    5. Record the erasure in the erasure log, outside the database.
    6. Erase the dead letters. Each has its own key.
    7. Destroy the keys.

    A process that stalls between encrypting and appending for longer than the wait in step 3 stores an order with
    unreadable personal data. The order's first job becomes a dead letter, and an operator must cancel the order.
    """

    keys: Keys
    orders: OrderReader
    links: EmailLinks
    dead_letters: ErasableDeadLetters
    erasure_log: ErasureLog
    operator: Operator
    discard: Callable[[Sequence[int], Operator], object]
    wait_for_key_expiry: Callable[[], object]
    include_unpaid: bool = False

    def plan(self, customer: CustomerMatch, confirmed: Collection[int] = ()) -> CustomerPlan:
        """Plan a customer's erasure, including the `confirmed` dead letters. Raises `CommandRefused` if it must wait."""
        if any(identifier.casefold() in str(self.operator.reason).casefold() for identifier in customer.identifiers):
            raise CommandRefused(
                "the reason must not identify the customer, because the erasure log keeps this text; remove "
                "any customer ID, order ID or email address from the reason",
                field="reason",
            )
        orders = list(self.orders.of(customer.owners))
        if not all(order.owner for order in orders):
            raise CommandRefused("the order is not encrypted yet; run `orderwright customers encrypt` first")
        if shared := [decode_id(order.order_id) for order in orders if order.order_id in customer.other_orders]:
            raise CommandRefused(
                "the customer's key also encrypts orders that may be another person's, because an email address that "
                f"serves as the customer ID was corrected: {summarize(shared)}; to erase them too, first give them "
                "this customer's email address with `orderwright orders change ORDER --email`"
            )
        activity = self.orders.activity((order.order_id for order in orders), include_unpaid=self.include_unpaid)
        if blockers := [reason for order in activity for reason in order.blockers]:
            raise CommandRefused(f"the customer's personal data cannot be erased yet: {summarize(blockers)}")
        people = {decode_id(order.order_id): order.corrected for order in orders}
        found = dead_letter_search.find_messages(self.dead_letters, customer, people, confirmed)
        entry = Erasure(
            owners=customer.owners,
            identifiers=customer.identifiers,
            orders=tuple(fingerprint for order in orders for fingerprint in order_fingerprints(order)),
            messages=tuple(digest for match in found.matches for digest in match.digests),
            mislinked=customer.mislinked,
        )
        return CustomerPlan(
            owners=customer.owners,
            orders=len(orders),
            messages=found.matches,
            mislinked=customer.mislinked,
            entries=(entry,),
            possible=found.possible,
        )

    def execute(self, first: P, plan_again: Callable[[Collection[str]], P]) -> tuple[P, ErasureResult]:
        """Carry out steps 2 to 7 and return the final plan. If this raises `CommandRefused`, nothing has changed.

        `plan_again` receives the owners of the first plan, and must not add others.
        """
        withdrawn = [*first.owners, *(message.owner for message in first.messages)]
        try:
            self.keys.withdraw(withdrawn)
            if withdrawn:
                self.wait_for_key_expiry()
            plan = plan_again(frozenset(first.owners))
            self.erasure_log.add(plan.entries, by=self.operator.by, reason=str(self.operator.reason))
        except BaseException:
            self.keys.reinstate(withdrawn)
            raise
        self.keys.reinstate(sorted(set(withdrawn).difference(plan.owners, (match.owner for match in plan.messages))))
        open_letters, remainders = self._erase_messages(plan.messages)
        self.links.prune(plan.mislinked)
        keys = self.keys.destroy(plan.owners)
        return plan, ErasureResult(keys=keys, open_letters=open_letters, remainders=remainders)

    def _erase_messages(self, matches: Sequence[MessageMatch]) -> tuple[int, dict[int, int]]:
        open_letters, remainders = 0, {}
        for batch in batches(matches, dead_letter_search.BATCH_SIZE):
            digests = {match.id: match.digests for match in batch}
            records = self.dead_letters.get(list(digests))
            unresolved = [record for record in records if record.state is DeadLetterState.OPEN]
            for record in unresolved:
                if rest := _remainder(record, digests[record.id]):
                    remainders[record.id] = self.dead_letters.add(rest)
            if unresolved:
                self.discard([record.id for record in unresolved], self.operator)
            self.keys.destroy([record.owner for record in records])
            self.dead_letters.erase(list(digests))
            open_letters += len(unresolved)
        return open_letters, remainders


def summarize(items: Sequence[str]) -> str:
    """Join the first few items and count the others."""
    more = f" and {len(items) - MAX_LISTED} more" if len(items) > MAX_LISTED else ""
    return ", ".join(items[:MAX_LISTED]) + more


def plan_retention(eraser: Eraser, before: datetime, only: Collection[str] | None = None) -> RetentionPlan:
    """Plan to erase the customers whose orders have no event since `before`, and the messages rejected before then.

    A guest counts as one customer per order, together with its replacements. `only` limits the plan to these owners.
    """
    customers = defaultdict[tuple[str, str], _Customer](_Customer)
    old_orders: dict[str, _Customer] = {}
    for order in _orders_of_candidates(eraser, before, only):
        customer = customers[order.person.customer_id, "" if order.person.customer_id else order.owner]
        if order.placed_at >= before:
            customer.is_active = True
        elif order.owner:
            customer.owners.add(order.owner)
            customer.fingerprints.append(order_fingerprint(order))
            old_orders[order.order_id] = customer
    order_ids = (name for name, customer in old_orders.items() if not customer.is_active)
    for activity in eraser.orders.activity(order_ids, include_unpaid=eraser.include_unpaid):
        customer = old_orders[activity.order_id]
        customer.is_active |= activity.last_event_at >= before
        customer.blockers += activity.blockers
    inactive = [customer for customer in customers.values() if customer.owners and not customer.is_active]
    erased = [
        customer
        for customer in inactive
        if not customer.blockers and (only is None or all(owner in only for owner in customer.owners))
    ]
    matches, unresolved = _old_messages(eraser, before)
    entries = [Erasure(owners=tuple(customer.owners), orders=tuple(customer.fingerprints)) for customer in erased]
    entries += [Erasure(messages=tuple(match.digests)) for match in matches]
    refusals = [summarize(customer.blockers) for customer in inactive if customer.blockers] + unresolved
    if eraser.links.has_plain_text():
        refusals.append("some orders or dead letters are not encrypted; run `orderwright customers encrypt`")
    return RetentionPlan(
        owners=tuple(owner for customer in erased for owner in customer.owners),
        orders=sum(len(customer.fingerprints) for customer in erased),
        messages=tuple(matches),
        entries=tuple(entries),
        customers=len(erased),
        refusals=tuple(refusals),
    )


@dataclass(slots=True)
class _Customer:
    owners: set[str] = field(default_factory=set)
    fingerprints: list[str] = field(default_factory=list)
    blockers: list[str] = field(default_factory=list)
    is_active: bool = False


def _orders_of_candidates(eraser: Eraser, before: datetime, only: Collection[str] | None) -> Iterator[CustomerOrder]:
    """Return all orders of the customers who are not erased yet and may have placed no order since `before`.

    Before the keys of `only` are destroyed, the event log supplies the orders, because a read model can be damaged.
    """
    key_store = eraser.orders.key_store
    owners: set[str] = set()
    customer_ids: set[str] = set()
    for batch in batches(eraser.orders.index.possibly_inactive(before), _KEYS_PER_READ):
        rows = [row for row in eraser.keys.read(batch).values() if row.wrapped]
        owners.update(row.owner for row in rows)
        customer_ids.update(eraser.orders.customer_ids([row.owner for row in rows if row.name]).values())
    for customer_id in customer_ids:  # a customer who ordered during an erasure has a second key
        lookup = key_store.lookup(CustomerIdentity(customer_id=customer_id))
        owners.update(row.owner for row in eraser.keys.of_person(lookup))
    if only or eraser.links.has_plain_text():
        # An unencrypted order has a customer ID instead of an owner. The scan does not send these IDs to the database.
        orders = eraser.orders.of(owners | customer_ids, scan_events=True)
    else:
        orders = eraser.orders.of(sorted(owners))
    return (order for order in orders if order.owner in owners or not order.owner)


def _remainder(record: DeadLetterRecord, erased: Collection[str]) -> RejectedMessage | None:
    """Return the other people's orders as JSON Lines, without the headers, which may identify the erased person."""
    kept = [part for part in dead_letter_search.parts_of(record) if part.digest() not in erased]
    if not kept or record.is_erased:
        return None
    body = b"\n".join(b" ".join(part.content().splitlines()) for part in kept)
    return RejectedMessage(
        reason=record.reason,
        origin=record.origin,
        body=body,
        size=len(body),
        sha256=sha256(body).hexdigest(),
        message_id=f"letter-{record.id}-remainder",
        headers={"content-type": "application/json"},
    )


def _old_messages(eraser: Eraser, before: datetime) -> tuple[list[MessageMatch], list[str]]:
    """Return the resolved messages, and a refusal for each open one, which may be an order that was paid for."""
    matches, unresolved = [], []
    for record in dead_letter_search.messages(eraser.dead_letters, FilterTerm("until", (before,))):
        if record.state is DeadLetterState.OPEN:
            unresolved.append(f"dead letter {record.id} is open; retry or discard it")
        elif match := dead_letter_search.select(record, lambda _part: True):
            matches.append(match)
    return matches, unresolved
