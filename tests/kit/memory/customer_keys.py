"""In-memory fake of the table of per-customer encryption keys."""

import threading
from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from orderwright.domain.personal import KeyRow


class MemoryPersonKeys:
    """A thread-safe `KeyTable`."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self.rows: dict[str, KeyRow] = {}

    def find(self, lookups: Sequence[bytes]) -> Mapping[bytes, KeyRow]:
        with self._lock:
            return {row.lookup: row for row in self.rows.values() if row.lookup and row.lookup in set(lookups)}

    def find_with_orders(self, lookups: Sequence[bytes], _ids: Sequence[str]) -> tuple[Mapping[bytes, KeyRow], None]:
        return self.find(lookups), None

    def add(self, rows: Sequence[KeyRow]) -> Mapping[bytes, KeyRow]:
        with self._lock:
            taken = {row.lookup for row in self.rows.values()}
            self.rows |= {row.owner: row for row in rows if row.lookup not in taken}
        return self.find([row.lookup for row in rows])

    def read(self, owners: Sequence[str]) -> Mapping[str, KeyRow]:
        with self._lock:
            return {owner: self.rows[owner] for owner in owners if owner in self.rows}

    def add_emails(self, emails: Mapping[str, bytes]) -> None:
        with self._lock:
            for owner, email in emails.items():
                row = self.rows[owner]
                self.rows[owner] = replace(row, emails=tuple(dict.fromkeys((*row.emails, email))))

    def by_email(self, email: bytes) -> list[str]:
        with self._lock:
            return [row.owner for row in self.rows.values() if email in row.emails]

    def add_names(self, hashes: Mapping[str, Collection[int]]) -> None:
        with self._lock:
            for owner, added in hashes.items():
                row = self.rows[owner]
                if row.wrapped is not None and row.lacks_names(set(added)):
                    self.rows[owner] = replace(row, name_hashes={*row.name_hashes, *added})

    def by_name(self, either: Collection[int], other: Collection[int], limit: int) -> list[str]:
        with self._lock:
            rows = reversed(self.rows.values())
            return [row.owner for row in rows if any(set(h) <= set(row.name_hashes) for h in (either, other))][:limit]
