"""Types for personal data (names, addresses, notes) and for the keys that encrypt it.

Events store personal data in encrypted form. Business rules read only unencrypted fields, such as country, amounts and
SKUs, and copy encrypted values unchanged. The application decrypts a value only when an external call, a dashboard page
or an export needs that value.

Destroying a customer's key makes that customer's personal data permanently unreadable. Order amounts stay readable.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Protocol, cast

from msgspec import Struct

from orderwright.domain.redaction import redact_repr
from orderwright.domain.values import Address


@redact_repr("text")
class Sealed(Struct, frozen=True, kw_only=True, gc=False):
    """Encrypted `text`. `owner` is the pseudonym of the customer or guest whose key decrypts it.

    If `owner` is empty, the text is unencrypted data from before encryption was introduced.
    """

    owner: str
    text: str


Note = str | Sealed
"""Free text: encrypted if a user typed it, plain if the system generated it."""

NoteEncryptor = Callable[[str, str], Note]
"""A function that encrypts a note, given (owner, text). With an empty owner it returns the text unchanged."""


def plaintext_note(_owner: str, text: str) -> Note:
    """Return the note unencrypted. For tests and simulations without real personal data."""
    return text


CHECKOUT_PREFIXES = ("pi_", "cs_")
"""Tokens with these prefixes stay unencrypted. Each identifies one checkout payment, not a payment method."""
_TOKEN_PREFIX = "sealed:"  # noqa: S105 - not a secret


def format_token(encrypted: Sealed) -> str:
    """Return an encrypted payment token as a string, which business rules copy and compare like any other token."""
    return f"{_TOKEN_PREFIX}{encrypted.owner}:{encrypted.text}"


def parse_stored_token(token: str) -> Sealed:
    """Reverse `format_token`. The `owner` of an unencrypted token is empty."""
    if not token.startswith(_TOKEN_PREFIX):
        return Sealed(owner="", text=token)
    owner, _, text = token.removeprefix(_TOKEN_PREFIX).partition(":")
    return Sealed(owner=owner, text=text)


@redact_repr()
class Person(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """The decrypted personal data of an order (`OrderPlaced.person`).

    `customer_id` is the shop's customer ID, empty for a guest. `bill_to` is None if it equals `ship_to`, which holds
    the only address even for a digital order. `line_texts` holds personalization, such as an engraving, by line number.
    `fields` holds the shop's custom fields by name.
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

    def names(self) -> tuple[str, ...]:
        """Return the shipping name and any billing name."""
        return tuple(address.name for address in (self.ship_to, self.bill_to) if address)

    def search_texts(self) -> tuple[str, ...]:
        """Return the names, companies and phone number, by which staff can find the order."""
        companies = [address.company for address in (self.ship_to, self.bill_to) if address]
        return tuple(filter(None, (*self.names(), *companies, self.phone)))


def decrypted_on_send(person: Sealed) -> Person:
    """Put encrypted data in a request, whose type describes what the adapter receives after the worker decrypts it."""
    return cast("Person", person)


def require_decrypted(person: Person | Sealed) -> Person:
    if isinstance(person, Sealed):
        raise TypeError("personal data is still encrypted; decrypt it before this call")
    return person


def normalize_email(address: str) -> str:
    """Return the form in which email addresses are compared."""
    return address.strip().casefold()


@redact_repr("customer_id", "email", "names")
class CustomerIdentity(Struct, frozen=True, kw_only=True, gc=False):
    """The owner of an encryption key: a customer, the guest of one order, or a dead-lettered message."""

    customer_id: str = ""
    order_id: str = ""
    message: str = ""
    email: str = ""
    names: tuple[str, ...] = ()

    def lookup_name(self) -> str:
        """Return an identifier, prefixed by its kind so that customer, order and message IDs cannot collide."""
        if self.message:
            return f"message {self.message}"
        return f"customer {self.customer_id}" if self.customer_id else f"order {self.order_id}"


MAX_NAME_HASHES = 1_000
"""The limit per key. Every order reads its key's name hashes, and a reseller can have any number of recipients."""


class KeyRow(Struct, frozen=True, kw_only=True, gc=False):
    """A stored customer encryption key.

    `wrapped` is the key encrypted with the master key `master`, or None after erasure. `name` is the shop's customer
    ID, encrypted with this key. `lookup`, `emails` and `name_hashes` are keyed hashes for finding the row. `lookup` is
    empty while the key is withdrawn for an erasure. An erased customer who orders again gets a new row.
    """

    owner: str
    lookup: bytes
    wrapped: bytes | None
    master: str
    name: str = ""
    emails: tuple[bytes, ...] = ()
    name_hashes: Collection[int] = ()

    def lacks_names(self, hashes: set[int]) -> bool:
        """Return whether some of these hashes must be added to the row."""
        return len(self.name_hashes) < MAX_NAME_HASHES and not hashes.issubset(self.name_hashes)


class KeyTable(Protocol):
    """Storage for customer encryption keys. Each method commits before returning and may raise `StoreUnavailable`."""

    def find(self, lookups: Sequence[bytes]) -> Mapping[bytes, KeyRow]:
        """Return the existing rows by lookup hash."""

    def find_with_orders(
        self, lookups: Sequence[bytes], order_ids: Sequence[str]
    ) -> tuple[Mapping[bytes, KeyRow], Collection[str] | None]:
        """Like `find`, and also return the IDs of the orders that exist, or None if that needs another round trip."""

    def add(self, rows: Sequence[KeyRow]) -> Mapping[bytes, KeyRow]:
        """Insert the rows and return them by lookup hash. If a row already exists, return the stored one.

        A new row has at most one email hash.
        """

    def read(self, owners: Sequence[str]) -> Mapping[str, KeyRow]:
        """Return the existing rows by owner."""

    def add_emails(self, emails: Mapping[str, bytes]) -> None:
        """Add an email hash to each owner's row."""

    def by_email(self, email: bytes) -> list[str]:
        """Return the owners with this email hash."""

    def add_names(self, hashes: Mapping[str, Collection[int]]) -> None:
        """Add name hashes to each owner's row, unless the key is destroyed or has `MAX_NAME_HASHES`."""

    def by_name(self, either: Collection[int], other: Collection[int], limit: int) -> list[str]:
        """Return the newest owners that have all name hashes of one of the two sets."""
