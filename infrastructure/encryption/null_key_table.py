"""A stub for the database table of encryption keys. Every lookup returns no keys.

A process uses this stub if it lacks permission to read the real table.
"""

from collections.abc import Collection, Mapping, Sequence

from orderwright.domain.personal import KeyRow


class NullKeyTable:
    """A key table without keys, so nothing can be decrypted."""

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
