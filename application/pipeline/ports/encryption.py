"""Interfaces for per-customer encryption of personal data."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Protocol

import msgspec

from orderwright.domain.personal import CustomerIdentity, KeyRow, Note, Person, Sealed

REDACTED_PLACEHOLDER = "sealed"
"""Shown in place of personal data that the reader may not see."""
ERASED = "erased"
"""Shown or stored in place of the personal data of an erased customer."""


class CustomerKey(Protocol):
    """One customer's data key. `owner` is the pseudonym stored with everything that it encrypts."""

    owner: str

    def encrypt(self, text: str | bytes) -> Sealed:
        """Encrypt text."""

    def encrypt_person(self, person: Person) -> Sealed:
        """Encrypt an order's personal data."""

    def encrypt_token(self, token: str) -> str:
        """Encrypt a payment token. The same token always gives the same result."""

    def decrypt_person(self, sealed: Sealed) -> Person:
        """Decrypt an order's personal data."""

    def decrypt_bytes(self, ciphertext: bytes) -> bytes:
        """Decrypt a file."""

    def digest(self, text: str) -> str:
        """Return a keyed hash, so that texts can be compared without being stored."""


class KeyDrafts(Protocol):
    """One key per requested identity. A new key exists only in memory until `store` commits it.

    `existing_orders` holds the identities' order IDs that were already taken, or None if that is unknown.
    """

    @property
    def keys(self) -> Sequence[CustomerKey]: ...
    @property
    def existing_orders(self) -> Collection[str] | None: ...

    def is_stored(self, index: int) -> bool:
        """Return whether the key and its links to the identity's email address and names already exist."""

    def new_rows(self, indexes: Collection[int]) -> Mapping[int, KeyRow]:
        """Return the keys that these identities lack, if the event store can add them and nothing else is missing."""

    def store(self, indexes: Sequence[int]) -> Sequence[CustomerKey]:
        """Commit these keys and links. Return the keys, which differ if another process created one first."""


class Decryptor(Protocol):
    """Decrypts personal data. `placeholder` is shown in place of unreadable data."""

    placeholder: str

    def decrypt(self, sealed: Sealed) -> bytes | None:
        """Decrypt a value. Return None if the customer was erased."""

    def decrypt_person(self, sealed: Sealed) -> Person | None:
        """Decrypt an order's personal data. Return None if the customer was erased."""

    def decrypt_note(self, note: Note) -> str:
        """Decrypt a note."""


class KeyStore(Decryptor, Protocol):
    """Finds and creates customer keys."""

    def get_or_create_keys(self, people: Sequence[CustomerIdentity]) -> Sequence[CustomerKey]:
        """Return one key per customer, creating and committing any that are missing."""

    def draft_keys(self, people: Sequence[CustomerIdentity]) -> KeyDrafts:
        """Find or generate one key per customer, without storing anything."""

    def lookup(self, who: CustomerIdentity) -> bytes:
        """Return the keyed hash under which a customer's key is stored."""

    def email_hash(self, email: str) -> bytes:
        """Return the keyed hash that links an email address to a key."""

    def fetch(self, owners: Iterable[str]) -> Mapping[str, CustomerKey | None]:
        """Load several keys in one query. An erased customer maps to None."""

    def key(self, owner: str) -> CustomerKey | None:
        """Return a key, or None if the customer was erased."""

    def is_usable(self, owner: str) -> bool:
        """Return whether new orders may use a key: it is neither destroyed nor withdrawn for an erasure."""

    def encrypt_note(self, owner: str, text: str) -> Note:
        """Encrypt a note. A note about an erased customer is discarded."""

    def customer_ids(self, owners: Iterable[str]) -> dict[str, str]:
        """Map pseudonyms to the shop's customer IDs."""

    def owners_by_email(self, email: str) -> list[str]:
        """Return the pseudonyms that have used this email address."""

    def add_email(self, owner: str, email: str) -> None:
        """Link an email address to a pseudonym. An erased customer gets no link."""

    def add_names(self, names: Mapping[str, Iterable[str]]) -> None:
        """Add names, companies and phone numbers to the search index, by pseudonym. An erased customer gets none."""

    def owners_by_name(self, text: str, limit: int) -> list[str]:
        """Return the newest pseudonyms that have all words of the text, those with its exact spelling first."""


def wrap_unencrypted(person: Person) -> Sealed:
    """Wrap personal data without encrypting it. An empty owner marks it as plain text."""
    return Sealed(owner="", text=msgspec.json.encode(person).decode())
