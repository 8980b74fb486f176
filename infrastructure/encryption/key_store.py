"""The safe: gives out the keys of people, makes those that are missing, and opens what they sealed.

A key is committed before anything is sealed with it, so nothing that is stored can become unreadable by a crash. Who a key belongs to can only be
found by a keyed hash: `customer` and the shop's own key, `order` and the order's for guests, and the hashes of e-mail addresses. The key of these
hashes is itself a row of the table. Keys are remembered for a minute at most, so a person who is forgotten is soon forgotten everywhere.
"""

import os
import uuid
from collections.abc import Iterable, Mapping, Sequence
from hashlib import blake2b
from time import monotonic

from msgspec.structs import replace

from orderwright.application.support.greenlets import aside
from orderwright.domain.personal import CustomerIdentity, KeyRow, KeyTable, Note, Person, Sealed
from orderwright.infrastructure.encryption.master_key import MasterKeys
from orderwright.infrastructure.encryption.person_key import PersonKey, read_person

ERASED = "erased"
REMEMBERED_S = 60.0
_MOST = 50_000
_INDEX = "index"


class EnvelopeKeyStore:
    """Safe for use by many threads. `unread` stands for what cannot be opened."""

    def __init__(self, table: KeyTable, masters: MasterKeys, *, unread: str = ERASED) -> None:
        self.unread = unread
        self._table = table
        self.masters = masters
        self._index: bytes | None = None
        self._known: dict[str, PersonKey | None] = {}
        self._known_until = 0.0

    def check(self) -> None:
        """Raises `Misconfigured` if the master key is not the one under which this installation seals."""
        self._hash("")

    def keys_of(self, people: Sequence[CustomerIdentity]) -> list[PersonKey]:
        """One for each, in their order; those that are new are made and committed."""
        wanted = {self.lookup(who): who for who in people}
        rows = self._table.find(list(wanted))
        missing = [self._new(lookup, who) for lookup, who in wanted.items() if lookup not in rows]
        if missing:
            rows = {**rows, **self._table.add(missing)}
        self._note_emails(wanted, rows)
        return [self._unwrapped(rows[self.lookup(who)]) for who in people]

    def lookup(self, who: CustomerIdentity) -> bytes:
        """By which the key of a person is found."""
        return self._hash(who.unique())

    def fetch(self, owners: Iterable[str]) -> Mapping[str, PersonKey | None]:
        """Have the keys of all of them at hand, with one question. None: it was destroyed."""
        if monotonic() > self._known_until or len(self._known) > _MOST:
            self._known, self._known_until = {}, monotonic() + REMEMBERED_S
        known = self._known
        if missing := {owner for owner in owners if owner and owner not in known}:
            rows = aside(lambda: self._table.read(sorted(missing)))
            known.update({owner: self._key(rows.get(owner)) for owner in missing})
        return known

    def key(self, owner: str) -> PersonKey | None:
        """None if it was destroyed."""
        return self.fetch([owner])[owner]

    def open(self, sealed: Sealed) -> bytes | None:
        """None if the key was destroyed."""
        if not sealed.owner:
            return sealed.text.encode()
        key = self.key(sealed.owner)
        return None if key is None else key.open(sealed)

    def person(self, sealed: Sealed) -> Person | None:
        """What an order says of its people; None if they were forgotten."""
        data = self.open(sealed)
        return None if data is None else read_person(data)

    def text(self, note: Note) -> str:
        """What a person wrote, or that it was erased."""
        if isinstance(note, str):
            return note
        data = self.open(note)
        return self.unread if data is None else data.decode()

    def note(self, owner: str, text: str) -> Note:
        """What a person wrote, closed: `domain.personal.Seal`. Of somebody who was forgotten nothing is noted any more."""
        if not owner or not text:
            return text
        key = self.key(owner)
        return ERASED if key is None else key.seal(text)

    def names(self, owners: Iterable[str]) -> dict[str, str]:
        """What the shop calls these customers; a guest by his pseudonym, and who was forgotten `erased`."""
        rows = self._table.read(sorted(set(owners)))
        return {owner: self._name(row) for owner, row in rows.items()}

    def rewrapped(self, row: KeyRow) -> KeyRow:
        """The same key, wrapped by the current master key."""
        key = self.masters.unwrap(row.wrapped or b"", row.owner, row.master)
        return replace(row, wrapped=self.masters.wrap(key, row.owner), master=self.masters.current)

    def owners_by_email(self, email: str) -> list[str]:
        """Whose keys are kept with this address."""
        return self._table.by_email(self._hash(_mail(email)))

    def _note_emails(self, wanted: Mapping[bytes, CustomerIdentity], rows: Mapping[bytes, KeyRow]) -> None:
        emails = {rows[lookup].owner: self._hash(_mail(who.email)) for lookup, who in wanted.items() if who.email}
        new = {
            row.owner: emails[row.owner]
            for row in rows.values()
            if emails.get(row.owner, b"") not in {b"", *row.emails}
        }
        if new:
            self._table.add_emails(new)

    def _new(self, lookup: bytes, who: CustomerIdentity) -> KeyRow:
        owner, key = uuid.uuid4().hex, os.urandom(32)
        name = PersonKey(owner, key).seal(who.customer_id).text if who.customer_id else ""
        wrapped = self.masters.wrap(key, owner)
        return KeyRow(owner=owner, lookup=lookup, wrapped=wrapped, master=self.masters.current, name=name)

    def _name(self, row: KeyRow) -> str:
        key = self._key(row)
        if key is None:
            return ERASED
        return key.open(Sealed(owner=row.owner, text=row.name)).decode() if row.name else row.owner

    def _key(self, row: KeyRow | None) -> PersonKey | None:
        return None if row is None or row.wrapped is None else self._unwrapped(row)

    def _unwrapped(self, row: KeyRow) -> PersonKey:
        return PersonKey(row.owner, self.masters.unwrap(row.wrapped or b"", row.owner, row.master))

    def _hash(self, name: str) -> bytes:
        """By which a row is found without saying whose it is."""
        if self._index is None:
            self._index = self._index_key()
        return blake2b(name.encode(), key=self._index, digest_size=16).digest()

    def _index_key(self) -> bytes:
        """Made by whoever comes first."""
        lookup = _INDEX.encode()
        rows = self._table.find([lookup])
        if lookup not in rows:
            wrapped = self.masters.wrap(os.urandom(32), _INDEX)
            rows = self._table.add([KeyRow(owner=_INDEX, lookup=lookup, wrapped=wrapped, master=self.masters.current)])
        row = rows[lookup]
        return self.masters.unwrap(row.wrapped or b"", row.owner, row.master)


def _mail(email: str) -> str:
    return f"email {email.strip().casefold()}"
