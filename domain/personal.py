"""Personal data: who ordered, where it goes, and what people wrote. Events hold it sealed.

The domain decides by country, amounts and articles, which are plain, and passes the sealed part on as it is. The shell opens it just before a call,
a page or an export that needs it. When the key of its owner is destroyed, nobody ever reads it again, and the order still adds up.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Protocol

from msgspec import Struct

from orderwright.domain.values import Address


class Sealed(Struct, frozen=True, kw_only=True, gc=False):
    """`text` can be read with the key of its `owner`: a customer, or the guest of one order, under a name that says nothing of them.

    Without an owner it was never closed: an order that came before personal data were sealed.
    """

    owner: str
    text: str


Note = str | Sealed
"""What a person wrote is sealed, what a program noted is not."""

Seal = Callable[[str, str], Note]
"""Closes for an owner what a person wrote. Without an owner it stays as it is."""


def as_typed(_owner: str, text: str) -> Note:
    """For trials that hold no real people."""
    return text


class Person(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """What `OrderPlaced.person` holds. `customer_id` is the shop's own key of the customer; a guest has none.

    `bill_to` is None if it is the same as `ship_to`, which may be the only address of an order that is not shipped.
    `line_texts` are texts made for the person, such as an engraving, by the line's number; `fields` are the shop's own, by their names.
    """

    ship_to: Address
    customer_id: str = ""
    email: str = ""
    phone: str = ""
    bill_to: Address | None = None
    note: str = ""
    gift_message: str = ""
    line_texts: tuple[tuple[int, str], ...] = ()
    fields: tuple[tuple[str, str], ...] = ()


def opened(person: Person | Sealed) -> Person:
    """For whoever may only be given what was opened."""
    if isinstance(person, Sealed):
        raise TypeError("personal data are still sealed here")
    return person


class CustomerIdentity(Struct, frozen=True, kw_only=True, gc=False):
    """Whom a key is for: a customer by the shop's own key, the guest of an order by the order's, or whoever is in a message that died."""

    customer_id: str = ""
    order_id: str = ""
    message: str = ""
    email: str = ""

    def unique(self) -> str:
        """No customer is called like a guest."""
        if self.message:
            return f"message {self.message}"
        return f"customer {self.customer_id}" if self.customer_id else f"order {self.order_id}"


class KeyRow(Struct, frozen=True, kw_only=True, gc=False):
    """A person's key as it is kept: wrapped by the master key `master`; None once it is destroyed.

    `name` is the shop's own key of the customer, sealed with this one. `lookup` and `emails` are keyed hashes by which the row is found. A customer who was forgotten and comes again gets another row.
    """

    owner: str
    lookup: bytes
    wrapped: bytes | None
    master: str
    name: str = ""
    emails: tuple[bytes, ...] = ()


class KeyTable(Protocol):
    """Where the keys of people are kept. Every call is committed when it returns; all raise `StoreUnavailable`."""

    def find(self, lookups: Sequence[bytes]) -> Mapping[bytes, KeyRow]:
        """Those that there are, by their lookup."""
        ...

    def add(self, rows: Sequence[KeyRow]) -> Mapping[bytes, KeyRow]:
        """All of them by their lookup: where another one was faster, his."""
        ...

    def read(self, owners: Sequence[str]) -> Mapping[str, KeyRow]:
        """Those that there are, by their owner."""
        ...

    def add_emails(self, emails: Mapping[str, bytes]) -> None:
        """A further hash for each owner."""
        ...

    def by_email(self, email: bytes) -> list[str]:
        """The owners that have this hash."""
        ...
