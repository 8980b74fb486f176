"""An empty substitute for the table of encryption keys, for processes that lack permission to read that table."""

from collections.abc import Mapping, Sequence

from orderwright.domain.personal import KeyRow


class NullKeyTable:
    """A key table without keys, so nothing can be decrypted."""

    def find(self, _lookups: Sequence[bytes]) -> Mapping[bytes, KeyRow]:
        return {}

    def add(self, _rows: Sequence[KeyRow]) -> Mapping[bytes, KeyRow]:
        return {}

    def read(self, _owners: Sequence[str]) -> Mapping[str, KeyRow]:
        return {}

    def add_emails(self, _emails: Mapping[str, bytes]) -> None: ...

    def by_email(self, _email: bytes) -> list[str]:
        return []
