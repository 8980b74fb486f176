"""Create, cache and use the keys that encrypt personal data. Each customer has a separate key.

The store saves a new key in the database before using it, so a crash cannot leave encrypted data without its key.

A GDPR erasure withdraws the customer's key, waits until cached copies have expired, and then destroys the key. The
store does not cache a withdrawn key, so no process can decrypt the customer's data after that.
"""

import os
import uuid
from collections import ChainMap, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from hashlib import blake2b
from time import monotonic

from msgspec.structs import replace

from orderwright.application.pipeline.ports.encryption import ERASED
from orderwright.application.support.concurrency.greenlets import run_blocking
from orderwright.domain.name_terms import index_terms, search_terms, spellings
from orderwright.domain.personal import CustomerIdentity, KeyRow, KeyTable, Note, Person, Sealed, normalize_email
from orderwright.infrastructure.encryption.master_key import MasterKeys, UnwrapFailed
from orderwright.infrastructure.encryption.person_key import DamagedPersonKey, PersonKey, read_person

CACHE_TTL_S = 4.0
"""Must be shorter than the wait of an erasure, which is the intake's `KEY_TTL_S`."""
_REFRESH_AFTER_S = 3.0
_KEEP_UNUSED_S = 15.0  # a call can wait this long between the prefetch of its key and its start
_MAX_REFRESHED_KEYS = 5_000
_MAX_CACHED_KEYS = 50_000
_INDEX = "index"


class EnvelopeKeyStore:
    """Store of per-customer keys. `placeholder` replaces text that cannot be decrypted. Thread-safe.

    The store finds a customer's key by a keyed hash of the customer ID, the order ID (for guests), an email address or
    the words of a name. The secret for these hashes is itself a row in the key table. A key's `owner` is the customer's
    pseudonym: the random ID that events contain in place of the customer ID.
    """

    def __init__(self, table: KeyTable, masters: MasterKeys, *, placeholder: str = ERASED) -> None:
        self.placeholder = placeholder
        self._table = table
        self.masters = masters
        self._index: bytes | None = None
        self._cache = _KeyCache(read_at=float("-inf"))

    def check(self) -> None:
        """Raise `Misconfigured` if the master key does not match this installation's data."""
        self._hash("")

    def get_or_create_keys(self, people: Sequence[CustomerIdentity]) -> list[PersonKey]:
        """Return each customer's key, in order. Create and commit any that are missing."""
        lookups = [self.lookup(identity) for identity in people]
        return self._drafts(people, lookups, self._table.find(lookups), None).store(range(len(people)))

    def draft_keys(self, people: Sequence[CustomerIdentity]) -> "KeyDrafts":
        """Find or generate each customer's key, without storing anything."""
        lookups = [self.lookup(identity) for identity in people]
        found, existing_orders = self._table.find_with_orders(lookups, [identity.order_id for identity in people])
        return self._drafts(people, lookups, found, existing_orders)

    def lookup(self, identity: CustomerIdentity) -> bytes:
        """Return the keyed hash that identifies a customer's key row."""
        return self._hash(identity.lookup_name())

    def email_hash(self, email: str) -> bytes:
        """Return the keyed hash that links an email address to a key."""
        return self._hash(f"email {normalize_email(email)}")

    def setting_hash(self, text: str) -> str:
        """Return a keyed hash of a setting's value. Rotating the master key does not change it."""
        return self._hash(f"setting {text!a}")[:8].hex()

    def fetch(self, owners: Iterable[str]) -> Mapping[str, PersonKey | None]:
        """Load any uncached keys in one query and return the cache. Destroyed keys map to None."""
        current = self._current_cache()
        wanted = dict.fromkeys(filter(None, owners), monotonic())
        current.used_at.update(wanted)
        cache = current.keys
        if missing := {owner for owner in wanted if owner not in cache}:
            rows = run_blocking(lambda: self._table.read(sorted(missing)))
            keys = {owner: self._key(rows.get(owner)) for owner in missing}
            uncached = {
                key.owner for key in keys.values() if key and (key.is_withdrawn or type(key) is DamagedPersonKey)
            }
            cache.update({owner: key for owner, key in keys.items() if owner not in uncached})
            if uncached:
                return ChainMap(keys, cache)
        return cache

    def key(self, owner: str) -> PersonKey | None:
        """Return the owner's key, or None if it was destroyed."""
        cache = self._current_cache()
        if owner not in cache.keys:
            return self.fetch([owner])[owner]
        cache.used_at[owner] = monotonic()
        return cache.keys[owner]

    def is_usable(self, owner: str) -> bool:
        """Return whether the key is neither destroyed nor withdrawn for an erasure. Plain text needs no key."""
        return not owner or ((key := self.key(owner)) is not None and not key.is_withdrawn)

    def decrypt(self, encrypted: Sealed) -> bytes | None:
        """Decrypt a value. Return None if its key was destroyed."""
        if not encrypted.owner:
            return encrypted.text.encode()
        key = self.key(encrypted.owner)
        return None if key is None else key.decrypt(encrypted)

    def decrypt_person(self, encrypted: Sealed) -> Person | None:
        """Decrypt an order's personal data. Return None if it was erased."""
        data = self.decrypt(encrypted)
        return None if data is None else read_person(data)

    def decrypt_note(self, note: Note) -> str:
        """Decrypt a free-text note. Return the placeholder if its key is unavailable."""
        if isinstance(note, str):
            return note
        data = self.decrypt(note)
        return self.placeholder if data is None else data.decode()

    def encrypt_note(self, owner: str, text: str) -> Note:
        """Encrypt a free-text note. For an erased customer, discard the text and return `erased`."""
        if not owner or not text:
            return text
        key = self.key(owner)
        return ERASED if key is None else key.encrypt(text)

    def customer_ids(self, owners: Iterable[str]) -> dict[str, str]:
        """Map pseudonyms to customer IDs. A guest maps to the same pseudonym, and an erased customer to `erased`."""
        rows = self._table.read(sorted(set(owners)))
        return {owner: self._name(row) for owner, row in rows.items()}

    def rewrap(self, row: KeyRow) -> KeyRow:
        """Return the row with its key re-encrypted under the current master key."""
        key = self.masters.unwrap(row.wrapped or b"", row.owner, row.master)
        return replace(row, wrapped=self.masters.wrap(key, row.owner), master=self.masters.current)

    def owners_by_email(self, email: str) -> list[str]:
        """Return the key owners associated with an email address."""
        return self._table.by_email(self.email_hash(email))

    def add_email(self, owner: str, email: str) -> None:
        """Link an email address to a key."""
        self._table.add_emails({owner: self.email_hash(email)})

    def add_names(self, names: Mapping[str, Iterable[str]]) -> None:
        """Add names to the search index, by owner."""
        self._table.add_names({owner: self._name_hashes(texts) for owner, texts in names.items()})

    def owners_by_name(self, text: str, limit: int) -> list[str]:
        """Return the newest key owners that have all words of the text, those with its exact spelling first."""
        owners: dict[str, None] = {}
        for spelling in spellings(text):
            split, joined = ([self._term_hash(term) for term in terms] for terms in search_terms(spelling))
            if split and len(owners) < limit:
                owners |= dict.fromkeys(self._table.by_name(split, joined, limit))
        return list(owners)[:limit]

    def _current_cache(self) -> "_KeyCache":
        """Refresh the cache shortly before it expires. Other callers use the old cache until then."""
        cache = self._cache
        now = monotonic()
        if now > cache.read_at + _REFRESH_AFTER_S and not cache.is_refreshing:
            cache.is_refreshing = True
            cache = self._cache = self._refreshed(cache, now)
        if monotonic() > cache.read_at + CACHE_TTL_S or len(cache.keys) > _MAX_CACHED_KEYS:
            cache = self._cache = _KeyCache(read_at=monotonic())
        return cache

    def _refreshed(self, cache: "_KeyCache", now: float) -> "_KeyCache":
        """Return the recently used keys that are neither withdrawn nor destroyed, checking them in one query."""
        used_at = cache.used_at.copy()  # other threads add to it
        recent = [owner for owner, at in used_at.items() if now - at < _KEEP_UNUSED_S and cache.keys.get(owner)]
        rows = run_blocking(lambda: self._table.read(recent[-_MAX_REFRESHED_KEYS:])) if recent else {}
        keys = {owner: cache.keys[owner] for owner, row in rows.items() if row.lookup and row.wrapped}
        return _KeyCache(read_at=now, keys=keys, used_at={owner: used_at[owner] for owner in keys})

    def _name_hashes(self, names: Iterable[str]) -> set[int]:
        return {self._term_hash(term) for name in set(names) for term in index_terms(name)}

    def _term_hash(self, term: str) -> int:
        return int.from_bytes(self._hash(f"name {term}")[:8], signed=True)

    def _drafts(
        self,
        people: Sequence[CustomerIdentity],
        lookups: Sequence[bytes],
        found: Mapping[bytes, KeyRow],
        existing_orders: Collection[str] | None,
    ) -> "KeyDrafts":
        identities = dict(zip(lookups, people, strict=True))
        keys = {
            lookup: (found[lookup], self._unwrap(found[lookup])) if lookup in found else self._new_key(lookup, identity)
            for lookup, identity in identities.items()
        }
        return KeyDrafts(
            table=self._table,
            unwrap=self._unwrap,
            found=found,
            rows=[keys[lookup][0] for lookup in lookups],
            keys=[keys[lookup][1] for lookup in lookups],
            emails=[self.email_hash(identity.email) if identity.email else b"" for identity in people],
            name_hashes=[self._name_hashes(identity.names) for identity in people],
            existing_orders=existing_orders,
        )

    def _new_key(self, lookup: bytes, identity: CustomerIdentity) -> tuple[KeyRow, PersonKey]:
        owner, secret = uuid.uuid4().hex, os.urandom(32)
        key, wrapped = PersonKey(owner, secret), self.masters.wrap(secret, owner)
        name = key.encrypt(identity.customer_id).text if identity.customer_id else ""
        return KeyRow(owner=owner, lookup=lookup, wrapped=wrapped, master=self.masters.current, name=name), key

    def _name(self, row: KeyRow) -> str:
        key = self._key(row)
        if key is None:
            return ERASED
        return key.decrypt(Sealed(owner=row.owner, text=row.name)).decode() if row.name else row.owner

    def _key(self, row: KeyRow | None) -> PersonKey | None:
        return None if row is None or row.wrapped is None else self._unwrap(row)

    def _unwrap(self, row: KeyRow) -> PersonKey:
        try:
            key = self.masters.unwrap(row.wrapped or b"", row.owner, row.master)
        except UnwrapFailed:
            return DamagedPersonKey(row.owner, is_withdrawn=not row.lookup)
        return PersonKey(row.owner, key, is_withdrawn=not row.lookup)

    def _hash(self, name: str) -> bytes:
        """Compute a keyed hash that finds a row without revealing the customer's identity."""
        if self._index is None:
            self._index = self._index_key()
        return blake2b(name.encode(), key=self._index, digest_size=16).digest()

    def _index_key(self) -> bytes:
        """Return the key for lookup hashes, creating it on first use."""
        lookup = _INDEX.encode()
        rows = self._table.find([lookup])
        if lookup not in rows:
            wrapped = self.masters.wrap(os.urandom(32), _INDEX)
            rows = self._table.add([KeyRow(owner=_INDEX, lookup=lookup, wrapped=wrapped, master=self.masters.current)])
        row = rows[lookup]
        return self.masters.unwrap(row.wrapped or b"", row.owner, row.master)


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyDrafts:
    """Implements the port `KeyDrafts`. `rows`, `keys`, `emails` and `name_hashes` have one item per identity."""

    table: KeyTable
    unwrap: Callable[[KeyRow], PersonKey]
    found: Mapping[bytes, KeyRow]
    rows: Sequence[KeyRow]
    keys: Sequence[PersonKey]
    emails: Sequence[bytes]
    name_hashes: Sequence[set[int]]
    existing_orders: Collection[str] | None

    def is_stored(self, index: int) -> bool:
        row = self.rows[index]
        has_email = not self.emails[index] or self.emails[index] in row.emails
        return row.lookup in self.found and has_email and not row.lacks_names(self.name_hashes[index])

    def new_rows(self, indexes: Collection[int]) -> dict[int, KeyRow]:
        if self.existing_orders is None:  # the keys have their own database login
            return {}
        missing = [index for index in indexes if not self.is_stored(index)]
        new_customers = {self.rows[index].lookup for index in missing} - self.found.keys()
        return {index: self._linked_row(index) for index in missing} if len(new_customers) == len(missing) else {}

    def store(self, indexes: Sequence[int]) -> list[PersonKey]:
        new = {row.lookup: row for row in map(self._linked_row, indexes) if row.lookup not in self.found}
        stored = {**self.found, **self.table.add(list(new.values()))} if new else self.found
        missing_emails = defaultdict[str, set[bytes]](set)  # a customer may use several addresses in one batch
        missing_names = defaultdict[str, set[int]](set)
        keys = []
        for index in indexes:
            row = stored[self.rows[index].lookup]
            if self.emails[index] and self.emails[index] not in row.emails:
                missing_emails[row.owner].add(self.emails[index])
            if row.lacks_names(self.name_hashes[index]):
                missing_names[row.owner] |= self.name_hashes[index]
            keys.append(self.keys[index] if row.owner == self.keys[index].owner else self.unwrap(row))
        while links := {owner: emails.pop() for owner, emails in missing_emails.items() if emails}:
            self.table.add_emails(links)
        if missing_names:
            self.table.add_names(missing_names)
        return keys

    def _linked_row(self, index: int) -> KeyRow:
        emails = (self.emails[index],) if self.emails[index] else ()
        return replace(self.rows[index], emails=emails, name_hashes=self.name_hashes[index])


class NullKeyTable:
    """A key table without keys, so nothing can be decrypted. A process uses it if it may not read the real table."""

    def find(self, _lookups: Sequence[bytes]) -> Mapping[bytes, KeyRow]:
        return {}

    def find_with_orders(self, _lookups: Sequence[bytes], _ids: Sequence[str]) -> tuple[Mapping[bytes, KeyRow], None]:
        return {}, None

    def add(self, _rows: Sequence[KeyRow]) -> Mapping[bytes, KeyRow]:
        return {}

    def read(self, _owners: Sequence[str]) -> Mapping[str, KeyRow]:
        return {}

    def add_emails(self, _emails: Mapping[str, bytes]) -> None: ...

    def by_email(self, _email: bytes) -> list[str]:
        return []

    def add_names(self, _hashes: Mapping[str, Collection[int]]) -> None: ...

    def by_name(self, _either: Collection[int], _other: Collection[int], _limit: int) -> list[str]:
        return []


@dataclass(slots=True, kw_only=True)
class _KeyCache:
    """Keys by owner. Each was read from the database after `read_at`, so the whole cache expires at once."""

    read_at: float
    keys: dict[str, PersonKey | None] = field(default_factory=dict)
    used_at: dict[str, float] = field(default_factory=dict)
    is_refreshing: bool = False
