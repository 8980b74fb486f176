"""Find all encryption keys of a customer.

A customer can have several keys. Each guest checkout has its own key. Also, once a GDPR erasure has started, any new
data about the customer is encrypted with a new key.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Protocol

from orderwright.application.ports.encryption import KeyStore
from orderwright.application.ports.store import EventReader
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.personal import CustomerIdentity, KeyRow


class Keys(Protocol):
    """Administrative access to customer keys."""

    def of_person(self, lookup: bytes) -> list[KeyRow]:
        """Return a customer's keys, including withdrawn but not destroyed ones."""
        ...

    def withdraw(self, owners: Sequence[str]) -> None:
        """Stop using these keys for new data."""
        ...

    def reinstate(self, owners: Sequence[str]) -> None:
        """Undo `withdraw`."""
        ...

    def destroy(self, owners: Sequence[str]) -> int:
        """Destroy the keys, making their data permanently unreadable. Return the number destroyed."""
        ...

    def page(self, *, after: str = "", limit: int = 1000) -> list[KeyRow]:
        """Return a page of the keys that are not destroyed, ordered by owner."""
        ...


@dataclass(frozen=True, slots=True, kw_only=True)
class CustomerMatch:
    """A customer's key owners (pseudonyms) and identifiers: customer IDs, email addresses and guest order IDs."""

    owners: tuple[str, ...]
    identifiers: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class CustomerFinder:
    """Looks up a customer's keys. Raises `CommandRefused` if the lookup is ambiguous."""

    keys: Keys
    key_store: KeyStore
    store: EventReader

    def customer(self, customer_id: str) -> CustomerMatch:
        """Look up by the shop's customer ID. A customer who appears only in dead letters has no key."""
        rows = self.keys.of_person(self.key_store.lookup(CustomerIdentity(customer_id=customer_id)))
        return CustomerMatch(owners=tuple(row.owner for row in rows), identifiers=(customer_id,))

    def email(self, address: str) -> CustomerMatch:
        """Look up all customers and guests who ordered with this email address, or have it as their customer ID."""
        owners = [*self.key_store.owners_by_email(address), *self._owners_named(address)]
        names = self.key_store.customer_ids(owners)
        customer_ids = tuple(name for owner, name in names.items() if name != owner)
        customers = [self.customer(name).owners for name in customer_ids]
        return CustomerMatch(
            owners=tuple(dict.fromkeys([*owners, *sum(customers, ())])), identifiers=(address, *customer_ids)
        )

    def guest(self, order_id: str) -> CustomerMatch:
        """Look up the guest who placed this order."""
        events = self.store.read({f"order-{order_id}": 0})
        if not events:
            raise CommandRefused(f"there is no order {decode_id(order_id)}")
        owner = events[0].event.customer
        name = self.key_store.customer_ids([owner]).get(owner, owner)
        if name != owner:
            raise CommandRefused(
                f"order {decode_id(order_id)} is not a guest order; identify the customer by the customer ID {name!r}, "
                "not by the order ID"
            )
        return CustomerMatch(owners=(owner,), identifiers=(decode_id(order_id),))

    def _owners_named(self, address: str) -> Iterator[str]:
        """Scan all keys, because the index of customer IDs is case-sensitive and email addresses are not."""
        normalized, after = address.strip().casefold(), ""
        while "@" in normalized and (rows := self.keys.page(after=after)):
            after = rows[-1].owner
            names = self.key_store.customer_ids([row.owner for row in rows if row.name])
            yield from (owner for owner, name in names.items() if name.casefold() == normalized)
