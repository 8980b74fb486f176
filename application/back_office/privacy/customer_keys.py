"""Find a customer's encryption keys, and maintain the links from email addresses to those keys.

A customer can have several keys. Each guest checkout has its own key. Also, once a GDPR erasure has started, any new
data about the customer is encrypted with a new key.

An email link or a key is stale if no stored order supports it. Earlier releases stored such links for rejected orders.
A process also leaves them if it crashes between storing a key and storing its order.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Protocol

from orderwright.application.back_office.privacy.customer_orders import CustomerOrder, OrderReader
from orderwright.application.pipeline.ports.encryption import KeyStore
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.personal import CustomerIdentity, KeyRow, normalize_email
from orderwright.domain.redaction import redact_repr
from orderwright.domain.streams import order_stream


class Keys(Protocol):
    """Administrative access to customer keys."""

    def of_person(self, lookup: bytes) -> list[KeyRow]:
        """Return a customer's keys, including withdrawn but not destroyed ones."""

    def withdraw(self, owners: Sequence[str]) -> None:
        """Stop using these keys for new data."""

    def reinstate(self, owners: Sequence[str]) -> None:
        """Undo `withdraw`."""

    def destroy(self, owners: Sequence[str]) -> int:
        """Destroy the keys, making their data permanently unreadable. Return the number destroyed."""

    def page(self, *, after: str = "", limit: int = 1000) -> list[KeyRow]:
        """Return a page of the keys that are not destroyed, ordered by owner."""

    def sample(self, limit: int) -> list[KeyRow]:
        """Return customer keys, starting with those most likely to have a stale email link."""

    def read(self, owners: Sequence[str]) -> Mapping[str, KeyRow]:
        """Return the existing rows by owner, including destroyed keys."""

    def add_emails(self, emails: Mapping[str, bytes]) -> None:
        """Add an email hash to each owner's row."""

    def remove_links(self, owner: str, emails: Sequence[bytes]) -> None:
        """Remove these email hashes and all name hashes from the owner's row."""


@redact_repr("identifiers", "customer_ids", "email")
@dataclass(frozen=True, slots=True, kw_only=True)
class CustomerMatch:
    """A customer's key owners (pseudonyms) and identifiers: customer IDs, email addresses and guest order IDs.

    `email` is the normalized address that selected the customer. `mislinked` are the owners of keys that are linked to
    this address although none of their orders ever contained it. `other_orders` are the encoded IDs of orders that the
    lookup came across, but that a correction of an email address has shown to be another person's.
    """

    owners: tuple[str, ...]
    identifiers: tuple[str, ...]
    customer_ids: tuple[str, ...] = ()
    email: str = ""
    mislinked: tuple[str, ...] = ()
    other_orders: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True, kw_only=True)
class CustomerFinder:
    """Looks up a customer's keys. Raises `CommandRefused` if the lookup is ambiguous."""

    keys: Keys
    key_store: KeyStore
    orders: OrderReader

    def customer(self, customer_id: str) -> CustomerMatch:
        """Look up by the shop's customer ID. A customer who appears only in dead letters has no key."""
        owners = tuple(self._owners_of(customer_id))
        return self._follow_corrections(
            CustomerMatch(owners=owners, identifiers=(customer_id,), customer_ids=(customer_id,))
        )

    def email(self, address: str) -> CustomerMatch:
        """Look up all customers and guests whose orders have this email address, or have it as their customer ID."""
        email, linked = normalize_email(address), self.key_store.owners_by_email(address)
        orders = list(self.orders.of(linked))
        own = [order for order in orders if order.email == email]
        unverified = {order.owner for order in orders} - {order.owner for order in own}
        mislinked = unverified - {order.owner for order in orders if email in order.emails}
        named = list(self._owners_named(email))
        # A key without orders comes from a rejected order, which does not prove whose customer ID it contains.
        names = self.orders.customer_ids([*(order.owner for order in own if not order.has_wrong_customer_id), *named])
        customer_ids = tuple(sorted({name for owner, name in names.items() if name != owner}))
        owners = [owner for owner in linked if owner not in unverified]
        owners += [*named, *(owner for name in customer_ids for owner in self._owners_of(name))]
        match = CustomerMatch(
            owners=tuple(dict.fromkeys(owners)),
            identifiers=(address, *customer_ids),
            customer_ids=customer_ids,
            email=email,
            mislinked=tuple(sorted(mislinked.difference(owners))),
            other_orders=frozenset(o.order_id for o in orders if email in o.emails and o.owner not in owners),
        )
        return self._follow_corrections(match)

    def guest(self, order_id: str) -> CustomerMatch:
        """Look up the guest who placed this order."""
        events = self.orders.store.read({order_stream(order_id): 0})
        if not events:
            raise CommandRefused(f"there is no order {decode_id(order_id)}", code="not_found")
        owner = events[0].event.customer
        name = self.orders.customer_ids([owner]).get(owner, owner)
        if name != owner and self.key_store.key(owner):
            if any(order.order_id == order_id and order.has_wrong_customer_id for order in self.orders.of([owner])):
                raise CommandRefused(
                    f"the customer ID of order {decode_id(order_id)} is an email address that was corrected; identify "
                    "the customer by the order's current email address"
                )
            raise CommandRefused(
                f"order {decode_id(order_id)} is not a guest order; identify the customer by the customer ID {name!r}, "
                "not by the order ID"
            )
        return CustomerMatch(owners=(owner,), identifiers=(decode_id(order_id),))

    def _owners_of(self, customer_id: str) -> list[str]:
        rows = self.keys.of_person(self.key_store.lookup(CustomerIdentity(customer_id=customer_id)))
        return [row.owner for row in rows]

    def _follow_corrections(self, match: CustomerMatch) -> CustomerMatch:
        """Assign each order whose customer ID is a corrected email address to the owner of its current address.

        Such an order keeps the key of that customer ID, which may also encrypt the orders of another person.
        """
        addresses = {normalize_email(name) for name in match.identifiers if "@" in name}
        if not addresses:
            return match
        linked = [owner for address in sorted(addresses) for owner in self.key_store.owners_by_email(address)]
        orders = list(self.orders.of({*match.owners, *linked}))
        affected = {order.owner for order in orders if order.has_wrong_customer_id}

        def is_own(order: CustomerOrder) -> bool:
            if order.has_wrong_customer_id:
                return order.email in addresses
            return order.person.customer_id in match.customer_ids

        owners = [owner for owner in match.owners if owner not in affected]
        owners += [order.owner for order in orders if order.owner in affected and is_own(order)]
        others = {order.order_id for order in orders if order.owner in affected and not is_own(order)}
        return replace(match, owners=tuple(dict.fromkeys(owners)), other_orders=match.other_orders | others)

    def _owners_named(self, email: str) -> Iterator[str]:
        """Scan all keys, because the index of customer IDs is case-sensitive and email addresses are not."""
        for rows in key_pages(self.keys) if "@" in email else ():
            names = self.orders.customer_ids([row.owner for row in rows if row.name])
            yield from (owner for owner, name in names.items() if name.casefold() == email)


def key_pages(keys: Keys) -> Iterator[list[KeyRow]]:
    """Yield all keys that are not destroyed, in pages."""
    after = ""
    while rows := keys.page(after=after):
        after = rows[-1].owner
        yield rows


@dataclass(frozen=True, slots=True, kw_only=True)
class StaleLink:
    """A key with email hashes that occur in none of its orders, or without any order. `order_id` is its first order."""

    owner: str
    order_id: str
    emails: tuple[bytes, ...]

    def describe(self) -> str:
        if not self.order_id:
            return f"key {self.owner} has no order"
        return f"the customer of order {decode_id(self.order_id)} is linked to an email address from a rejected order"


@dataclass(frozen=True, slots=True, kw_only=True)
class EmailLinks:
    """Compares the key table with the stored orders.

    An unencrypted order does not name its key, so nothing counts as stale while `has_plain_text` returns true.
    """

    keys: Keys
    orders: OrderReader
    has_plain_text: Callable[[], bool]
    wait_for_key_expiry: Callable[[], object]

    def stale(self, rows: Iterable[KeyRow] | None = None) -> list[StaleLink]:
        """Check these keys, or all keys."""
        if self.has_plain_text():
            return []
        rows = (row for page in key_pages(self.keys) for row in page) if rows is None else rows
        return list(self._stale({row.owner: row.emails for row in rows if row.name or row.emails}))

    def describe_stale(self, limit: int | None) -> tuple[list[str], bool]:
        """Describe the stale links among up to `limit` keys, and say whether those were all keys."""
        sample = None if limit is None else self.keys.sample(limit)
        if stale := self.stale(sample):  # an order that is being stored has its key already, so check again
            stale = self.stale(self.keys.read([link.owner for link in stale]).values())
        return [link.describe() for link in stale], sample is None or len(sample) != limit

    def prune(self, owners: Collection[str]) -> list[StaleLink]:
        """Remove the stale links of these owners, destroy their keys if they have no order, and return what was stale.

        The intake stores a link just before its order, and relies on a link that it finds. This method therefore
        removes the links, waits for orders in progress, and restores the links that those orders need. It rebuilds
        their name index in the same way.
        """
        rows = (row for batch in batches(owners, 1_000) for row in self.keys.read(batch).values())
        suspects = self.stale(rows)
        if not suspects:
            return []
        unused = [link.owner for link in suspects if not link.order_id]
        confirmed: dict[str, StaleLink] = {}
        try:
            self.keys.withdraw(unused)
            for link in suspects:
                self.keys.remove_links(link.owner, link.emails)
            self.wait_for_key_expiry()
            confirmed = {link.owner: link for link in self._stale({link.owner: link.emails for link in suspects})}
            self.keys.destroy([owner for owner in unused if owner in confirmed and not confirmed[owner].order_id])
        finally:
            for link in suspects:
                still_stale = confirmed[link.owner].emails if link.owner in confirmed else ()
                for email in set(link.emails).difference(still_stale):
                    self.keys.add_emails({link.owner: email})
            self.keys.reinstate(unused)
            self.orders.index_names(self.orders.index.of([link.owner for link in suspects]))
        return list(confirmed.values())

    def _stale(self, links: dict[str, Sequence[bytes]]) -> Iterator[StaleLink]:
        unsupported = {owner: set(emails) for owner, emails in links.items()}
        first_orders: dict[str, str] = {}
        for order in self.orders.of(links):
            first_orders.setdefault(order.owner, order.order_id)
            unsupported[order.owner].difference_update(map(self.orders.key_store.email_hash, order.emails))
        for owner, emails in unsupported.items():
            if emails or owner not in first_orders:
                yield StaleLink(owner=owner, order_id=first_orders.get(owner, ""), emails=tuple(emails))
