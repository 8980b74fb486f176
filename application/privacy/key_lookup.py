"""Whose keys are meant. A customer may have several: one that was withdrawn, or one for each order that he placed as a guest."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol

from orderwright.application.ports.encryption import KeyStore
from orderwright.application.ports.store import Reader
from orderwright.domain.errors import CommandRefused
from orderwright.domain.keys import decode_id
from orderwright.domain.personal import CustomerIdentity, KeyRow


class Keys(Protocol):
    """The keys of people, for those who manage them."""

    def of_person(self, lookup: bytes) -> list[KeyRow]:
        """All keys of one person that are not destroyed, also one that was withdrawn."""
        ...

    def withdraw(self, owners: Sequence[str]) -> None:
        """What is new of these people gets another key."""
        ...

    def reinstate(self, owners: Sequence[str]) -> None:
        """Take that back."""
        ...

    def destroy(self, owners: Sequence[str]) -> int:
        """Nothing that these sealed is ever read again."""
        ...

    def page(self, *, after: str = "", limit: int = 1000) -> list[KeyRow]:
        """Those that are not destroyed, by their owners."""
        ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Found:
    """`words` are what this person is called in a message: his customer ids, addresses and, of a guest, the orders."""

    owners: tuple[str, ...]
    words: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Finder:
    """Raises `CommandRefused` where more than one person could be meant."""

    keys: Keys
    safe: KeyStore
    store: Reader

    def customer(self, customer_id: str) -> Found:
        """By the shop's own key. He may be in letters alone, and have no key."""
        rows = self.keys.of_person(self.safe.lookup(CustomerIdentity(customer_id=customer_id)))
        return Found(owners=tuple(row.owner for row in rows), words=(customer_id,))

    def email(self, address: str) -> Found:
        """Whoever ordered with this address, as a customer or as a guest."""
        owners = self.safe.owners_by_email(address)
        names = self.safe.names(owners)
        known = tuple(name for owner, name in names.items() if name != owner)
        customers = [self.customer(name).owners for name in known]
        return Found(owners=tuple(dict.fromkeys([*owners, *sum(customers, ())])), words=(address, *known))

    def guest(self, order_id: str) -> Found:
        """Who placed this order without being a customer."""
        events = self.store.read({f"order-{order_id}": 0})
        if not events:
            raise CommandRefused(f"there is no order {decode_id(order_id)}")
        owner = events[0].event.customer
        name = self.safe.names([owner]).get(owner, owner)
        if name != owner:
            raise CommandRefused(f"order {decode_id(order_id)} is of a customer, not of a guest: forget {name!r}")
        return Found(owners=(owner,), words=(decode_id(order_id),))
